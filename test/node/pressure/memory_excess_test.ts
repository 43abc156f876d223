// Tests how the memory guard tells live data from what passes, on a model of a process with garbage
// and with buffers in flight.

import { assert, assertEquals } from "@std/assert";
import { MEMORY_RESUME_SHARE } from "../../../src/base/limits.ts";
import { MemoryGuard } from "../../../src/node/pressure/memory_guard.ts";
import { encodeEnvelope } from "../../../src/store/mod.ts";
import { Cost, estimateCost } from "../../../src/node/admission/cost.ts";
import { AdmissionGate } from "../../../src/node/admission/gate.ts";
import { NodeMetrics } from "../../../src/node/metrics.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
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
  /** Whether garbage lies in the heap, which keeps its pages until a thorough collection. */
  hasHeap = false;
  inFlight = 0;
  peak = 0;
  collections = { quick: 0, thorough: 0 };
  clock = new VirtualClock();
  ledger = new MemoryLedger(LIMIT_MIB * MIB);
  /** Memory that is resident but not in use. */
  unused = { executable: 0, emptyHeap: 0, freed: 0 };
  /** What readers retain, each with its `size` and the state of its `reader`. */
  claims = new Set();
  trims = 0;
  collectionMs = 0;
  /** The size of the container, or 0 if the node does not know it. */
  container = 0;

  constructor(fields = {}) {
    Object.assign(this, fields);
    const { unused } = this;
    const allocatedBytes = () => (this.used + unused.emptyHeap) * MIB;
    this.ledger.register("views", {
      listClaims: () =>
        [...this.claims].map((claim) => {
          return { ...claim, sizeBytes: claim.size * MIB, revoke: () => this.claims.delete(claim) };
        }),
    });
    const measure = () => ({ sizeBytes: this.live + this.waste, dataBytes: this.live });
    const store = () => ({
      sizeBytes: measure().sizeBytes * MIB,
      dataBytes: measure().dataBytes * MIB,
      measureGarbage: () => ({
        reclaimableBytes: this.isWastePinned ? 0 : this.waste * MIB,
        trimmableBytes: this.isWastePinned ? this.waste * MIB : 0,
      }),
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
      ledger: this.ledger,
      containerBytes: this.container * MIB,
      process: {
        memoryBytes: () => allocatedBytes() + (unused.executable + unused.freed) * MIB,
        allocatedBytes,
        emptyHeapBytes: () => unused.emptyHeap * MIB,
        executableBytes: unused.executable * MIB,
        heapBytes: () => this.hasHeap ? this.garbage * MIB : 0,
        trimMemory: () => this.onTrim?.(),
        releaseMemory: (effort) => {
          this.collections[effort]++;
          if (this.hasHeap) {
            unused.emptyHeap = effort === "thorough" ? 0 : unused.emptyHeap + this.garbage;
          }
          this.garbage = 0;
          this.clock.nowMs += this.collectionMs;
        },
      },
      hosting: { stores: () => [[1, store()]] },
      hasFullFollower: () => false,
      makeRoom: () => this.trims++,
      caches: {
        isOn: () => this.hasCaches,
        measureBytes: () => this.live * MIB,
        hasWaitingFollower: () => false,
      },
    });
    this.guard.measure();
  }

  get used() {
    const retained = [...this.claims].reduce((sum, { size }) => sum + size, 0);
    return this.overhead + this.live + this.waste + this.garbage + this.inFlight + retained;
  }

  /** Runs a cache that evicts what the guard demands. Returns its smallest size. */
  runCache(durationMs, write = () => {}) {
    let least = this.live;
    for (let ms = 0; ms < durationMs; ms += TICK_MS) {
      this.run(TICK_MS, () => (this.live += 4, write()));
      this.live *= 1 - this.guard.cacheBudget.excessShare;
      this.guard.measure();
      least = Math.min(least, this.live);
    }
    return least;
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

Deno.test("garbage is collected rarely while memory is short, but a lasting growth is noticed", () => {
  const node = new NodeModel({ live: 780 });
  assertEquals(node.run(600_000, () => node.garbage += 0.05), ["ok"]);
  assert(node.collections.quick <= 7, `${node.collections.quick} collections`);
  node.overhead += 60;
  assertEquals([node.run(310_000), node.guard.isShort], [["ok"], true]);
  node.overhead += 70;
  assertEquals(node.run(5000).at(-1), "memory-full");
});

Deno.test("a node whose overhead keeps growing reports short memory long before it is full", () => {
  const node = new NodeModel({ live: 720, garbage: 210 });
  node.run(5000);
  const grow = () => node.overhead += 0.03;
  while (!node.guard.isShort) node.run(TICK_MS, grow);
  assertEquals(node.run(100_000, grow), ["ok"]);
});

Deno.test("a node that is being filled notices a grown overhead at once", () => {
  const node = Object.assign(new NodeModel({ live: 700 }), { garbage: 210 });
  node.run(5000);
  node.overhead += 120;
  node.run(5000, () => node.live += 0.6);
  assert(node.guard.isShort);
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

Deno.test("a cache whose writes wait for its history empties that, and evicts nothing", () => {
  const node = new NodeModel({ hasCaches: true, live: 600, isWastePinned: true });
  node.waste = 350;
  node.run(1000);
  assert(node.guard.memoryFill < MEMORY_RESUME_SHARE);
  node.waste = 500;
  node.run(1000);
  assert(node.guard.memoryFill >= MEMORY_RESUME_SHARE);
  assertEquals(node.guard.cacheBudget.excessShare, 0);
});

Deno.test("empty heap space and the pages of the executable take no room from the data", () => {
  const node = new NodeModel({ unused: { executable: 40, emptyHeap: 60, freed: 0 } });
  node.live = 880;
  assertEquals([node.run(10_000), node.guard.dataBytesMax], [["ok"], 900 * MIB]);
});

Deno.test("a busy cache keeps four fifths of the room, also beside a burst that passes", () => {
  const node = new NodeModel({ hasCaches: true, live: 800 });
  assert(node.runCache(5000, () => node.inFlight = 30) > 0.8 * 900);
  // These buffers follow the room that eviction makes, for as long as writes are admitted.
  const least = node.runCache(60_000, () => node.inFlight = Math.max(0, 895 - node.live));
  assert(least > 0.6 * 900, `the cache fell to ${least} MiB`);
  node.inFlight = 0;
  node.runCache(5000);
  assert(node.live > 0.85 * 900, `the cache grew back to ${node.live} MiB`);
});

Deno.test("a cache makes room for an overhead that lasts", () => {
  const node = new NodeModel({ hasCaches: true, live: 800 });
  node.overhead = 700;
  node.runCache(10_000);
  assert(node.live > 200 && node.used < LIMIT_MIB, `${node.live} MiB`);
  assertEquals(node.run(100), ["ok"]);
});

Deno.test("pages that eviction has freed, and the allocator keeps, cause no further eviction", () => {
  const node = new NodeModel({ hasCaches: true, live: 800 });
  for (let i = 0; i < 600; i++) {
    node.unused.freed = 1140 - node.live;
    node.runCache(TICK_MS);
  }
  assert(node.live > 0.6 * 900, `${node.live} MiB`);

  /** Returns the smallest size of a cache whose allocator keeps `share` of the pages until a trim. */
  const findLeast = (share) => {
    const node = new NodeModel({ hasCaches: true, live: 880 });
    let [peak, least] = [node.live, node.live];
    node.onTrim = () => peak = node.live;
    for (let i = 0; i < 600; i++) {
      peak = Math.max(peak, node.live);
      node.unused.freed = 250 + share * (peak - node.live);
      least = Math.min(least, node.runCache(TICK_MS));
    }
    return least;
  };
  assert(findLeast(1) > 0.98 * findLeast(0));
});

Deno.test("readers lose their snapshots in order, and before any write is rejected", () => {
  const node = new NodeModel({ live: 500 });
  const claims = ["active", "stalled", "finished"].map((reader) => ({ reader, size: 0 }));
  for (const claim of claims) node.claims.add(claim);
  const [active] = claims;
  const survivors = [90, 150, 350, 440, 460].map((size) => {
    for (const claim of claims) claim.size = claim === active ? size : 90;
    assertEquals(node.run(5000), ["ok"]);
    return node.claims.size;
  });
  assertEquals(survivors, [3, 2, 1, 1, 0]);
  assertEquals([node.guard.dataBytesMax, node.trims], [900 * MIB, 0]);
});

Deno.test("histories are trimmed for a reader only if nothing else saves it, and it then fits the limit", () => {
  const trims = [[200, 240], [200, 300], [200, 420], [10, 470]].map(([waste, size]) => {
    const node = new NodeModel({ live: 490, isWastePinned: true });
    node.waste = waste;
    node.claims.add({ reader: "active", size });
    node.run(1000);
    return [node.trims > 0, node.claims.size];
  });
  assertEquals(trims, [[false, 1], [true, 1], [false, 0], [false, 0]]);
});

Deno.test("a node above its limit can still be exported", () => {
  const node = new NodeModel({ live: 1000 });
  node.claims.add({ reader: "active", size: 20 });
  node.run(5000);
  assertEquals([node.guard.isFull, node.claims.size], [true, 1]);
});

Deno.test("an excess that the accounts explain delays writes, but never makes a node full", () => {
  const node = new NodeModel({ live: 850 });
  node.ledger.register("responses", { measureBytes: () => 250 * MIB });
  node.overhead += 250;
  node.guard.measure();
  assertEquals(node.run(20_000), ["busy"]);
});

Deno.test("young garbage is collected early under a small limit only", () => {
  const peaks = [200, 2000].map((limit) => {
    let [heap, peak] = [30, 0];
    const process = { heapBytes: () => heap * MIB, releaseYoungMemory: () => heap = 30 };
    const hosting = { stores: () => [] };
    const ledger = new MemoryLedger(limit * MIB);
    const guard = new MemoryGuard({ clock: new VirtualClock(), process, hosting, ledger });
    for (let i = 0; i < 30; i++, guard.tick()) peak = Math.max(peak, ++heap - 30);
    return peak;
  });
  assert(peaks[0] < 10 && peaks[1] === 30, `${peaks}`);
});

Deno.test("slow collections leave most of the time to a cache that must evict", () => {
  const node = new NodeModel({ hasCaches: true, live: 800, collectionMs: 500 });
  node.live = 950;
  node.run(20_000);
  assert(node.collections.quick * node.collectionMs < 10_000, `${node.collections.quick}`);
});

Deno.test("the copies of the previous large request are collected before the next one", () => {
  const node = new NodeModel({ live: 880, collectionMs: 500 });
  node.inFlight = 200;
  node.ledger.register("uploads", { measureCopiesBytes: () => node.inFlight * MIB });
  node.guard.measure();
  assertEquals(node.ledger.announce(200 * MIB), false);
  [node.garbage, node.inFlight] = [node.inFlight, 0];
  node.guard.measure();
  assertEquals([node.ledger.announce(200 * MIB), node.garbage], [true, 0]);
});

Deno.test("open connections cost a cache entries only beyond the headroom, and never its writes", () => {
  const node = new NodeModel({ hasCaches: true, live: 800 });
  node.ledger.connections.count("watches", 120 * MIB);
  node.overhead += 120;
  assert(node.runCache(20_000) > 780);
  node.unused.freed = 280;
  node.runCache(20_000);
  assertEquals(node.run(TICK_MS), ["ok"]);
});

Deno.test("writes do not wait for free memory that the allocator can return", () => {
  const node = new NodeModel({ ledger: new MemoryLedger(400 * MIB), live: 280 });
  // Fragmented pages survive a trim, and the writes then free more.
  node.onTrim = () => node.unused.freed = 95;
  node.unused.freed = 95;
  let writes = 0;
  const outcomes = node.run(200 * TICK_MS, () => (writes++, node.unused.freed += 2));
  assert(!outcomes.includes("memory-full"));
  assert(writes > 150, `${writes} of 200 writes were admitted`);
});

/** Returns a node whose resident memory is mostly buffers of the runtime. */
function createCrowdedNode() {
  const node = new NodeModel({ hasHeap: true, hasCaches: true, live: 100 });
  node.unused.freed = 950;
  node.run(5000);
  return node;
}

Deno.test("garbage in the heap delays no write beside the buffers of many connections", () => {
  const node = createCrowdedNode();
  const write = () => {
    node.garbage++;
    node.unused.emptyHeap = Math.max(0, node.unused.emptyHeap - 1);
  };
  node.unused.freed += 50;
  assertEquals(node.run(60_000, write), ["ok"]);
});

Deno.test("writes do not keep waiting for empty heap space", () => {
  const node = createCrowdedNode();
  node.unused.emptyHeap = 110;
  node.run(2000);
  assertEquals(node.run(10_000), ["ok"]);
});

/** Returns a node with many watches, and a write under which its heap regrows to a working size. */
function createWatchedNode(fields) {
  const node = new NodeModel({ hasHeap: true, container: LIMIT_MIB / 0.7, ...fields });
  node.ledger.connections.count("watches", 400 * MIB);
  node.unused.freed = 900;
  const regrow = () => {
    node.garbage += 0.5;
    node.unused.emptyHeap = Math.min(node.unused.emptyHeap + 2, Math.max(0, 70 - node.garbage));
  };
  return { node, regrow };
}

Deno.test("writes beside many watches do not wait for a heap that regrows after each collection", () => {
  const { node, regrow } = createWatchedNode({ live: 195 });
  const write = () => (regrow(), node.ledger.buffers.countChurn(MIB / 10));
  assertEquals(node.run(120_000, write), ["ok"]);
});

Deno.test("a cache beside many watches evicts before its writes have to wait", () => {
  const { node, regrow } = createWatchedNode({ hasCaches: true, live: 150 });
  const write = () => {
    regrow();
    node.live = (node.live + 0.05) * (1 - node.guard.cacheBudget.excessShare);
    node.guard.measure();
  };
  // When the cache first reaches its limit, one pause of the writes confirms the overhead.
  node.run(90_000, write);
  assertEquals(node.run(240_000, write), ["ok"]);
  assert(node.live > 150 && node.live < 300, `${node.live} MiB`);
});

Deno.test("many watches bring a burst no nearer to the end of a container than of the smallest", () => {
  /** Returns the memory that is left when a burst has been stopped. */
  const findLeft = (container, size) => {
    const { node } = createWatchedNode({ live: 150, container });
    node.run(5000);
    for (let i = 0; i < 1000 && !node.guard.delaysWrites; i++) {
      node.inFlight++;
      node.guard.measure();
    }
    return size - node.used - node.unused.freed;
  };
  const smallest = 4 / 3 * LIMIT_MIB;
  const left = findLeft(0, smallest);
  assert(left > 0.08 * LIMIT_MIB, `${left} MiB`);
  for (const size of [smallest, 1360, LIMIT_MIB / 0.7]) {
    assert(findLeft(size, size) >= left - 1, `${findLeft(size, size)} of ${size} MiB`);
  }
});

Deno.test("a large request takes the heap's room back, and small writes regain it later", () => {
  const { node, regrow } = createWatchedNode({ live: 195 });
  node.run(60_000, regrow);
  assertEquals(node.ledger.announce(70 * MIB), true);
  node.run(60_000, regrow);
  assertEquals(node.run(60_000, regrow), ["ok"]);
});

Deno.test("the heap's room takes nothing from the data", () => {
  const [known, unknown] = [LIMIT_MIB / 0.7, 0].map((container) => {
    const { node } = createWatchedNode({ live: 100, container });
    node.run(120_000, () => node.live += 0.2);
    return node.live;
  });
  assert(known >= unknown, `${known} and ${unknown} MiB`);
});

Deno.test("young garbage is collected between two ticks, whatever work creates it", () => {
  const SIZE = 6000;
  const works = {
    "queued messages": ({ ledger }) => ledger.buffers.count("pushes", SIZE),
    "writes": ({ guard }) => guard.checkAdmission(1, new Uint8Array(SIZE)),
    "requests that store nothing": ({ gate }) => {
      const permit = gate.createPermit(Cost.call);
      permit.enter(estimateCost(Cost.call, SIZE));
      permit.finish();
    },
  };
  for (const [name, work] of Object.entries(works)) {
    let [heapBytes, peakBytes] = [0, 0];
    const process = { heapBytes: () => heapBytes, releaseYoungMemory: () => heapBytes = 0 };
    const [clock, ledger] = [new VirtualClock(), new MemoryLedger(200 * MIB)];
    const hosting = { stores: () => [] };
    const guard = new MemoryGuard({
      clock,
      process,
      hosting,
      ledger,
      hasFullFollower: () => false,
    });
    const gate = new AdmissionGate({ clock, ledger, meters: new NodeMetrics() });
    for (let i = 0; i < 2000; i++) {
      peakBytes = Math.max(peakBytes, heapBytes += 4 * SIZE);
      work({ gate, guard, ledger });
    }
    assert(peakBytes < 10 * MIB, `${name}: ${peakBytes}`);
  }
});
