// Tests of memory admission control with fake measurements, since a test cannot control resident
// memory or fill a 32 GiB partition.

import { assert, assertEquals } from "@std/assert";
import { withMemoryLimit } from "../../../src/node/config.ts";
import { MemoryGuard } from "../../../src/node/pressure/memory_guard.ts";
import { type Command, encodeEnvelope } from "../../../src/store/mod.ts";
import {
  DRAINING_SIZE_BYTES_MAX,
  MEMORY_MAX_BYTES_MIN,
  MEMORY_REPLICA_BYTES_MIN,
  MEMORY_RESERVE_SHARE,
  MEMORY_RESUME_SHARE,
  MEMORY_SHORT_SHARE,
  MEMORY_UNUSED_BYTES_MIN,
  PARTITION_FILL_MAX,
} from "../../../src/base/limits.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { CallLog, createLog, repeat, txn } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const PUT = encodeEnvelope({
  timeMs: 0,
  command: { kind: "put", key: "k", value: new Uint8Array(1), contentType: "a/b" },
});
const NO_GARBAGE = { reclaimableBytes: 0, trimmableBytes: 0 };
const DELETE = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: "k" } });

/**
 * Creates a guard with the limit `maxBytes`. Its process has no garbage, so every measurement takes
 * effect immediately.
 */
function guardOf(maxBytes = 700, tiering?) {
  const process = {
    resident: 100,
    fatal: () => {
      throw new Error("not expected");
    },
    /** Bytes in objects and buffers. By default, all resident memory. */
    allocated: Infinity,
    memoryBytes: () => process.resident,
    allocatedBytes: () => Math.min(process.resident, process.allocated),
  };
  const store = {
    sizeBytes: 0,
    dataBytes: 0,
    coldBytes: 0,
    fill: 0,
    measureGarbage: () => NO_GARBAGE,
    limitWaste() {},
    tidied: 0,
    compact: () => void store.tidied++,
    get: () => undefined,
    metadata: () => undefined,
    coldSizeBytes: () => 0,
  };
  const clock = { nowMs: 1, monotonicMs: () => clock.nowMs };
  const followers = { isFull: false };
  const calls = { room: 0 };
  const lines: string[] = [];
  const guard = new MemoryGuard({
    clock: clock as never,
    log: { log: (_: string, message: string) => void lines.push(message) } as never,
    process,
    ledger: new MemoryLedger(maxBytes),
    tiering,
    hosting: { stores: () => [[3, store]] },
    hasFullFollower: () => followers.isFull,
    makeRoom: () => void calls.room++,
  });
  /** Applies `change`, triggers a measurement, and returns whether puts are rejected. */
  const refuses = (change: { resident?: number; sizeBytes?: number; fill?: number } = {}) => {
    const { resident = process.resident, ...rest } = change;
    process.resident = resident;
    Object.assign(store, rest);
    for (let i = 0; i < 5; i++) guard.tick();
    assertEquals(guard.checkAdmission(3, DELETE), undefined);
    return guard.checkAdmission(3, PUT)?.code === "memory-full";
  };
  return { guard, process, store, clock, followers, calls, lines, refuses };
}

Deno.test("the limit defaults to a share of the machine's memory", () => {
  const limit = (config, machineBytes) => withMemoryLimit(config, machineBytes).memoryMaxBytes;
  assertEquals([limit({}, 1000), limit({ memoryMaxBytes: 500 }, 1000)], [700, 500]);
  assertEquals(limit({}, undefined), undefined);
});

Deno.test("puts are rejected while a follower's memory is full, but deletes are not", () => {
  const { refuses, followers } = guardOf(1000);
  assertEquals(refuses(), false);
  followers.isFull = true;
  assertEquals(refuses(), true);
  followers.isFull = false;
  assertEquals(refuses(), false);
});

Deno.test("puts are rejected at the limit and accepted again below 95%, and memory is freed from 90%", () => {
  const { refuses, store, calls } = guardOf(1000);
  assertEquals(refuses({ resident: 890, sizeBytes: 700 }), false);
  assertEquals([store.tidied, calls.room], [0, 0]);
  assertEquals(refuses({ resident: 999, sizeBytes: 800 }), false);
  assertEquals(store.tidied, 1);
  assert(calls.room > 0);
  assertEquals(refuses({ resident: 1000 }), true);
  assertEquals(refuses({ resident: 960 }), true);
  assertEquals(refuses({ resident: 940 }), false);
});

Deno.test("freed memory that the allocator retains does not count", () => {
  const { refuses, process } = guardOf(1000);
  process.allocated = 50;
  assertEquals(refuses({ resident: 100 }), false);
  process.allocated = 950;
  assertEquals(refuses({ resident: 1000 }), true);
  process.allocated = 890;
  assertEquals(refuses(), false);
  process.allocated = 960;
  assertEquals(refuses(), true);
  // A process that retains too much is still close to running out of memory.
  process.allocated = 500;
  assertEquals(refuses({ resident: 1180 }), false);
  assertEquals(refuses({ resident: 1250 }), true);
});

Deno.test("puts to a partition at its maximum size are rejected even if memory is available", () => {
  const { refuses, guard } = guardOf(1000);
  assertEquals(refuses({ fill: 0.89 }), false);
  assertEquals(refuses({ fill: 0.9 }), true);
  assertEquals(guard.checkAdmission(4, PUT), undefined);
  assertEquals(guard.state.isFull, true);
  assertEquals(refuses({ fill: 0.87 }), true);
  assertEquals(refuses({ fill: 0.85 }), false);
});

Deno.test("only commands that may store a value are rejected", () => {
  const { guard, refuses } = guardOf(1000);
  assertEquals(refuses({ resident: 1000 }), true);
  const isRejected = (command: Command) =>
    guard.checkAdmission(3, encodeEnvelope({ timeMs: 0, command })) !== undefined;
  const put = { kind: "put", key: "k", value: new Uint8Array(1), contentType: "a/b" } as const;
  const txn = { kind: "txn", compares: [], then: [], else: [] } as const;
  assertEquals(isRejected({ kind: "touch", key: "k", ttlMs: 1 }), false);
  assertEquals(isRejected({ kind: "time" }), false);
  assertEquals(isRejected({ kind: "expire", limit: 1 }), false);
  assertEquals(isRejected({ ...txn, then: [{ kind: "delete", key: "k" }] }), false);
  assertEquals(isRejected({ ...txn, else: [{ kind: "get", key: "k" }, put] }), true);
});

Deno.test("a limit that is too small for the replicas is logged once", () => {
  const MiB = 1024 * 1024;
  const small = guardOf(128 * MiB);
  const large = guardOf(129 * MiB);
  for (const { refuses } of [small, small, large]) assertEquals(refuses(), false);
  assertEquals(small.lines, ["the memory limit is too small for this node's replicas"]);
  assertEquals(large.lines, []);
});

Deno.test("a full node changes the TTL of a cold key until the copied values fill its reserve", () => {
  const { guard, store, refuses } = guardOf();
  const touch = (key: string) => encodeEnvelope({ timeMs: 0, command: { kind: "touch", key } });
  Object.assign(store, { copiesColdValue: ({ key }) => key === "cold" });
  assertEquals(guard.checkAdmission(3, touch("cold")), undefined);
  assertEquals(refuses({ fill: 1 }), true);
  assertEquals(guard.checkAdmission(3, touch("cold")), undefined);
  store.dataBytes += 100;
  assertEquals(guard.checkAdmission(3, touch("hot")), undefined);
  assertEquals(guard.checkAdmission(3, touch("cold"))?.code, "memory-full");
});

Deno.test("memory that eviction can free lowers the budget instead of rejecting writes", () => {
  const tiering = {
    evictableBytes: 300,
    limitBytes: Infinity,
    measureEvictable: () => tiering.evictableBytes,
    limitData: (sizeBytes) => void (tiering.limitBytes = sizeBytes),
  };
  const { guard, calls, refuses } = guardOf(1000, tiering);
  assert(!refuses({ resident: 1100, sizeBytes: 500 }));
  assertEquals([Math.round(tiering.limitBytes), calls.room, guard.isShort], [269, 0, false]);
  tiering.evictableBytes = 50;
  assert(!refuses({ resident: 850, sizeBytes: 250 }));
  assertEquals([Math.round(tiering.limitBytes), calls.room], [269, 0]);
  assert(refuses({ resident: 1100, sizeBytes: 500 }), "eviction cannot free enough");
  assert(calls.room > 0);
});

const LIMIT_BYTES = 2 ** 30;
const SHORT_BYTES = MEMORY_SHORT_SHARE * LIMIT_BYTES;
const RESERVE_BYTES = MEMORY_RESERVE_SHARE * LIMIT_BYTES;

/** Creates a guard with a limit of 1 GiB, which has measured an empty process once. */
function createGuard(overrides = {}) {
  const [clock, calls] = [new VirtualClock(), new CallLog()];
  const { log, lines } = createLog();
  const state = { usedBytes: 0, unusedBytes: 0, hasFullFollower: false };
  const sizes = {
    sizeBytes: 0,
    dataBytes: 0,
    coldBytes: 0,
    fill: 0,
    measureGarbage: () => NO_GARBAGE,
  };
  const store = { ...sizes, limitWaste() {}, ...calls.spies("compact") };
  const stores = [[3, Object.assign(store, { copiesColdValue: () => true })]];
  const guard = new MemoryGuard({
    clock,
    log,
    ledger: new MemoryLedger(LIMIT_BYTES),
    process: {
      memoryBytes: () => state.usedBytes + state.unusedBytes,
      allocatedBytes: () => state.usedBytes,
      ...calls.spies("trimMemory"),
    },
    hosting: { stores: () => stores },
    hasFullFollower: () => state.hasFullFollower,
    makeRoom: calls.spy("makeRoom"),
    ...overrides,
  });
  guard.measure();
  /** Measures at `nowMs`, and returns whether that made the named call. */
  const callsAt = (name, nowMs, change = {}) => {
    Object.assign(state, change);
    clock.nowMs = nowMs;
    calls.take();
    guard.measure();
    return calls.takeNames().includes(name);
  };
  return { calls, lines, state, store, stores, guard, callsAt };
}

Deno.test("memory is measured on every fifth tick, and on every tick while it is short", () => {
  for (const isShort of [false, true]) {
    const { calls, state, guard } = createGuard();
    state.usedBytes = SHORT_BYTES - Number(!isShort);
    const ticks = repeat(6, () => (guard.tick(), calls.takeNames().join()));
    assertEquals(ticks, ["", "", "", "", ...isShort ? ["makeRoom,compact", "makeRoom"] : ["", ""]]);
    const fill = state.usedBytes / LIMIT_BYTES;
    assertEquals([guard.isShort, guard.memoryFill], [isShort, fill]);
    assertEquals(guard.state, { maxBytes: LIMIT_BYTES, fill, isFull: false });
  }
});

Deno.test("a sixty-fourth of the limit in writes forces a measurement", () => {
  const { state, guard } = createGuard();
  for (const usedBytes of [1024, 2048]) {
    state.usedBytes = usedBytes;
    const isMeasured = [LIMIT_BYTES / 64, 1].map((length) => {
      guard.checkAdmission(3, { length });
      return guard.memoryFill === usedBytes / LIMIT_BYTES;
    });
    assertEquals(isMeasured, [false, true]);
  }
});

Deno.test("a process that cannot be measured counts its data, and may have no limit", () => {
  const { store, guard } = createGuard({ process: {} });
  store.sizeBytes = LIMIT_BYTES / 2;
  guard.measure();
  assertEquals([guard.memoryFill, guard.dataBytesMax], [0.5, LIMIT_BYTES]);
  assertEquals(createGuard({ ledger: new MemoryLedger() }).guard.state.maxBytes, undefined);
  const process = { memoryBytes: () => 1000 };
  assertEquals(createGuard({ process }).guard.dataBytesMax, LIMIT_BYTES - 1000);
});

Deno.test("a node logs once that its memory is full, and once that it is available", () => {
  const { lines, guard, callsAt } = createGuard();
  const isFull = [1, 1, 0, 0].map((share) => {
    callsAt("", 0, { usedBytes: share * LIMIT_BYTES });
    return guard.isFull && guard.state.isFull;
  });
  assertEquals(isFull, [true, true, false, false]);
  const fields = { maxBytes: LIMIT_BYTES, dataBytes: 0 };
  const remedy = "delete keys, or start it with --tiering or a larger --memory-max";
  assertEquals(lines, [
    { level: "warn", event: "memory.full", ...fields, remedy },
    { level: "info", event: "memory.available", ...fields },
  ]);
});

Deno.test("a limit that exactly fits the replicas is logged only when their number grows", () => {
  const maxBytes = MEMORY_MAX_BYTES_MIN + MEMORY_REPLICA_BYTES_MIN;
  const { lines, store, stores, guard } = createGuard({ ledger: new MemoryLedger(maxBytes) });
  for (const partition of [4, 5]) {
    stores.push([partition, store]);
    repeat(2, () => guard.measure());
  }
  assertEquals(lines.map(({ replicas }) => replicas), [2, 3]);
});

Deno.test("a short node returns enough unused memory to the system, at most every 5 s", () => {
  const { callsAt } = createGuard();
  const trimsAt = (nowMs, usedBytes = SHORT_BYTES, unusedBytes = MEMORY_UNUSED_BYTES_MIN) =>
    callsAt("trimMemory", nowMs, { usedBytes, unusedBytes });
  assertEquals([trimsAt(0, SHORT_BYTES - 1), trimsAt(0, SHORT_BYTES, 2 ** 25 - 1)], [false, false]);
  assertEquals([0, 4999, 5000].map((nowMs) => trimsAt(nowMs)), [true, false, true]);
});

Deno.test("a full partition accepts writes again only below 95% of its maximum size", () => {
  const { store, guard } = createGuard();
  Object.assign(store, { coldSizeBytes: () => 0, get() {} });
  const details = [1, MEMORY_RESUME_SHARE + 1e-9, MEMORY_RESUME_SHARE - 1e-9].map((share) => {
    store.fill = share * PARTITION_FILL_MAX;
    guard.measure();
    assertEquals(guard.state.fill, store.fill / PARTITION_FILL_MAX);
    return guard.checkAdmission(3, PUT)?.detail;
  });
  const full = "the partition has reached its maximum size: delete keys";
  assertEquals(details, [full, full, undefined]);
});

/** Returns a write of exactly `sizeBytes` that stores no value of its own. */
function encodeSized(sizeBytes) {
  const encode = (length) => {
    const compare = { target: "value", key: "k", operator: "=", value: new Uint8Array(length) };
    return encodeEnvelope({ timeMs: 0, command: txn([], [compare]) });
  };
  return encode(sizeBytes - encode(0).length);
}

Deno.test("draining writes may use the reserve, and large ones half of it", () => {
  const { state, store, guard } = createGuard();
  state.hasFullFollower = true;
  Object.assign(store, { dataBytes: 3000, coldBytes: 2000 });
  const envelopes = [0, 1].map((more) => encodeSized(DRAINING_SIZE_BYTES_MAX + more));
  const countAdmitted = (usedBytes) => {
    store.dataBytes = 3000 + usedBytes;
    guard.measure();
    return envelopes.filter((envelope) => guard.checkAdmission(3, envelope) === undefined).length;
  };
  const uses = [0, RESERVE_BYTES / 2 - 1, RESERVE_BYTES / 2, RESERVE_BYTES - 1, RESERVE_BYTES];
  assertEquals(uses.map(countAdmitted), [2, 2, 1, 1, 0]);
  state.hasFullFollower = false;
  guard.measure();
  state.hasFullFollower = true;
  assertEquals(countAdmitted(RESERVE_BYTES), 2, "the next shortage has a new reserve");
});

Deno.test("a node whose data exceeds the limit by two reserves admits no draining write", () => {
  for (const excessBytes of [0, 1]) {
    const { state, store, guard } = createGuard();
    state.hasFullFollower = true;
    store.dataBytes = LIMIT_BYTES + 2 * RESERVE_BYTES + excessBytes;
    assertEquals(guard.checkAdmission(3, DELETE)?.code, excessBytes ? "memory-full" : undefined);
    const elsewhere = [DELETE, PUT].map((envelope) => guard.checkAdmission(4, envelope)?.code);
    assertEquals(elsewhere, [undefined, "memory-full"]);
  }
});

Deno.test("a full node that uses too much lets large writes wait unread, but not for ever", () => {
  const { guard, refuses, clock } = guardOf(1000);
  assertEquals([refuses({ resident: 1010, sizeBytes: 900 }), guard.isDraining], [true, false]);
  assertEquals([refuses({ resident: 1300 }), guard.isDraining], [true, true]);
  clock.nowMs += 60_000;
  assertEquals([refuses(), guard.isDraining], [true, false]);
});
