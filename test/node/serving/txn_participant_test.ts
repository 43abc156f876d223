// Tests of wait-die on a 2PC participant: in a lock conflict, an older transaction waits and a
// younger one is rejected.

import { assertEquals } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { EDIT_CHANGES_AT_ONCE_MAX } from "../../../src/base/limits.ts";
import { busy } from "../../../src/node/api/errors.ts";
import { TxnParticipant } from "../../../src/node/serving/txn_participant.ts";
import { TxnLockGate } from "../../../src/node/serving/txn_lock_gate.ts";
import { PREPARE_WAIT_MS_MAX, TxnLockQueue } from "../../../src/node/serving/txn_lock_queue.ts";
import { encodeEnvelope, stampEnvelope } from "../../../src/store/mod.ts";
import { NO_USAGE } from "../../../src/node/txn/txn_parts.ts";
import { Scheduler } from "../../sim/world/clock.ts";
import { Driver, put } from "../../store/support.ts";
import { attemptId, createStub, get, OVERLOADED, peek, repeat, txn } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function rig() {
  const scheduler = new Scheduler();
  const driver = new Driver(Level.Transactions);
  const barrier = { isActive: false };
  const replica = { appliedIndex: 0, appliedTerm: 1, term: 1, core: { lastIndex: 0 } };
  const clock = {
    monotonicMs: () => scheduler.nowMs,
    setTimer: (delayMs, callback) => scheduler.schedule(delayMs, callback),
  };
  const participant = new TxnParticipant({
    clock,
    queue: new TxnLockQueue(clock, driver.store),
    store: driver.store,
    gate: new TxnLockGate(replica, driver.store),
    barrier,
    checkEntry: () => undefined,
    propose: (envelope, _, done) => {
      stampEnvelope(envelope, scheduler.nowMs);
      const result = driver.store.apply(++driver.index, envelope, driver.term);
      done({ kind: "applied", index: 1, result });
    },
    toResponse: (applied) =>
      applied.result.kind === "busy"
        ? busy(applied.result.keys)
        : { ok: true, partition: 1, applied },
  });
  const reported = [];
  const attemptOf = (name) => ({ node: name, boot: 1, number: 1 });
  const vote = (name, ageMs, ...keys) => {
    const limits = { workSizeBytesMax: 1e6, answerSizeBytesMax: 1e6, keptSizeBytesMax: 1e6 };
    const txn = { kind: "txn", compares: [], then: keys.map((key) => put(key, name)), else: [] };
    const command = {
      kind: "prepare",
      attempt: attemptOf(name),
      participants: [1, 2],
      txn: { ...txn, limits },
    };
    participant.prepare(
      encodeEnvelope({ timeMs: ageMs, command }),
      scheduler.nowMs + 5000,
      (response) => {
        const what = response.ok
          ? response.applied.result.kind
          : `${response.code} ${response.keys}`;
        reported.push(`${name}: ${what}`);
      },
    );
  };
  const settle = (name) =>
    driver.apply({ kind: "settle", attempt: attemptOf(name), commits: true }, scheduler.nowMs);
  /** Votes on a prepare as a coordinator of an earlier release encodes it. */
  const voteOnAbsence = (name, key, then) => {
    const compares = [{ target: "absentSince", key, revision: 0 }];
    const txn = { kind: "txn", compares, then, else: [] };
    const command = { kind: "prepare", attempt: attemptOf(name), participants: [1, 2], txn };
    const envelope = encodeEnvelope({ timeMs: 0, command });
    envelope[0] = Level.Absences;
    let reported;
    participant.prepare(envelope, scheduler.nowMs, (response) => {
      reported = response.ok ? response.applied.result : response.code;
    });
    return reported;
  };
  return { scheduler, barrier, driver, vote, voteOnAbsence, settle, told: reported };
}

Deno.test("an older transaction waits until the younger lock holder is resolved", async () => {
  const { scheduler, vote, settle, told } = rig();
  vote("young", 10, "x");
  vote("old", 200, "x", "y");
  await scheduler.runFor(100);
  assertEquals(told, ["young: prepared"]);
  settle("young");
  await scheduler.runFor(2);
  assertEquals(told, ["young: prepared", "old: prepared"]);
});

Deno.test("a younger transaction is rejected immediately, even if the older one is only waiting", async () => {
  const { scheduler, vote, settle, told } = rig();
  vote("first", 10, "x");
  vote("old", 200, "x", "y");
  vote("young", 100, "x");
  vote("other", 100, "z");
  settle("first");
  // The key is unlocked, but reserved by the waiting transaction.
  vote("again", 110, "x");
  assertEquals(told, ["first: prepared", "young: busy x", "other: prepared", "again: busy x"]);
  await scheduler.runFor(2);
  assertEquals(told.at(-1), "old: prepared");
  settle("old");
  vote("late", 0, "x");
  assertEquals(told.at(-1), "late: prepared");
});

Deno.test("a waiter gives up before recovery would start, and then releases its reservation", async () => {
  const { scheduler, vote, settle, told } = rig();
  vote("young", 10, "x");
  vote("old", 200, "x");
  await scheduler.runFor(700);
  assertEquals(told, ["young: prepared", "old: busy x"]);
  settle("young");
  vote("next", 0, "x");
  assertEquals(told.at(-1), "next: prepared");
});

Deno.test("a prepare is rejected while the write barrier is up", () => {
  const { barrier, vote, told } = rig();
  barrier.isActive = true;
  vote("old", 1000, "x");
  assertEquals(told, ["old: busy "]);
});

Deno.test("a leader makes the prepare of an earlier release independent of the watch history", () => {
  const { driver, voteOnAbsence, settle } = rig();
  assertEquals(voteOnAbsence("first", "watched", [put("x", "new")]), { kind: "prepared" });
  driver.put("other");
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 1000 });
  assertEquals(voteOnAbsence("retry", "watched", []), "busy");
  settle("first");
  assertEquals(driver.store.get("x")?.value, "new");
  assertEquals(voteOnAbsence("later", "watched", []).succeeded, false);
});

Deno.test("a large prepare is indexed over several turns, and holds its keys while in flight", async () => {
  const scheduler = new Scheduler();
  const { store } = new Driver(Level.Reservations);
  const replica = { appliedIndex: 0, appliedTerm: 1, term: 1, core: { lastIndex: 0 } };
  const clock = {
    monotonicMs: () => scheduler.nowMs,
    setTimer: (delayMs, callback) => scheduler.schedule(delayMs, callback),
  };
  const gate = new TxnLockGate(replica, store);
  const proposed = [];
  const participant = new TxnParticipant({
    clock,
    queue: new TxnLockQueue(clock, store),
    store,
    gate,
    barrier: { isActive: false },
    checkEntry: () => undefined,
    propose: (_, __, done) => proposed.push(done),
  });
  const prepare = (ticket, keys) => {
    const limits = { workSizeBytesMax: 1e7, answerSizeBytesMax: 1e6, keptSizeBytesMax: 1e6 };
    const then = keys.map((key) => put(key, "v"));
    const txn = { kind: "txn", compares: [], then, else: [], limits };
    const attempt = { node: "n", boot: 1, number: ticket };
    const allowance = { workSizeBytes: 1e7, answerSizeBytes: 1e6 };
    const command = { kind: "prepare", attempt, participants: [1, 2], ticket, allowance, txn };
    participant.prepare(encodeEnvelope({ timeMs: 0, command }), 5000, () => {});
  };
  const lockedKeys = (key) => gate.checkLocks([{ kind: "delete", key }])?.keys;
  prepare(1, Array.from({ length: EDIT_CHANGES_AT_ONCE_MAX / 2 + 1 }, (_, i) => `k${i}`));
  assertEquals(proposed.length, 0);
  await scheduler.runUntil("the prepare is proposed", 100, () => proposed.length === 1);
  assertEquals([gate.mayConflict, lockedKeys("k7"), lockedKeys("x")], [true, ["k7"], undefined]);
  prepare(2, ["k7"]);
  assertEquals(proposed.length, 1, "a later prepare of the same key waits");
  proposed[0]({ kind: "none", reason: "overloaded" });
  await scheduler.runUntil("the later prepare is proposed", 100, () => proposed.length === 2);
  assertEquals([lockedKeys("k7"), lockedKeys("k8")], [["k7"], undefined]);
});

/** Creates a participant with a real gate and queue, whose proposals stay open. */
function createParticipant() {
  const clock = new VirtualClock();
  const { store } = new Driver(Level.Reservations);
  const replica = { appliedIndex: 0, appliedTerm: 1, term: 1, core: { lastIndex: 1 } };
  const [gate, queue] = [new TxnLockGate(replica, store), new TxnLockQueue(clock, store)];
  const state = { refusal: undefined };
  const proposal = createStub(() => "prepare");
  const participant = new TxnParticipant({
    clock,
    store,
    gate,
    queue,
    barrier: { isActive: false },
    checkEntry: () => state.refusal,
    propose: (_, __, done) => proposal().then(done),
    toResponse: (applied) => applied,
  });
  const vote = (envelope) => new Promise((done) => participant.prepare(envelope, 5000, done));
  return { clock, gate, queue, state, proposal, participant, vote };
}

function encodePrepare(body, { ticket, ageMs = 0 } = {}) {
  const head = { kind: "prepare", attempt: attemptId(1), participants: [1, 2], ticket };
  const allowance = ticket && NO_USAGE;
  return encodeEnvelope({ timeMs: ageMs, command: { ...head, allowance, txn: body } });
}

const WRITE_X = txn([put("x")]);

Deno.test("a prepare above 512 KiB is decoded in a later turn", async () => {
  const sized = (length) => encodePrepare(txn([{ ...put("x"), value: new Uint8Array(length) }]));
  for (const excessBytes of [0, 1]) {
    const { clock, proposal, vote } = createParticipant();
    vote(sized(512 * 1024 - sized(0).length + excessBytes));
    assertEquals(proposal.open().length, 1 - excessBytes);
    await clock.advance();
    assertEquals(proposal.open().length, 1);
  }
});

Deno.test("a large prepare locks its last key and its ranges", async () => {
  const reads = new Array(EDIT_CHANGES_AT_ONCE_MAX / 2 - 1).fill(get("r"));
  const range = { target: "range", key: "a", end: "c" };
  const rows = [[[], [], 1, "x"], [[get("r")], [], 0, "x"], [[], [range], 0, "b"]];
  for (const [more, compares, atOnce, key] of rows) {
    const { clock, gate, proposal, vote } = createParticipant();
    vote(encodePrepare(txn([...reads, ...more, put("x")], compares), { ticket: 1 }));
    assertEquals(proposal.open().length, atOnce);
    await clock.advance();
    assertEquals(gate.checkLocks([put(key)]).keys, [key]);
  }
});

Deno.test("a failed proposal keeps its locks only if its outcome is unknown", async () => {
  const rows = [
    [{ kind: "unknown", reason: "" }, "timeout", true],
    [{ kind: "none", reason: "not-leader" }, "not-leader", false],
    [{ kind: "applied" }, "internal", false],
  ];
  for (const [outcome, code, isLocked] of rows) {
    const { gate, proposal, vote } = createParticipant();
    const response = vote(encodePrepare(WRITE_X, { ticket: 1 }));
    await proposal.answer(outcome);
    assertEquals([(await peek(response)).code, gate.mayConflict], [code, isLocked]);
  }
});

Deno.test("a prepare passes admission control on arrival, and again after a wait", async () => {
  const { state, proposal, vote } = createParticipant();
  const [, waiting] = [1, 2].map((ticket) => vote(encodePrepare(WRITE_X, { ticket })));
  state.refusal = OVERLOADED;
  assertEquals(await peek(vote(encodePrepare(WRITE_X, { ticket: 3 }))), OVERLOADED);
  await proposal.answer({ kind: "applied", result: { ok: true } });
  assertEquals([await peek(waiting), proposal.open()], [OVERLOADED, []]);
});

Deno.test("a prepare without a ticket gives way to a waiting write", async () => {
  const { queue, vote } = createParticipant();
  queue.waitForLocks(busy(["x"]), { accesses: [], sizeBytes: 0, deadlineMs: 100 });
  assertEquals(await peek(vote(encodePrepare(WRITE_X))), busy(["x"]));
});

Deno.test("a prepare that the store finds locked waits, unless the conflict has no keys", async () => {
  const rows = [[busy(["x"]), "pending"], [busy([]), busy([])], [{ ...OVERLOADED, keys: ["x"] }]];
  for (const [result, expected = result] of rows) {
    const { proposal, vote } = createParticipant();
    const response = vote(encodePrepare(WRITE_X));
    await proposal.answer({ kind: "applied", result });
    assertEquals(await peek(response), expected);
  }
});

Deno.test("transactions of equal age wait together, until the maximum wait", async () => {
  const { clock, gate, vote } = createParticipant();
  vote(encodePrepare(WRITE_X));
  gate.checkLocks = () => busy(["x"]);
  const waiting = repeat(2, () => vote(encodePrepare(WRITE_X)));
  for (const [nowMs, expected] of [[PREPARE_WAIT_MS_MAX - 1, "pending"], [PREPARE_WAIT_MS_MAX]]) {
    clock.nowMs = nowMs;
    await clock.advance();
    for (const response of waiting) assertEquals(await peek(response), expected ?? busy(["x"]));
  }
});

Deno.test("a waiter's key is free for a transaction of the same age, but not a younger one", async () => {
  for (const [ageMs, proposalCount] of [[10, 1], [9, 0]]) {
    const { proposal, vote } = createParticipant();
    vote(encodePrepare(WRITE_X, { ageMs: 10 }));
    await proposal.answer({ kind: "applied", result: busy(["x"]) });
    vote(encodePrepare(WRITE_X, { ageMs }));
    assertEquals(proposal.open().length, proposalCount);
  }
});
