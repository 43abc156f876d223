// Tests the execution, validation, commit and retry of one batch.

import { assertEquals } from "@std/assert";
import {
  REDIS_CONFLICTS_MAX,
  REDIS_READ_ROUNDS_MAX,
  REDIS_TRY_MS_MAX,
  TXN_COMPARES_MAX,
} from "../../../src/base/limits.ts";
import { busy } from "../../../src/node/api/errors.ts";
import {
  BatchCommitter,
  COMMIT_DIVERGED,
  TOO_MANY_CONFLICTS,
} from "../../../src/redis/scheduling/batch_commit.ts";
import { ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import type { RecordView } from "../../../src/store/types.ts";
import { failureOf } from "../../http/fake_node.ts";
import { largeTest } from "../../support/scale.ts";
import { runTurns } from "../../support/virtual_clock.ts";
import { hasRevision, largeRecord, numbered, put, record, spy } from "../doubles.ts";
import {
  CONFLICT,
  countingSet,
  demanding,
  failing,
  FakeKeyspace,
  reading,
  reporting,
  toCommand,
  writing,
} from "../keyspace/fake_keyspace.ts";

const TIMEOUT = failureOf("timeout");
const REJECTED = new ErrorReply("ERR rejected");

function createCommitter(keyspace: FakeKeyspace, hookOverrides = {}, options = {}) {
  const hooks = {
    mayWait: true,
    mayClose: false,
    isClosed: () => false,
    onAttempt: spy(),
    onExecuted: spy(),
    onConflict: spy(false),
    findContended: () => [],
    canForward: () => false,
    ...hookOverrides,
  };
  const committer = new BatchCommitter(7, keyspace.createOptions(options), hooks);
  /** Returns the replies, or why the batch has stopped. */
  const commit = async (...group) => {
    const outcome = await committer.commit(group);
    return outcome.replies ?? outcome;
  };
  const listConflicts = () =>
    hooks.onConflict.calls.map(([, count, changed]) => [count, ...changed].join(" "));
  return { committer, hooks, commit, listConflicts };
}

function createRemote(...records: RecordView[]): FakeKeyspace {
  return Object.assign(new FakeKeyspace(...records), { isLeader: false, hasReplica: false });
}

/** Returns a response that changes "k" and reports a conflict. */
function changing({ records }: FakeKeyspace) {
  return () => (records.set("k", record("k", { revision: records.get("k").revision + 1 })),
    CONFLICT);
}

Deno.test("a batch commits its writes on the condition of its reads, and then runs its side effects", async () => {
  const [keyspace, onDone] = [new FakeKeyspace(record("a")), spy()];
  const { commit, hooks } = createCommitter(keyspace, { mayWait: false });
  assertEquals(await commit(reading("a"), reporting(writing("b"), onDone)), ["abc", "OK"]);
  const compares = [hasRevision("a", 1), hasRevision("b", 0)];
  assertEquals(keyspace.commits, [{
    partition: 7,
    operations: [put({ key: "b" })],
    compares,
    failFastOnLeader: false,
    turnWaitMs: undefined,
    failFastOnLock: true,
    reservation: undefined,
    isMerged: true,
  }]);
  assertEquals(
    [onDone.calls, hooks.onExecuted.calls, hooks.onAttempt.calls.length],
    [[[9]], [[2]], 1],
  );
  assertEquals(keyspace.load.countRead.calls, [["a", record("a")]]);
});

Deno.test("a read is validated, and after a change it runs again on a confirmed state", async () => {
  for (const [unchanged, log] of [[true, ["validate k"]], [false, ["validate k", "confirm 7"]]]) {
    const [keyspace, onDone] = [
      new FakeKeyspace(record("k")).script("validate", { ok: true, unchanged }),
      spy(),
    ];
    assertEquals(await createCommitter(keyspace).commit(reporting(reading(), onDone)), ["abc"]);
    assertEquals(
      [keyspace.log, onDone.calls, keyspace.load.countRead.calls.length],
      [log, [[0]], 1],
    );
  }
});

Deno.test("a confirmed state serves all later rounds of its batch", async () => {
  const keyspace = new FakeKeyspace(record("k"));
  keyspace.script("validate", () => (keyspace.cold.set("k", 1), { ok: true, unchanged: false }));
  assertEquals(await createCommitter(keyspace).commit(reading()), ["abc"]);
  assertEquals(keyspace.log, ["validate k", "confirm 7", "load k"]);
});

Deno.test("a follower executes only on a state that has its last commit", async () => {
  const keyspace = Object.assign(new FakeKeyspace(), { isLeader: false });
  keyspace.script("commit", { ...CONFLICT, succeeded: true, appliedIndex: 12 });
  const { commit } = createCommitter(keyspace);
  await commit(writing());
  await commit(writing());
  assertEquals(keyspace.log, ["confirm 7", "commit k", "await 12", "read k", "commit k"]);
});

Deno.test("a failure stops the batch, and names the writers only if they may have been sent", async () => {
  const diverged = { ...CONFLICT, succeeded: true, results: [{ kind: "failed" }] };
  for (
    const [state, name, response, command, expected] of [
      [{ isLeader: false }, "confirm", TIMEOUT, writing(), {}],
      [{ hasReplica: false }, "read", TIMEOUT, writing(), {}],
      [{ cold: new Map([["k", 1]]) }, "load", TIMEOUT, writing(), { isOfValue: true }],
      [{}, "validate", TIMEOUT, reading(), {}],
      [{}, "commit", TIMEOUT, writing(), { writers: [false, true] }],
      [{}, "commit", diverged, writing(), { failure: COMMIT_DIVERGED }],
    ]
  ) {
    const keyspace = Object.assign(new FakeKeyspace(), state).script(name, response);
    assertEquals(await createCommitter(keyspace).commit(reading("a"), command), {
      kind: "failed",
      count: 2,
      failure: TIMEOUT,
      ...expected,
    }, name);
    assertEquals(keyspace.load.countRead.calls, []);
  }
});

Deno.test("a command that needs another path is rerouted without validation", async () => {
  const keyspace = new FakeKeyspace();
  const { kind, reason } = await createCommitter(keyspace).commit(failing("long"));
  assertEquals([kind, reason, keyspace.log], ["rerouted", "long", []]);
});

Deno.test("an error is validated only if it is the final reply of a single command", async () => {
  for (
    const [group, reply, log] of [
      [[failing(REJECTED)], REJECTED, ["validate k"]],
      [[reading(), failing(REJECTED)], REJECTED, []],
    ]
  ) {
    const keyspace = new FakeKeyspace();
    assertEquals(
      [await createCommitter(keyspace).commit(...group), keyspace.log],
      [{
        kind: "rejected",
        count: group.length,
        reply,
        blamesLast: true,
      }, log],
    );
  }
});

Deno.test("a locked key stops a batch that may not wait, and is otherwise polled with growing pauses", async () => {
  const keyspace = new FakeKeyspace();
  keyspace.locked.add("k");
  assertEquals(await createCommitter(keyspace, { mayWait: false }).commit(reading()), {
    kind: "failed",
    count: 1,
    failure: busy(["k"]),
  });
  assertEquals(await createCommitter(keyspace).commit(reading()), {
    kind: "rejected",
    count: 1,
    reply: TOO_MANY_CONFLICTS,
  });
  const pauses = Array.from({ length: REDIS_CONFLICTS_MAX }, (_, i) => `pause ${Math.min(i, 20)}`);
  assertEquals(keyspace.log.filter((line) => line.startsWith("pause")), pauses);
  const changed = new FakeKeyspace().script("validate", { ok: true, unchanged: false });
  assertEquals(await createCommitter(changed, { mayWait: false }).commit(reading()), [null]);
});

Deno.test("a read of an expired key goes through the log unless it is stale, and never reserves", async () => {
  for (const [isStale, log] of [[true, ["validate k"]], [false, Array(4).fill("commit")]]) {
    const keyspace = Object.assign(new FakeKeyspace(record("k", { expiresAtMs: 100 })), {
      isStale,
    });
    keyspace.script("commit", CONFLICT, CONFLICT, CONFLICT);
    const { committer, commit } = createCommitter(keyspace);
    committer.startReserving();
    assertEquals(
      [await commit(reading()), keyspace.log, keyspace.load.countRead.calls.length],
      [[null], log, 1],
    );
  }
});

largeTest("a read whose comparisons exceed one log entry becomes a long request", async () => {
  const keys = numbered(TXN_COMPARES_MAX);
  const readAll = toCommand("", (txn) => (keys.forEach((key) => txn.get(key)), 1));
  const commit = (next) =>
    createCommitter(new FakeKeyspace()).commit(
      demanding({ keys: [], execute: (txn) => [readAll.execute(txn), next.execute(txn)] }),
    );
  assertEquals(
    [await commit(reading("k0")), await commit(reading())],
    [[[1, null]], {
      kind: "rerouted",
      count: 1,
      reason: "long",
    }],
  );
  assertEquals(await commit(writing()), [[1, "OK"]]);
});

Deno.test("a conflict is retried on a state that includes the failed commit", async () => {
  const keyspace = new FakeKeyspace().script("commit", { ...CONFLICT, appliedIndex: 11 });
  assertEquals(await createCommitter(keyspace).commit(writing()), ["OK"]);
  assertEquals(keyspace.log, ["commit k", "await 11", "read k", "commit k"]);
});

Deno.test("a writer reserves its keys after repeated conflicts, and waits for the reserved state", async () => {
  const [keyspace, onDiscarded] = [new FakeKeyspace(record("k")), spy()];
  keyspace.script("commit", changing(keyspace), changing(keyspace));
  keyspace.script("reserve", { ok: true, id: 5, partitions: [7], appliedIndexes: [11] });
  const { committer, hooks, commit, listConflicts } = createCommitter(keyspace);
  assertEquals(await commit(writing("k", { onDiscarded })), ["OK"]);
  assertEquals(keyspace.log.splice(0), [
    "commit k",
    "commit k",
    "reserve k",
    "await 11",
    "read k",
    "commit k",
  ]);
  assertEquals(
    [listConflicts(), keyspace.commits.map(({ reservation }) => reservation?.id)],
    [["1", "2 k"], [undefined, undefined, 5]],
  );
  assertEquals(
    [committer.isReserving, onDiscarded.calls.length, hooks.onAttempt.calls.length],
    [true, 1, 4],
  );
  committer.release();
  await commit(writing("next"));
  assertEquals(
    [keyspace.log, committer.isReserving],
    [[
      "release",
      "reserve next",
      "commit next",
    ], true],
  );
});

Deno.test("a batch that reserves in advance reserves again at its first conflict, and can fail there", async () => {
  const keyspace = new FakeKeyspace().script("commit", CONFLICT).script(
    "reserve",
    undefined,
    TIMEOUT,
  );
  const { committer, commit } = createCommitter(keyspace);
  committer.startReserving();
  assertEquals(await commit(writing()), {
    kind: "failed",
    count: 1,
    failure: TIMEOUT,
    writers: [true],
  });
  assertEquals(keyspace.log, ["reserve k", "commit k", "release", "reserve k"]);
});

Deno.test("a reservation covers only the leading commands that have run and share a token", async () => {
  const keyspace = new FakeKeyspace();
  const [own, other] = ["own", "other"].map((owner) => ({ caller: keyspace.createCaller(owner) }));
  const slow = spy(
    (txn) => (keyspace.clock.nowMs += REDIS_TRY_MS_MAX, writing("a").execute(txn)),
    writing("a").execute,
  );
  for (
    const [group, keys] of [
      [[writing("a", own), writing("b", own), writing("c", other)], "a b"],
      [[writing("a", own), writing("b", own)], "a b"],
      [[{ keys: ["a"], execute: slow, ...own }, writing("b", own)], "a"],
    ]
  ) {
    const { committer, commit } = createCommitter(keyspace);
    committer.startReserving();
    await commit(...group);
    assertEquals(keyspace.log.splice(0), [`reserve ${keys}`, `commit ${keys}`]);
  }
});

Deno.test("a batch that may not wait stops at keys that keep changing or whose lane takes turns", async () => {
  const stopped = {
    kind: "failed",
    count: 1,
    writers: [true],
    failure: { ...busy(["k"]), isReserved: true },
  };
  const keyspace = new FakeKeyspace(record("k"));
  assertEquals(
    [
      await createCommitter(keyspace, { findContended: () => ["k"] }).commit(writing()),
      keyspace.log,
    ],
    [stopped, []],
  );
  keyspace.script("commit", changing(keyspace), changing(keyspace));
  assertEquals(await createCommitter(keyspace, { mayWait: false }).commit(writing()), stopped);
});

Deno.test("a batch gives up after a bounded number of conflicts", async () => {
  const keyspace = new FakeKeyspace().script(
    "commit",
    ...Array(REDIS_CONFLICTS_MAX).fill(CONFLICT),
  );
  assertEquals(await createCommitter(keyspace).commit(writing()), {
    kind: "rejected",
    count: 1,
    reply: TOO_MANY_CONFLICTS,
  });
});

Deno.test("a batch is abandoned when its queue closes or gives up its commands", async () => {
  for (
    const [overrides, log, attemptCount] of [
      [{ isClosed: spy(true, false) }, [], 0],
      [{ isClosed: spy(false, true) }, [], 1],
      [{ onConflict: () => true }, ["commit k"], 1],
    ]
  ) {
    const keyspace = new FakeKeyspace().script("commit", CONFLICT);
    const { commit, hooks } = createCommitter(keyspace, overrides);
    assertEquals(
      [await commit(writing()), keyspace.log, hooks.onAttempt.calls.length],
      [{ kind: "abandoned" }, log, attemptCount],
    );
  }
});

Deno.test("after a conflict, an unmet demand ends the batch", async () => {
  for (
    const [isMet, expected] of [
      [true, ["OK"]],
      [false, {
        kind: "rerouted",
        count: 1,
        reason: "unmet-demand",
      }],
      [TIMEOUT, { kind: "failed", count: 1, failure: TIMEOUT }],
    ]
  ) {
    const keyspace = new FakeKeyspace().script("commit", CONFLICT).script("check", isMet);
    assertEquals(
      [await createCommitter(keyspace).commit(demanding(writing())), keyspace.log[1]],
      [expected, "check false"],
    );
  }
});

Deno.test("a batch whose keys keep expiring before its commit becomes a long request", async () => {
  const long = { kind: "rerouted", count: 1, reason: "long" };
  for (
    const [timeMs, count, expected] of [
      [110, 2, ["OK"]],
      [110, 3, long],
      [109, 3, ["OK"]],
      [0, 3, long],
    ]
  ) {
    const keyspace = new FakeKeyspace(record("k", { expiresAtMs: 110 }));
    keyspace.script("commit", ...Array(count).fill({ ...CONFLICT, timeMs }));
    assertEquals(await createCommitter(keyspace).commit(writing()), expected);
  }
});

Deno.test("undeclared keys are read in further rounds, and only a certain foreign key moves a command", async () => {
  const elsewhere = { kind: "rerouted", count: 1, reason: "cross-partition" };
  for (
    const [body, expected, log] of [
      [(txn) => txn.get("a").value, ["abc"], ["read k", "read k a"]],
      [(txn) => (txn.get("a") ?? txn.get("far")).value, ["abc"], ["read k", "read k a"]],
      [(txn) => txn.get("far").value, elsewhere, ["read k"]],
    ]
  ) {
    const keyspace = createRemote(record("a"));
    assertEquals(
      [await createCommitter(keyspace).commit(toCommand("k", body)), keyspace.log],
      [expected, log],
    );
  }
});

Deno.test("a command moves elsewhere if it meets a foreign key after a cold value", async () => {
  const keyspace = new FakeKeyspace(record("k"));
  keyspace.cold.set("k", 1);
  const outcome = await createCommitter(keyspace).commit(
    toCommand("k", (txn) => txn.get("k") && txn.get("far")),
  );
  assertEquals(outcome.reason, "cross-partition");
});

Deno.test("a batch does not grow between its rounds", async () => {
  const keyspace = createRemote();
  const wait = spy(() => keyspace.clock.nowMs += REDIS_TRY_MS_MAX, 0);
  const slow = toCommand("k", (txn) => (wait(), txn.get("a") ?? null));
  assertEquals(await createCommitter(keyspace).commit(slow, reading("b")), [null]);
});

Deno.test("a command whose key names keep changing soon becomes a long request, or leaves its queue", async () => {
  const long = { kind: "rerouted", count: 1, reason: "long" };
  const readAll = (txn, round) => numbered(round + 1).forEach((key) => txn.get(key));
  const readLast = (txn, round) => txn.get(`k${round}`);
  for (
    const [readMore, changes, leaves, expected, roundCount, conflicts] of [
      [readLast, true, false, long, 3, ["1 k", "2 k"]],
      [readLast, true, true, { kind: "abandoned" }, 2, ["1 k"]],
      [readLast, false, true, long, REDIS_READ_ROUNDS_MAX, []],
      [readAll, true, true, long, REDIS_READ_ROUNDS_MAX, []],
    ]
  ) {
    const keyspace = createRemote(record("k"));
    const { commit, listConflicts } = createCommitter(keyspace, { onConflict: spy(leaves) });
    const outcome = await commit(toCommand("k", (txn) => {
      txn.get("k");
      readMore(txn, keyspace.log.length);
      if (changes) changing(keyspace)();
      return null;
    }));
    assertEquals(
      [outcome, keyspace.log.length, listConflicts()],
      [expected, roundCount, conflicts],
    );
  }
});

Deno.test("a command on a remote collection is isolated and forwarded, or else becomes long", async () => {
  const commit = (canForward, ...group) =>
    createCommitter(createRemote(largeRecord("k")), {
      canForward: () => canForward,
    })
      .commit(...group, countingSet());
  assertEquals(await commit(true), { kind: "rerouted", count: 1, reason: "remote", key: "k" });
  assertEquals(await commit(true, reading("a")), {
    kind: "rerouted",
    count: 2,
    reason: "remote",
    blamesLast: true,
  });
  assertEquals(await commit(false), { kind: "rerouted", count: 1, reason: "long" });
});

Deno.test("a collection that the local replica has moved past counts as a conflict", async () => {
  const keyspace = Object.assign(createRemote(largeRecord("k")), { hasApplied: () => true });
  assertEquals(await createCommitter(keyspace).commit(countingSet()), {
    kind: "rejected",
    count: 1,
    reply: TOO_MANY_CONFLICTS,
  });
  assertEquals(keyspace.log, Array(REDIS_CONFLICTS_MAX).fill("read k"));
});

Deno.test("a pause of scripts delays a batch, which then reads a local replica as it is", async () => {
  for (const [hasReplica, reply] of [[true, "new"], [false, "abc"]]) {
    const keyspace = Object.assign(new FakeKeyspace(record("k")), { hasReplica });
    const pause = Promise.withResolvers();
    const pacer = { isPaused: true, whenReady: (run) => pause.promise.then(run) };
    const { commit, hooks } = createCommitter(keyspace, {}, { pacer });
    const outcome = commit(reading());
    await runTurns();
    assertEquals(hooks.onExecuted.calls, []);
    keyspace.records.set("k", record("k", { value: "new" }));
    pacer.isPaused = false;
    pause.resolve();
    assertEquals(await outcome, [reply]);
  }
});
