// Tests of how a participant of two-phase commit proposes its prepares.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { EDIT_CHANGES_AT_ONCE_MAX } from "../../../src/base/limits.ts";
import { busy } from "../../../src/node/api/errors.ts";
import { TxnParticipant } from "../../../src/node/serving/txn_participant.ts";
import { TxnLockGate } from "../../../src/node/serving/txn_lock_gate.ts";
import { TxnLockQueue } from "../../../src/node/serving/txn_lock_queue.ts";
import { encodeEnvelope } from "../../../src/store/mod.ts";
import { NO_USAGE } from "../../../src/node/txn/txn_parts.ts";
import { Scheduler } from "../../sim/world/clock.ts";
import { Driver, put } from "../../store/support.ts";
import { attemptId, createStub, get, OVERLOADED, peek, txn } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("a large prepare is indexed over several turns, and holds its keys while in flight", async () => {
  const scheduler = new Scheduler();
  const { store } = new Driver(NEWEST_LEVEL);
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
  const { store } = new Driver(NEWEST_LEVEL);
  const replica = { appliedIndex: 0, appliedTerm: 1, term: 1, core: { lastIndex: 1 } };
  const [gate, queue] = [new TxnLockGate(replica, store), new TxnLockQueue(clock, store)];
  const state = { refusal: undefined, barrier: { isActive: false } };
  const proposal = createStub(() => "prepare");
  const participant = new TxnParticipant({
    clock,
    gate,
    queue,
    barrier: state.barrier,
    checkEntry: () => state.refusal,
    propose: (_, __, done) => proposal().then(done),
    toResponse: (applied) => applied,
  });
  const vote = (envelope) => new Promise((done) => participant.prepare(envelope, 5000, done));
  return { clock, gate, queue, state, proposal, participant, vote };
}

function encodePrepare(body, { ticket } = { ticket: 1 }) {
  const head = { kind: "prepare", attempt: attemptId(1), participants: [1, 2], ticket };
  const allowance = ticket && NO_USAGE;
  return encodeEnvelope({ timeMs: 0, command: { ...head, allowance, txn: body } });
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

Deno.test("a prepare is rejected while the write barrier is up", async () => {
  const { state, proposal, vote } = createParticipant();
  state.barrier.isActive = true;
  assertEquals([(await peek(vote(encodePrepare(WRITE_X)))).code, proposal.open()], ["busy", []]);
});

Deno.test("a prepare without a ticket is told to retry, and is not logged", async () => {
  const { proposal, vote } = createParticipant();
  assertEquals([await peek(vote(encodePrepare(WRITE_X, {}))), proposal.open()], [busy([]), []]);
});
