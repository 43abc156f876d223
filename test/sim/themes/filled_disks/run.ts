// Runs a schedule of the theme `filled-disks`:
// 1. Add data until the cluster rejects it. No disk may run out of space meanwhile.
// 2. Require that consumers can drain it, and that no move fills a small disk that joins.
// 3. Apply the remedy, during which a node may lose power.
// 4. Require that every partition accepts writes again, and that no other key is lost.

import { WAL_SEGMENT_SIZE_BYTES } from "../../../../src/base/limits.ts";
import { Violation } from "../../checks/invariants.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { Fleet } from "../fleet/fleet.ts";
import { playFleet } from "../fleet/run.ts";
import type { FillingOptions } from "./theme.ts";

/** Number of prefixes among which the data is divided. The first is deleted or expires. */
const PARTS = 5;
const WRITERS = 4;
/** The theme scales sizes but not time, so this pause stands for growth of up to 400 MiB/s. */
const WRITE_PAUSE_MS = 20;
/** Time for which a full cluster accepts no data. */
const FULL_MS = 4000;
/** Default lifetime of the keys that expire. It outlasts any growth. */
const TTL_SECONDS = 45;
const REMEDY_MS_MAX = 120_000;
const POLL_MS = 500;
const RESTART_MS = 200;
const TIERING = { budgetBytes: 256 * 1024 };
const SMALL_DISK_BYTES = 2.5 * 1024 * 1024;
/** Time in which a new node gets its replicas. */
const BALANCE_MS = 8000;
/** Space that an operator frees. It is too little for writes, so the node must clean up. */
const FREED_BYTES = 512 * 1024;
const LARGE_DISK_BYTES = 64 * 1024 * 1024;

export function runFilledDisks(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const fleet = new Fleet(schedule, record);
  return playFleet(schedule, fleet, new Play(fleet, schedule.options));
}

class Play {
  readonly #fleet: Fleet;
  readonly #filling: FillingOptions;
  readonly #partitions: number;
  readonly #ttlSeconds: number;
  /** The acknowledged keys that the remedy must keep. */
  #kept: string[] = [];
  #keyCount = 0;

  constructor(fleet: Fleet, { filling, partitions }: SimSchedule["options"]) {
    this.#fleet = fleet;
    this.#filling = filling!;
    this.#partitions = partitions;
    this.#ttlSeconds = filling!.ttlSeconds ?? TTL_SECONDS;
  }

  fail(invariant: string, message: string): void {
    this.#fleet.fail(invariant, message);
  }

  async execute(): Promise<void> {
    const fleet = this.#fleet;
    const { disksBytes, isHogged, restarts } = this.#filling;
    fleet.boot();
    fleet.running.forEach((node, i) => this.#equip(node, disksBytes[i]));
    if (this.#filling.isShared) this.#shareDisks();
    await this.#await("all nodes are ready", () => this.#areReady());
    await this.#grow();
    if (this.#filling.resultBytes) await this.#storeResults(this.#filling.resultBytes);
    if (this.#filling.drains) await this.#drain();
    if (this.#filling.addsSmallDisk) await this.#addSmallDisk();
    if (isHogged) await this.#takeEveryByte();
    if (isHogged && (this.#filling.isTiered || this.#filling.commitMs)) this.#freeSpaceLater();
    if (restarts) await this.#restartAll();
    // A restart must not let the data take the space that cleaning needs.
    if (restarts && !isHogged) await this.#grow();
    this.#armPowerCut();
    await this.#applyRemedy();
    if (this.#filling.deletesUntilHealthy) await this.#deleteUntilHealthy();
    await this.#await("every partition accepts writes", () => this.#areWritable());
    for (const node of fleet.running) node.onDiskCall = undefined;
    await this.#checkKept();
    await fleet.checkWrites();
  }

  #equip(node: SimNode, diskBytes: number): void {
    const segmentSizeBytes = WAL_SEGMENT_SIZE_BYTES;
    node.reconfigure({ logSizes: { segmentSizeBytes, batchSizeBytesMax: segmentSizeBytes / 2 } });
    if (this.#filling.isTiered) node.reconfigure({ tiering: TIERING });
    node.disk.quotaBytes = diskBytes;
    node.disk.commitMs = this.#filling.commitMs ?? 0;
  }

  #shareDisks(): void {
    const sharing = this.#fleet.running.map(({ disk }) => disk);
    const quotaBytes = sharing.reduce((sum, disk) => sum + disk.quotaBytes, 0);
    for (const disk of sharing) Object.assign(disk, { sharing, quotaBytes });
  }

  async #await(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const { scheduler, running } = this.#fleet;
    const endMs = scheduler.nowMs + REMEDY_MS_MAX;
    while (!await condition()) {
      if (scheduler.nowMs > endMs) {
        const disks = running.map(({ name, disk }) => `${name} has ${disk.freeBytes()} bytes free`);
        throw new Violation("a full cluster can be rescued", `never: ${what}; ${disks.join(", ")}`);
      }
      await scheduler.runFor(POLL_MS);
    }
  }

  /** Sends requests at once, and returns their statuses. A node that is down gives 0. */
  async #send(requests: readonly (readonly [string, RequestInit?])[]): Promise<number[]> {
    const { scheduler } = this.#fleet;
    const statuses = requests.map(() => 0);
    let leftCount = requests.length;
    for (const [i, [path, init]] of requests.entries()) {
      this.#fleet.send(path, init).then((response) => {
        statuses[i] = response?.status ?? 0;
        leftCount--;
      });
    }
    const endMs = scheduler.nowMs + FULL_MS;
    const isOver = () => leftCount === 0 || scheduler.nowMs > endMs;
    await scheduler.runUntil("the responses", 2 * FULL_MS, isOver);
    return statuses;
  }

  #areReady(): boolean {
    return this.#fleet.running.every(({ process }) => process?.running?.node.api.ready().ready);
  }

  async #grow(): Promise<void> {
    const { running, scheduler } = this.#fleet;
    const { foreignPerByte = 0, isFlooded, isShared, remedy, valueBytes } = this.#filling;
    const init = { method: "PUT", body: new Uint8Array(valueBytes) };
    for (let acceptedMs = scheduler.nowMs; scheduler.nowMs - acceptedMs < FULL_MS;) {
      const numbers = Array.from({ length: WRITERS }, () => this.#keyCount++);
      const keys = numbers.map((number) => `data/${number % PARTS}/${number}`);
      const isFirstPart = (key: string) => key.startsWith("data/0/");
      const query = (key: string) =>
        remedy === "expire" && isFirstPart(key) ? `?ttl=${this.#ttlSeconds}` : "";
      const statuses = await this.#send(keys.map((key) => [`/key/${key}${query(key)}`, init]));
      const accepted = keys.filter((_, i) => statuses[i] === 201);
      this.#kept.push(...accepted.filter((key) => !isFirstPart(key)));
      if (accepted.length > 0) acceptedMs = scheduler.nowMs;
      if (accepted.length === 0) await scheduler.runFor(POLL_MS);
      else if (!isFlooded) await scheduler.runFor(WRITE_PAUSE_MS);
      for (const { disk, process } of running) {
        // The other program stops before it would fill a disk by itself.
        if (!isShared && process?.running?.node.api.stats().diskLow) continue;
        disk.quotaBytes -= foreignPerByte * accepted.length * valueBytes;
      }
      // Nodes that share a disk may start their snapshots together, some of which then fail.
      const full = !isShared && running.find(({ disk }) => disk.writableBytes() < valueBytes);
      if (full) throw new Violation("cleaning always fits", `growth has filled ${full.name}`);
    }
  }

  /** Shortens values, as pops do. A cold value can be shortened only if it gets a TTL. */
  async #drain(): Promise<void> {
    for (const key of this.#kept.slice(-2 * WRITERS)) {
      const path = `/key/${key}?ttl=${100 * TTL_SECONDS}`;
      await this.#await("a consumer can go on", async () => {
        const [status] = await this.#send([[path, { method: "PUT", body: "shorter" }]]);
        return status === 200;
      });
    }
  }

  /** Moves values to other keys of their partitions, and adds a result to each. */
  async #storeResults(resultBytes: number): Promise<void> {
    const value = "r".repeat(this.#filling.valueBytes + resultBytes);
    const headers = { "content-type": "application/json" };
    for (let status = 200, left = this.#kept.length; status === 200 && left > 0; left--) {
      const key = this.#kept.shift()!;
      const result = `data/${1 + left % (PARTS - 1)}/{${key}}`;
      const then = [{ op: "delete", key }, { op: "put", key: result, value }];
      const body = JSON.stringify({ then });
      [status] = await this.#send([["/txn", { method: "POST", headers, body }]]);
      if (status === 200 || status === 503) this.#kept.push(status === 200 ? result : key);
      else if (status !== 504 && status !== 0) {
        throw new Violation("workers go on", `got ${status}`);
      }
      await this.#fleet.scheduler.runFor(WRITE_PAUSE_MS);
    }
  }

  async #addSmallDisk(): Promise<void> {
    const { running, scheduler } = this.#fleet;
    this.#launch({}, SMALL_DISK_BYTES);
    const node = running.at(-1)!;
    const listEmpty = () => replicasOf([node]).filter(({ replica }) => replica.appliedIndex === 0);
    await scheduler.runFor(BALANCE_MS / 2);
    const begun = listEmpty();
    await scheduler.runFor(BALANCE_MS / 2);
    if (node.process?.running?.node.api.stats().diskLow) {
      throw new Violation("a move leaves its target room", `moves have filled ${node.name}`);
    }
    const stuck = listEmpty().find((hosted) => begun.includes(hosted));
    if (stuck !== undefined) {
      const message = `${node.name} cannot receive partition ${stuck.partition}`;
      throw new Violation("a move leaves its target room", message);
    }
  }

  async #takeEveryByte(): Promise<void> {
    // The first shortage deletes the retained segments.
    for (let round = 0; round < 2; round++) {
      this.#settleDeletions();
      for (const { disk } of this.#fleet.running) disk.quotaBytes = disk.usedBytes();
      await this.#fleet.scheduler.runFor(FULL_MS);
    }
  }

  /** Lets an operator free space. With tiering or late frees, the ballast may be taken too. */
  #freeSpaceLater(): void {
    const { running, scheduler } = this.#fleet;
    scheduler.schedule(REMEDY_MS_MAX / 4, () => {
      for (const { disk } of running) disk.quotaBytes += FREED_BYTES;
    });
  }

  /** A file system hands out a deleted file's blocks only once the deletion is durable. */
  #settleDeletions(): void {
    for (const { disk } of this.#fleet.running) {
      for (const folder of ["snapshots", "wal"]) disk.syncDirectorySync(folder);
    }
  }

  async #restartAll(): Promise<void> {
    const { running, scheduler } = this.#fleet;
    this.#settleDeletions();
    for (const node of running) node.powerCut(false);
    for (const node of running) scheduler.schedule(RESTART_MS, () => node.start());
    await this.#await("all nodes have restarted", () => this.#areReady());
  }

  #armPowerCut(): void {
    const { running, scheduler } = this.#fleet;
    const { powerCut } = this.#filling;
    if (powerCut === undefined) return;
    this.#settleDeletions();
    const node = running[powerCut.node];
    let calls = 0;
    node.onDiskCall = () => {
      if (++calls !== powerCut.call) return;
      const { disk } = node;
      const hasCommitted = disk.commitMs > 0 && disk.freeBytes() === disk.writableBytes();
      if (this.#filling.isShared || hasCommitted) this.#settleDeletions();
      node.powerCut(false);
      scheduler.schedule(RESTART_MS, () => running.includes(node) && node.start());
    };
  }

  async #applyRemedy(): Promise<void> {
    const fleet = this.#fleet;
    switch (this.#filling.remedy) {
      case "delete":
        return await this.#delete("data/0/");
      case "expire":
        return await fleet.scheduler.runFor(1000 * this.#ttlSeconds);
      case "flush":
        this.#kept = [];
        return await this.#delete("data/");
      case "add-nodes":
        for (const _ of this.#filling.disksBytes) this.#launch();
        return;
      case "replace-disks":
        return await this.#replaceDisks();
    }
  }

  /**
   * Follows the manual's steps for a disk that another program has filled. Nodes that share a disk
   * are such programs to each other, because their snapshots grow after the data has stopped growing.
   */
  async #deleteUntilHealthy(): Promise<void> {
    const { running, scheduler } = this.#fleet;
    const recovers = async () => {
      const endMs = scheduler.nowMs + REMEDY_MS_MAX / 2;
      while (!await this.#areWritable()) {
        if (scheduler.nowMs > endMs) return false;
        await scheduler.runFor(POLL_MS);
      }
      return true;
    };
    const isCrowdedOut = ({ disk, process }: SimNode) =>
      Iterator.from(process?.running?.node.hosting.stores() ?? [])
        .some(([, store]) => store.dataBytes > disk.writableBytes());
    if (await recovers() || !running.some(isCrowdedOut)) return;
    for (let part = 1; part < PARTS; part++) {
      this.#kept = this.#kept.filter((key) => !key.startsWith(`data/${part}/`));
      await this.#delete(`data/${part}/`);
      if (await recovers()) return;
    }
  }

  #delete(prefix: string): Promise<void> {
    return this.#await(`${prefix} is deleted`, async () => {
      const [status] = await this.#send([[`/keys?prefix=${prefix}`, { method: "DELETE" }]]);
      return status === 200;
    });
  }

  #launch(identity = {}, diskBytes = LARGE_DISK_BYTES): void {
    this.#fleet.launch({}, identity);
    this.#equip(this.#fleet.running.at(-1)!, diskBytes);
  }

  /** Replaces each disk as soon as its node is safe to stop, starting with the smallest. */
  async #replaceDisks(): Promise<void> {
    const fleet = this.#fleet;
    for (const node of fleet.running.toSorted((a, b) => a.disk.quotaBytes - b.disk.quotaBytes)) {
      await this.#await(`${node.name} is safe to stop`, async () => {
        const { process } = node;
        if (!this.#areReady()) return false;
        let isStoppable = false;
        const request = new Request(`http://${node.config.http}/health/stoppable`);
        process!.incarnation.run(async () => isStoppable = (await process!.handler!(request)).ok);
        await fleet.scheduler.runFor(POLL_MS);
        return isStoppable;
      });
      fleet.lose(node, false);
      this.#launch({ name: node.config.name, address: node.config.peer.split(":")[0] });
      await fleet.scheduler.runFor(POLL_MS);
    }
  }

  async #areWritable(): Promise<boolean> {
    if (!this.#areReady()) return false;
    const { topology } = this.#fleet.running[0].process!.running!.node;
    const keys = new Map<number, string>();
    while (keys.size < this.#partitions) {
      const key = `probe/${this.#keyCount++}`;
      keys.set(topology.partitionOf(key), key);
    }
    const init = { method: "PUT", body: "v" };
    const statuses = await this.#send([...keys.values()].map((key) => [`/key/${key}`, init]));
    return statuses.every((status) => status === 201);
  }

  async #checkKept(): Promise<void> {
    let unread = this.#kept;
    await this.#await("every key can be read", async () => {
      const statuses = await this.#send(
        unread.map((key) => [`/key/${key}?raw`, { method: "HEAD" }]),
      );
      const lost = unread.find((_, i) => statuses[i] === 404);
      if (lost !== undefined) throw new Violation("no acknowledged write is lost", lost);
      unread = unread.filter((_, i) => statuses[i] !== 200);
      return unread.length === 0;
    });
  }
}
