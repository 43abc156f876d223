// Tests of memory admission control with fake measurements, since a test cannot control resident
// memory or fill a 32 GiB partition.

import { assert, assertEquals } from "@std/assert";
import { MemoryGuard } from "../../src/node/hosting/memory_guard.ts";
import { type Command, encodeEnvelope } from "../../src/store/mod.ts";

const PUT = encodeEnvelope({
  timeMs: 0,
  command: { kind: "put", key: "k", value: new Uint8Array(1), contentType: "a/b" },
});
const DELETE = encodeEnvelope({ timeMs: 0, command: { kind: "delete", key: "k" } });

/** Creates a guard on a machine with 1,000 bytes of memory, with the limit `maxBytes` if given. */
function guardOf(maxBytes?: number, tiering?) {
  const process = {
    resident: 100,
    /** Bytes that a garbage collection frees. */
    garbage: 0,
    fatal: () => {
      throw new Error("not expected");
    },
    /** Bytes in objects and buffers. By default, all resident memory. */
    allocated: Infinity,
    memoryBytes: () => process.resident,
    allocatedBytes: () => Math.min(process.resident, process.allocated),
    machineMemoryBytes: () => 1000,
    releaseMemory: () => {
      process.resident -= process.garbage;
      process.garbage = 0;
    },
  };
  const store = {
    sizeBytes: 0,
    dataBytes: 0,
    coldBytes: 0,
    fill: 0,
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
    maxBytes,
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
  assertEquals(guardOf().guard.state.maxBytes, 700);
  assertEquals(guardOf(500).guard.state.maxBytes, 500);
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

Deno.test("garbage is collected before any write is rejected", () => {
  const { refuses, process } = guardOf(1000);
  process.garbage = 300;
  assertEquals(refuses({ resident: 1000, sizeBytes: 500 }), false);
  assertEquals(process.resident, 700);
});

Deno.test("garbage from continuous overwrites causes no rejections", () => {
  const { refuses, process, clock } = guardOf(1000);
  for (let i = 0; i < 10; i++) {
    process.garbage = 300;
    assertEquals(refuses({ resident: 1000, sizeBytes: 500 }), false, `after ${i} collections`);
    clock.nowMs += 250;
  }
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
  // The evicted pages are garbage until the next collection, and must not lower the budget again.
  tiering.evictableBytes = 50;
  assert(!refuses({ sizeBytes: 250 }));
  assertEquals([Math.round(tiering.limitBytes), calls.room], [269, 0]);
  assert(refuses({ resident: 1100, sizeBytes: 500 }), "eviction cannot free enough");
  assert(calls.room > 0);
});
