// Tests of a leader's reservation queue: its order, leases, draining and bounds.

import { assert, assertEquals } from "@std/assert";
import {
  LOCK_QUEUE_SIZE_BYTES_MAX,
  LOCK_QUEUE_WAITERS_MAX,
  RESERVATION_LEASE_MS,
  RESERVATION_MS_MAX,
  RESERVATION_TOKEN_SHARE,
  RESERVATIONS_MAX,
  RESERVATIONS_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { NOT_LEADER } from "../../../src/node/api/errors.ts";
import { ReservationMemory, Reservations } from "../../../src/node/serving/reservations.ts";
import { reading, readingRange, repeat, writing } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createQueue() {
  const clock = new VirtualClock();
  const memory = new ReservationMemory();
  const state = { hasWriters: false, isApplied: true, markCount: 0 };
  const queue = new Reservations({
    clock,
    memory,
    appliedIndex: () => 7,
    hasWriters: () => state.hasWriters,
    markLog: () => (state.markCount++, () => state.isApplied),
  });
  const events = [];
  const report = (name) => ({ ok, isHeld, code, isReserved, keys = [] }) => {
    const outcome = ok ? (isHeld ? "held" : "not held") : isReserved ? `late ${keys}` : code;
    events.push(`${name} ${outcome}`.trim());
  };
  const ask = (action, id, accesses = [writing("k")], { owner = "", deadlineMs = 1e6 } = {}) =>
    queue.handle({ action, id, owner, accesses }, deadlineMs, report(id));
  const write = (name, key = "k", rest = {}) =>
    queue.enqueueWrite({
      accesses: [writing(key)],
      sizeBytes: 1,
      deadlineMs: 1e6,
      proceed: () => events.push(name),
      reject: report(name),
      ...rest,
    });
  return { clock, memory, state, queue, ask, write, told: () => events.splice(0) };
}

Deno.test("reservations conflict only where one writes what the other uses", () => {
  const rows = [
    [reading("k"), reading("k"), false],
    [reading("k"), writing("k"), true],
    [writing("k"), reading("k"), true],
    [writing("k"), writing("kk"), false],
    [readingRange("a", "k"), writing("j"), true],
    [readingRange("a", "k"), writing("k"), false],
    [readingRange("a"), writing("\xff\xff"), true],
  ];
  for (const [first, second, isConflict] of rows) {
    const { ask, told } = createQueue();
    ask("reserve", 1, [first]);
    ask("reserve", 2, [second]);
    assertEquals(told(), isConflict ? ["1 held"] : ["1 held", "2 held"]);
  }
});

Deno.test("a check names the written keys that other holders have reserved", () => {
  const { queue, ask } = createQueue();
  ask("turn", 9, [writing("d")]);
  assertEquals([queue.mayBlock, queue.check([writing("d")])], [false, undefined]);
  ask("reserve", 1, [reading("a"), writing("b")]);
  ask("reserve", 2, [writing("c")]);
  const accesses = [writing("a"), writing("a"), reading("b"), writing("c"), writing("d")];
  assertEquals([queue.check(accesses).keys, queue.check(accesses, 1).keys], [["a", "c"], ["c"]]);
  assertEquals([queue.mayBlock, queue.check([reading("b")])], [true, undefined]);
});

Deno.test("waiters are served in order, and a turn holds back only reservations", () => {
  const { clock, queue, ask, write, told } = createQueue();
  ask("reserve", 1);
  write("first");
  ask("turn", 2);
  ask("turn", 3);
  ask("reserve", 4);
  write("second");
  assertEquals([told(), queue.size], [["1 held"], 6]);
  ask("release", 1);
  assertEquals(told(), ["first", "2 held", "3 held", "second", "1 not held"]);
  ask("release", 3);
  assertEquals(told(), ["3 not held"]);
  ask("release", 2);
  assertEquals(told(), ["4 held", "2 not held"]);
  ask("release", 4);
  assertEquals([queue.size, queue.mayBlock, clock.pendingMs], [0, false, []]);
});

Deno.test("only the owner renews or releases a reservation, and only while it exists", () => {
  const { queue, ask, told } = createQueue();
  ask("reserve", 1);
  for (const action of ["renew", "release", "reserve"]) ask(action, 1, [], { owner: "other" });
  ask("renew", 1);
  assertEquals(told(), ["1 held", "1 not held", "1 not held", "1 not held", "1 held"]);
  ask("release", 1);
  ask("renew", 1);
  assertEquals([told(), queue.size], [["1 not held", "1 not held"], 0]);
});

Deno.test("a repeated acquisition replaces the one that still waits", () => {
  const { queue, ask, told } = createQueue();
  for (const id of [1, 2, 2]) ask("reserve", id);
  assertEquals([told(), queue.size], [["1 held", "2 busy"], 2]);
});

Deno.test("a lease ends without renewals, also while it waits, and at its maximum age", async () => {
  const { clock, queue, ask, told } = createQueue();
  ask("reserve", 1);
  ask("reserve", 2);
  await clock.advance(RESERVATION_LEASE_MS - 1);
  ask("renew", 1);
  await clock.advance(1);
  assertEquals(told(), ["1 held", "1 held", "2 busy"]);
  clock.nowMs = RESERVATION_MS_MAX - 1;
  ask("renew", 1);
  assertEquals(clock.pendingMs, [1]);
  await clock.advance(1);
  assertEquals(queue.size, 0);
});

Deno.test("a waiter is rejected shortly before its deadline, but a holder outlives its own", async () => {
  const { clock, queue, ask, write, told } = createQueue();
  ask("reserve", 1, [reading("r"), writing("k")], { deadlineMs: 50 });
  write("write", "k", { deadlineMs: 100 });
  ask("reserve", 2, [reading("k")], { deadlineMs: 900 });
  assertEquals(told(), ["1 held"]);
  await clock.advance(899);
  assertEquals([told(), queue.size], [["write late k", "2 late"], 1]);
});

Deno.test("a holder is told once earlier writers and then the log have drained", async () => {
  const { clock, state, queue, ask, told } = createQueue();
  Object.assign(state, { hasWriters: true, isApplied: false });
  ask("reserve", 1);
  await clock.advance(100);
  assertEquals([told(), queue.mayBlock], [[], true]);
  state.hasWriters = false;
  await clock.advance(100);
  assertEquals(told(), []);
  state.isApplied = true;
  await clock.advance(100);
  assertEquals(told(), ["1 held"]);
});

Deno.test("a reset rejects all waiters, and frees their memory and timers", async () => {
  const { clock, memory, state, queue, ask, write, told } = createQueue();
  state.hasWriters = true;
  ask("turn", 9, [writing("t")]);
  ask("reserve", 1);
  write("write");
  assert(!memory.admits("", RESERVATIONS_SIZE_BYTES_MAX));
  queue.reset(NOT_LEADER);
  await clock.step();
  assertEquals(told(), ["9 held", "1 not-leader", "write not-leader"]);
  assertEquals([queue.size, clock.pendingMs], [0, []]);
  const admitted = [0, 1].map((more) => memory.admits("", RESERVATIONS_SIZE_BYTES_MAX + more));
  assertEquals(admitted, [true, false]);
});

Deno.test("a token may use its share of the reservations' memory", () => {
  const { memory, ask, told } = createQueue();
  const shareBytes = RESERVATION_TOKEN_SHARE * RESERVATIONS_SIZE_BYTES_MAX;
  memory.add("a", shareBytes - 1);
  assertEquals([memory.admits("a", 1), memory.admits("a", 2)], [true, false]);
  ask("reserve", 1, undefined, { owner: "a" });
  ask("turn", 2, undefined, { owner: "a" });
  assertEquals(told(), ["1 overloaded", "2 held"]);
  memory.add("a", 1 - shareBytes);
  assert(memory.admits("a", shareBytes));
});

Deno.test("reservations are limited in number, for each token and in all", () => {
  const { ask, told } = createQueue();
  const share = RESERVATION_TOKEN_SHARE * RESERVATIONS_MAX;
  ask("turn", -1, [writing("turn")], { owner: "a" });
  ask("reserve", -2);
  repeat(share + 1, (i) => ask("reserve", i, undefined, { owner: "a" }));
  repeat(RESERVATIONS_MAX - share, (i) => ask("reserve", share + 1 + i));
  const rejected = [`${share} overloaded`, `${RESERVATIONS_MAX} overloaded`];
  assertEquals(told(), ["-1 held", "-2 held", ...rejected]);
});

Deno.test("the waiters behind one token are bounded, and leave room behind other tokens", () => {
  for (const [count, sizeBytes] of [[1, LOCK_QUEUE_SIZE_BYTES_MAX], [LOCK_QUEUE_WAITERS_MAX, 1]]) {
    const { ask, write, told } = createQueue();
    for (const [id, owner] of [[1, "a"], [2, "b"]]) ask("reserve", id, [writing(owner)], { owner });
    repeat(count, () => write("fits", "a", { sizeBytes }));
    write("excess", "a");
    write("elsewhere", "b");
    ask("reserve", 3, [writing("a")]);
    assertEquals(told(), ["1 held", "2 held", "excess busy"]);
  }
});
