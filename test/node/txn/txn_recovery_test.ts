// Tests of when recovery starts, what it decides from the participants' statuses, and its bounds.

import { assertEquals } from "@std/assert";
import { TxnRecovery } from "../../../src/node/txn/txn_recovery.ts";
import { decodeEnvelope } from "../../../src/store/mod.ts";
import { TXN_RECOVERIES_MAX } from "../../../src/base/limits.ts";
import { appliedAs, attemptId, createStub, LOST, NO_PRESSURE, repeat, txn } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** Creates the recovery of the leader of partition 1, in transactions with partitions 2 and 3. */
function createRecovery(cpuPressure = NO_PRESSURE) {
  const clock = new VirtualClock();
  const prepared = [];
  const committed = [];
  const write = createStub((partition, envelope) => {
    const { kind, commits, overridesFence } = decodeEnvelope(envelope).command;
    if (kind !== "settle") return `${kind} ${partition}`;
    return `${overridesFence ? "force" : commits ? "commit" : "abort"} ${partition}`;
  });
  const replica = { isLeader: true };
  const meters = { transactionsFinished: 0 };
  const all = () => {
    const transactions = {
      preparedCount: prepared.length,
      committedCount: committed.length,
      prepared: () => prepared,
      committed: () => committed,
    };
    const data = { store: { transactions }, estimatedTimeMs: clock.nowMs };
    return [{ kind: "meta", replica }, { kind: "data", partition: 1, replica, data }];
  };
  const isDisconnected = (nodeId) => nodeId === "gone";
  const deps = { clock, meters, cpuPressure, isDisconnected, hosting: { all }, router: { write } };
  const recovery = new TxnRecovery(deps);
  const participants = [1, 2, 3];
  const addPrepared = ({ node, itemCount = 1, ...rest } = {}) => {
    const attempt = attemptId(prepared.length, node);
    const command = { attempt, participants, txn: txn({ length: itemCount }) };
    prepared.push({ envelope: { timeMs: 0, command }, ...rest });
  };
  const addCommitted = () =>
    committed.push({ attempt: attemptId(committed.length, "c"), participants, timeMs: 0 });
  const tickAt = (nowMs) => (clock.nowMs = nowMs, recovery.tick(), write.open());
  const answer = (...kinds) =>
    write.answer(...kinds.map((kind) => kind ? appliedAs({ kind }) : LOST));
  return { write, replica, meters, prepared, addPrepared, addCommitted, tickAt, answer };
}

const OLD_MS = 3_600_000;
const toAll = (action) => [1, 2, 3].map((partition) => `${action} ${partition}`);

Deno.test("a young prepare is recovered only if its coordinator or a participant is lost", () => {
  const asked = [{}, { node: "gone" }, { lost: [3] }].map((prepare) => {
    const { addPrepared, tickAt } = createRecovery();
    addPrepared(prepare);
    return tickAt(0).length > 0;
  });
  assertEquals(asked, [false, true, true]);
});

Deno.test("a leader that is behind with applying its log puts off recoveries", () => {
  const { addPrepared, replica, tickAt } = createRecovery();
  addPrepared();
  replica.isBehindAsLeader = true;
  assertEquals(tickAt(5000), []);
  replica.isBehindAsLeader = false;
  assertEquals(tickAt(5200), [], "the decisions that it has held are not yet applied");
  replica.isBehindAsLeader = true;
  assertEquals(tickAt(OLD_MS), ["ask 2", "ask 3"]);
});

Deno.test("recovery decides from the statuses of the other participants", async () => {
  const rows = [
    [["prepared", "prepared"], undefined, toAll("commit")],
    [["committed", undefined], undefined, toAll("commit")],
    [["never", undefined], undefined, toAll("abort")],
    [["prepared", undefined], undefined, []],
    [["prepared", undefined], [3], toAll("abort")],
    [[undefined, "prepared"], [3], []],
  ];
  for (const [statuses, lost, decisions] of rows) {
    const { write, meters, addPrepared, tickAt, answer } = createRecovery();
    addPrepared({ lost });
    tickAt(OLD_MS);
    await answer(...statuses);
    assertEquals(write.open(), decisions);
    await answer(...decisions.map(() => "settled"));
    assertEquals([write.open(), meters.transactionsFinished], [[], decisions.length / 3]);
  }
});

Deno.test("recovery overrides a fence only if a participant has applied the commit", async () => {
  for (const [status, expected] of [["committed", ["force 2"]], ["prepared", []]]) {
    const { write, addPrepared, tickAt, answer } = createRecovery();
    addPrepared();
    tickAt(OLD_MS);
    await answer(status, status);
    await answer("txn", "prepared", "txn");
    assertEquals(write.open(), expected);
  }
});

Deno.test("an old commit is forgotten only once every participant has confirmed it", async () => {
  const { write, addCommitted, tickAt, answer } = createRecovery();
  addCommitted();
  assertEquals([tickAt(0), tickAt(OLD_MS)], [[], toAll("commit")]);
  await answer("settled", undefined, "settled");
  assertEquals(tickAt(2 * OLD_MS), toAll("commit"));
  await answer("settled", "settled", "settled");
  assertEquals(write.open(), toAll("forget"));
});

Deno.test("one pass starts a bounded number of recoveries, not counting those in progress", () => {
  for (const preparedCount of [0, TXN_RECOVERIES_MAX + 1]) {
    const { addPrepared, addCommitted, tickAt } = createRecovery();
    repeat(preparedCount, () => addPrepared({ veto: {} }));
    repeat(TXN_RECOVERIES_MAX + 2 - preparedCount, addCommitted);
    const counts = [OLD_MS, 2 * OLD_MS].map((nowMs) => tickAt(nowMs).length / 3);
    assertEquals(counts, [TXN_RECOVERIES_MAX, TXN_RECOVERIES_MAX + 2]);
  }
});

Deno.test("an overloaded coordinator gets more time before its prepare is recovered", () => {
  const asked = [1, 3].map((factor) => {
    const { addPrepared, tickAt } = createRecovery({ timeoutFactor: () => factor });
    addPrepared();
    return [tickAt(1500).length > 0, tickAt(OLD_MS).length > 0];
  });
  assertEquals(asked, [[true, true], [false, true]]);
});
