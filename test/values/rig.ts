// Test fixture that provides value files on a simulated disk, with a `Map` as the cold index.

import { assert } from "@std/assert";
import { Buffer } from "node:buffer";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { DiskError } from "../../src/platform/ports.ts";
import { entrySize, fileNumberAt } from "../../src/values/format.ts";
import { ValueStore } from "../../src/values/mod.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/world/clock.ts";
import { SimDisk } from "../sim/world/disk.ts";
import { SeededRandom } from "../sim/world/random.ts";

/** Returns an encoded plain value whose content depends on the key and revision. */
export function valueFor(key, revision, dataBytes) {
  const bytes = new Uint8Array(5 + dataBytes).fill(revision * 7 + key.length, 5);
  new DataView(bytes.buffer).setUint32(1, dataBytes);
  bytes.set(bytesFromLatin1(`${revision}:${key}`.slice(0, dataBytes)), 5);
  return bytes;
}

/** Returns the bytes that a cold value must have. */
export function expectedBytes({ key, revision, length }) {
  return valueFor(key, revision, length - 5);
}

export function isSame(a, b) {
  return a !== undefined && Buffer.compare(a, b) === 0;
}

export class FakeCold {
  entries = new Map();
  liveBytes = new Map();

  constructor(log, values = []) {
    for (const value of values) this.set(value);
    this.release = log.retain(this);
  }

  get size() {
    return this.entries.size;
  }

  set(value) {
    this.delete(value.key);
    this.entries.set(value.key, value);
    this.#count(value, 1);
  }

  delete(key) {
    const value = this.entries.get(key);
    if (this.entries.delete(key)) this.#count(value, -1);
  }

  locate(key) {
    return this.entries.get(key);
  }

  relocate(key, from, to) {
    const value = this.entries.get(key);
    if (value?.address !== from) return false;
    this.set({ ...value, address: to });
    return true;
  }

  values(start = "", end = "\uffff") {
    return [...this.entries.keys()].filter((key) => key >= start && key < end).sort()
      .map((key) => this.entries.get(key));
  }

  findKeyAfter(start, count) {
    return this.values(start)[count]?.key;
  }

  #count(value, sign) {
    const number = fileNumberAt(value.address);
    const sum = (this.liveBytes.get(number) ?? 0) + sign * entrySize(value);
    if (sum === 0) this.liveBytes.delete(number);
    else this.liveBytes.set(number, sum);
  }
}

export class FakeReplica {
  /** Implements the repair hook. By default no peer has the value. */
  peer = (_value) => undefined;

  constructor(rig, partition, checkpoint) {
    this.rig = rig;
    this.folder = `values/${partition}-1`;
    this.values = rig.store.open(partition, 1, {
      cold: () => this.cold,
      repair: async (value) => await this.peer(value),
    });
    this.cold = new FakeCold(this.values, checkpoint);
  }

  put(key, dataBytes = 100) {
    const revision = ++this.rig.revision;
    const bytes = valueFor(key, revision, dataBytes);
    const address = this.values.append(bytesFromLatin1(key), revision, bytes);
    this.cold.set({ key, revision, address, length: bytes.length });
    return this.cold.locate(key);
  }

  /** Puts the keys `k0`, `k1` and so on, and waits until they are durable. */
  async fill(count, dataBytes = 100) {
    const values = Array.from({ length: count }, (_, i) => this.put(`k${i}`, dataBytes));
    await this.rig.settle(this.values.sync());
    return values;
  }

  clone() {
    return new FakeCold(this.values, this.cold.entries.values());
  }

  /** Reads as the store does, and checks the bytes. Returns undefined for a miss or absent key. */
  get(key, cold = this.cold) {
    const value = cold.locate(key);
    const bytes = value && this.values.valueOf(value);
    if (bytes !== undefined && !isSame(bytes, expectedBytes(value))) this.rig.wrongReads++;
    return bytes;
  }

  /** Reads keys through the trial loop, and resolves with the number found. */
  async read(keys, options = {}) {
    const count = () => keys.filter((key) => this.get(key, options.cold) !== undefined).length;
    const found = await this.rig.store.read(count, options);
    assert(this.rig.wrongReads === 0, "a read returned wrong bytes");
    return found;
  }

  /** Reads a key of a retained index as a snapshot does. Resolves with whether it was found. */
  async readInBackground(key, cold) {
    const scope = this.rig.store.createScope();
    try {
      await scope.fetch(this.values, [cold.locate(key)], "background");
      const bytes = scope.run(() => this.get(key, cold));
      assert(this.rig.wrongReads === 0, "a read returned wrong bytes");
      return bytes !== undefined;
    } finally {
      scope.release();
    }
  }

  /** Reads every key of an index, and asserts that all are there. */
  async verify(cold = this.cold) {
    for (const keys = [...cold.entries.keys()]; keys.length > 0;) {
      const some = keys.splice(0, 16);
      const found = await this.rig.settle(this.read(some, { cold })).catch((error) => error);
      assert(found === some.length, `cannot read ${some}: ${found}`);
    }
  }

  /** Takes a checkpoint. `commit` stands for the durable log record that names it. */
  async checkpoint(commit = (_values) => {}) {
    const clone = this.clone();
    try {
      await this.values.sync();
      commit(clone.values());
      this.values.checkpointDurable(clone.liveBytes.keys());
    } finally {
      clone.release();
    }
  }

  files() {
    return this.rig.disk.list(this.folder);
  }

  pathOf({ address }) {
    return `${this.folder}/${fileNumberAt(address)}.val`;
  }

  rot(value, offset, mask = 1) {
    this.rig.disk.rot(this.pathOf(value), value.address % 2 ** 26 + offset, mask);
  }
}

export class ValuesRig {
  scheduler = new Scheduler();
  revision = 0;
  wrongReads = 0;
  fatalReasons = [];
  events = [];
  readDelayMs = () => 0;
  /** Number of open files from which the process has no descriptor to spare. */
  spareDescriptors = Infinity;
  /** Hook that runs before each read and each open. It may return an error code. */
  onRead = (_path, _offset, _length) => undefined;
  onOpen = (_path) => undefined;

  constructor(seed = 1, options = {}) {
    this.random = new SeededRandom(seed);
    const schedule = (delayMs, callback) => this.scheduler.schedule(delayMs, callback);
    this.disk = new SimDisk({ schedule, syncDelayMs: () => 1, ...options });
    this.#start();
  }

  open(partition = 1, checkpoint = []) {
    return new FakeReplica(this, partition, checkpoint);
  }

  /** Opens a replica as recovery does. */
  recover(partition, checkpoint) {
    const replica = this.open(partition, checkpoint);
    replica.missing = replica.values.recover(replica.cold.liveBytes.keys());
    return replica;
  }

  settle(promise) {
    return this.scheduler.settle(Promise.resolve(promise), 3_600_000);
  }

  crash(isPowerCut = false) {
    this.incarnation.kill();
    if (isPowerCut) this.disk.powerCut(this.random);
    else this.disk.crashProcess();
  }

  restart(isPowerCut = false) {
    this.crash(isPowerCut);
    this.#start();
  }

  #start() {
    this.incarnation = new Incarnation(this.scheduler, "node");
    this.clock = new SimClock(this.incarnation);
    this.io = { handles: 0, handlesMax: 0, reads: 0, readsMax: 0, misuses: [] };
    const mount = this.disk.mount();
    const open = mount.open.bind(mount);
    mount.open = (path, options) => {
      fail(this.onOpen(path));
      return this.#observe(open(path, options));
    };
    mount.descriptors = {
      admitsCached: () => this.io.handles < this.spareDescriptors,
      onShortage: (reclaim) => this.reclaimDescriptors = reclaim,
    };
    const { incarnation } = this;
    const fatal = (reason) => {
      // The microtasks of a crashed process still run, and all their disk calls fail.
      if (!incarnation.isDead) this.fatalReasons.push(reason);
      throw new Error(reason);
    };
    const log = { log: (_level, _message, { event }) => this.events.push(event), with: () => log };
    this.store = new ValueStore({ disk: mount, clock: this.clock, log, process: { fatal } });
  }

  /** Adds read delays and faults to a handle, and records how it is used. */
  #observe(handle) {
    const { io, clock } = this;
    const read = handle.read.bind(handle);
    let isOpen = true;
    io.handlesMax = Math.max(io.handlesMax, ++io.handles);
    handle.close = () => {
      if (isOpen) io.handles--;
      isOpen = false;
    };
    handle.read = async (into, offset) => {
      io.readsMax = Math.max(io.readsMax, ++io.reads);
      try {
        const code = this.onRead(handle.path, offset, into.length);
        await new Promise((resolve) => clock.setTimer(this.readDelayMs(), resolve));
        if (!isOpen) io.misuses.push(`${handle.path} was closed during a read`);
        fail(code);
        return await read(into, offset);
      } finally {
        io.reads--;
      }
    };
    return handle;
  }
}

function fail(code) {
  if (code !== undefined) throw new DiskError(code, `injected ${code}`);
}
