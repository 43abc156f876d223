// Tests of the steps of a two-phase commit attempt: tickets, prepares, decisions and clean-up.

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { Retries, TxnAttempts } from "../../../src/node/txn/txn_attempts.ts";
import { decodeEnvelope } from "../../../src/store/mod.ts";
import { TXN_FORGET_BATCH_MAX } from "../../../src/base/limits.ts";
import { put } from "../../store/support.ts";
import {
  appliedAs,
  attemptId,
  CallLog,
  createStub,
  flush,
  LOST,
  NO_PRESSURE,
  OVERLOADED,
  peek,
  repeat,
  txn,
} from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const ATTEMPT = attemptId(1);
const YES = { kind: "yes" };
const COMMITTED = appliedAs({ kind: "txn", succeeded: true, revision: 7, results: [] });

function createAttempts(refusal = () => {}) {
  const clock = new VirtualClock();
  const calls = new CallLog();
  const write = createStub((partition, envelope) => {
    const { kind, commits, attempts } = decodeEnvelope(envelope).command;
    return [partition, kind, commits ?? attempts.length];
  });
  const prepare = createStub((partition) => partition);
  const acquire = createStub();
  const attempts = new TxnAttempts({
    cpuPressure: NO_PRESSURE,
    clock,
    random: { float: () => 0.5 },
    router: { write, prepare, read: () => Promise.resolve({ ok: true }) },
    reserver: { acquire, ...calls.spies("renewReservation", "releaseReservation") },
    refusal,
  });
  const tickAt = (nowMs) => (clock.nowMs = nowMs, attempts.tick());
  /** Sends one prepare for each list of operations, to partitions 1, 2 and so on. */
  const requestVotes = (parts, retries = new Retries(0)) => {
    const participants = parts.map((_, i) => i + 1);
    const prepares = parts.map((then) => ({
      timeMs: 0,
      command: { kind: "prepare", attempt: ATTEMPT, participants, txn: txn(then) },
    }));
    return attempts.requestVotes(participants, prepares, 1000, retries);
  };
  return { clock, calls, write, prepare, acquire, attempts, tickAt, requestVotes };
}

Deno.test("a part that is refused locally or cannot be encoded is not sent", async () => {
  const refusal = (partition) => partition === 1 ? OVERLOADED : undefined;
  const { requestVotes, prepare } = createAttempts(refusal);
  const votes = requestVotes([[put("a")], [put("b", "v", { contentType: "t".repeat(256) })]]);
  const [first, second] = await peek(Promise.all(votes));
  assertEquals(first, { kind: "refused", response: OVERLOADED });
  assertEquals([second.kind, second.response.code, prepare.open()], ["refused", "conflict", []]);
  assertThrows(() => requestVotes([[{ kind: "get" }]]), TypeError);
});

Deno.test("the first no vote aborts the parts that hold locks, once", async () => {
  const { attempts, write } = createAttempts();
  const no = Promise.withResolvers();
  const votes = [Promise.resolve(YES), no.promise];
  const abort = attempts.abortOn(({ kind }) => kind === "busy", ATTEMPT, [1, 2], votes);
  await flush();
  assertEquals(write.open(), []);
  no.resolve({ kind: "busy" });
  await flush();
  assertEquals(write.open(), [[1, "settle", false]]);
  const aborted = abort();
  assertEquals(await peek(aborted), "pending");
  await write.answer(LOST);
  assertEquals([await peek(aborted), write.open()], [undefined, []]);
});

Deno.test("a decision is sent again only while there is time left", async () => {
  for (const [nowMs, open] of [[999, [[1, "settle", true]]], [1000, []]]) {
    const { clock, attempts, write } = createAttempts();
    attempts.commit(ATTEMPT, [1], 0, 1000);
    clock.nowMs = nowMs;
    await write.answer(LOST);
    assertEquals(write.open(), open);
  }
});

Deno.test("a commit without all its results says why they are unknown", async () => {
  const rows = [
    [LOST, "not all partitions applied it in time", 0],
    [appliedAs({ kind: "prepared" }), "abandoned during its commit", 0],
    [appliedAs({ kind: "settled" }), "its results were lost", 2],
  ];
  for (const [response, detail, forgottenCount] of rows) {
    const { attempts, write, tickAt } = createAttempts();
    const outcome = attempts.commit(ATTEMPT, [1, 2], 0, 0);
    await write.answer(COMMITTED, response);
    assertStringIncludes((await peek(outcome)).detail, detail);
    tickAt(60_000);
    assertEquals(write.open().length, forgottenCount);
  }
});

Deno.test("a commit outlasts its deadline only after a pause of the process", async () => {
  for (const isPaused of [false, true]) {
    const { clock, attempts, write } = createAttempts();
    if (isPaused) attempts.tick();
    const outcome = attempts.commit(ATTEMPT, [1], 0, 1000);
    await clock.step();
    await write.answer(COMMITTED);
    if (isPaused) assertEquals(await peek(outcome), [COMMITTED]);
    else assertStringIncludes((await peek(outcome)).detail, "not all partitions applied it");
    assertEquals(clock.pendingMs, []);
  }
});

Deno.test("a full batch of commits is forgotten at once", async () => {
  const { attempts, write } = createAttempts();
  repeat(TXN_FORGET_BATCH_MAX, () => attempts.commit(ATTEMPT, [1], 0, 1000));
  await write.answer(...repeat(TXN_FORGET_BATCH_MAX, () => COMMITTED));
  assertEquals(write.open(), [[1, "forget", TXN_FORGET_BATCH_MAX]]);
});

Deno.test("a vote is awaited for longer while a voter gets patience", () => {
  const patient = new TxnAttempts({ cpuPressure: { timeoutFactor: () => 3 } });
  assertEquals(patient.voteWaitMs > createAttempts().attempts.voteWaitMs, true);
});
