// Tests how the memory guard tells live data from what passes, on a model of a process with garbage
// and with buffers in flight.

import { assert, assertEquals } from "@std/assert";
import { MemoryGuard } from "../../../src/node/pressure/memory_guard.ts";
import { encodeEnvelope } from "../../../src/store/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { createLog } from "../doubles.ts";

const MIB = 1024 * 1024;
const LIMIT_MIB = 1000;
const TICK_MS = 50;
const encodePut = (sizeBytes) =>
  encodeEnvelope({
    timeMs: 0,
    command: { kind: "put", key: "k", value: new Uint8Array(sizeBytes), contentType: "a/b" },
  });
const PUT = encodePut(1);
const DELETE = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: "k" } });

/** A node whose memory is the sum of its parts, in MiB. */
class NodeModel {
  overhead = 100;
  live = 0;
  /** Garbage in the stores, which compaction frees unless it is pinned. */
  waste = 0;
  isWastePinned = false;
  hasCaches = false;
  garbage = 0;
  inFlight = 0;
  peak = 0;
  collections = { quick: 0, thorough: 0 };
  clock = new VirtualClock();

  constructor() {
    const measure = () => ({ sizeBytes: this.live + this.waste, dataBytes: this.live });
    const store = () => ({
      sizeBytes: measure().sizeBytes * MIB,
      dataBytes: measure().dataBytes * MIB,
      reclaimableBytes: this.waste * MIB,
      coldBytes: 0,
      fill: 0,
      get() {},
      metadata() {},
      coldSizeBytes: () => 0,
      limitWaste() {},
      compact: () => !this.isWastePinned && (this.waste = Math.max(0, this.waste - 20)) > 0,
    });
    this.guard = new MemoryGuard({
      clock: this.clock,
      log: createLog().log,
      maxBytes: LIMIT_MIB * MIB,
      process: {
        memoryBytes: () => this.used * MIB,
        releaseMemory: (effort) => (this.collections[effort]++, this.garbage = 0),
      },
      hosting: { stores: () => [[1, store()]] },
      hasFullFollower: () => false,
      makeRoom() {},
      caches: { isOn: () => this.hasCaches, hasWaitingFollower: () => false },
    });
    this.guard.measure();
  }

  get used() {
    return this.overhead + this.live + this.waste + this.garbage + this.inFlight;
  }

  /**
   * Offers a put on each tick, and calls `write` if it is admitted. Returns the distinct outcomes in
   * order. What is in flight ends as garbage when writes stop.
   */
  run(durationMs, write = () => {}) {
    const outcomes = [];
    for (let ms = 0; ms < durationMs; ms += TICK_MS) {
      this.clock.nowMs += TICK_MS;
      this.guard.tick();
      assertEquals(this.guard.checkAdmission(1, DELETE), undefined);
      const outcome = this.guard.checkAdmission(1, PUT)?.code ?? "ok";
      if (outcome === "ok") write();
      else [this.garbage, this.inFlight] = [this.garbage + this.inFlight, 0];
      this.peak = Math.max(this.peak, this.used);
      if (!outcomes.includes(outcome)) outcomes.push(outcome);
    }
    return outcomes;
  }
}

Deno.test("garbage from overwrites neither rejects writes nor exhausts the headroom", () => {
  const node = Object.assign(new NodeModel(), { live: 750 });
  assertEquals(node.run(20_000, () => node.garbage += 15), ["ok"]);
  assert(node.peak < 1.2 * LIMIT_MIB, `${node.peak} MiB`);
  assertEquals(node.collections.thorough, 0);
});

Deno.test("garbage is left alone while memory is ample", () => {
  const node = Object.assign(new NodeModel(), { live: 300, garbage: 400 });
  assertEquals([node.run(20_000), node.collections], [["ok"], { quick: 0, thorough: 0 }]);
  assertEquals([node.guard.isShort, node.guard.dataBytesMax], [false, 900 * MIB]);
});

Deno.test("buffers that are always in flight delay writes, but never make a node full", () => {
  const node = Object.assign(new NodeModel(), { live: 850 });
  assertEquals(node.run(20_000, () => node.inFlight = 120), ["ok", "busy"]);
});

Deno.test("garbage in the stores delays writes until compaction has freed enough", () => {
  const node = Object.assign(new NodeModel(), { live: 750, waste: 400 });
  node.guard.measure();
  assertEquals(node.guard.checkAdmission(1, encodePut(MIB))?.code, "busy");
  assertEquals(node.run(5000), ["busy", "ok"]);
});

Deno.test("an excess that does not pass makes the node full, until it ends", () => {
  const node = Object.assign(new NodeModel(), { live: 750, waste: 400, isWastePinned: true });
  node.guard.measure();
  assertEquals(node.run(5000), ["busy", "memory-full"]);
  node.waste = 0;
  assertEquals(node.run(100), ["ok"]);
});

Deno.test("live data and a grown overhead fill a node, and deletions free it at once", () => {
  const node = new NodeModel();
  const grow = () => (node.live += 2, node.overhead += 0.5);
  assertEquals(node.run(30_000, grow), ["ok", "busy", "memory-full"]);
  assert(node.used >= LIMIT_MIB && node.used < 1.06 * LIMIT_MIB, `${node.used} MiB`);
  // The deleted objects stay in the process until the next collection.
  node.live -= 120;
  node.garbage += 120;
  assertEquals(node.run(100), ["ok"]);
});

Deno.test("a node that starts above its limit accepts deletions, and collects ever more rarely", () => {
  const node = Object.assign(new NodeModel(), { live: 1200 });
  node.guard.measure();
  assertEquals(node.run(1000), ["busy", "memory-full"]);
  for (let tick = 0; tick < 120_000 / TICK_MS; tick++) {
    node.clock.nowMs += TICK_MS;
    node.guard.tick();
  }
  const { quick, thorough } = node.collections;
  assert(quick + thorough < 10, JSON.stringify(node.collections));
});

Deno.test("a cache evicts if its writes wait for garbage that compaction cannot free", () => {
  const demands = [false, true].map((isWastePinned) => {
    const node = Object.assign(new NodeModel(), { hasCaches: true, live: 600, waste: 500 });
    node.isWastePinned = isWastePinned;
    let shareMax = 0;
    for (let i = 0; i < 20; i++) {
      node.run(TICK_MS);
      shareMax = Math.max(shareMax, node.guard.cacheBudget.excessShare);
    }
    return shareMax > 0;
  });
  assertEquals(demands, [false, true]);
});
