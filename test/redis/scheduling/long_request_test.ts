// Tests the attempts of a request that needs more than one time slice.

import { assert, assertEquals } from "@std/assert";
import {
  REDIS_CONFLICTS_MAX,
  REDIS_LONG_HELD_BYTES_MAX,
  REDIS_LONG_TOTAL_MS_MAX,
  TXN_COMPARES_MAX,
} from "../../../src/base/limits.ts";
import { MiB } from "../../../src/base/limits/units.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { COMMIT_DIVERGED, TOO_MANY_CONFLICTS } from "../../../src/redis/scheduling/batch_commit.ts";
import { CROSS_PARTITION_ID } from "../../../src/redis/keyspace/cross_partition.ts";
import { TOO_MUCH_HELD } from "../../../src/redis/scheduling/reads.ts";
import { runLongRequest } from "../../../src/redis/scheduling/long_request.ts";
import { LongScheduler } from "../../../src/redis/scheduling/long_scheduler.ts";
import { OutOfTime } from "../../../src/redis/speculation/slices.ts";
import { ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { buildLists } from "../../../src/store/mod.ts";
import type { RecordView } from "../../../src/store/types.ts";
import { largeTest } from "../../support/scale.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { failureOf } from "../../http/fake_node.ts";
import { editsOfSet, largeRecord, numbered, record, spy } from "../doubles.ts";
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
const CHANGED = { ok: true, unchanged: false };
const GONE = failureOf("history-gone");

/** Returns the reply of the request, or why it has stopped. */
async function run(keyspace: FakeKeyspace, command, options = {}, canForward = false) {
  const { replies, reply, failure, reason, key } = await runLongRequest(
    keyspace.createOptions(options),
    command,
    canForward,
  );
  return replies === undefined
    ? reply ?? failure ?? (key ? { sendTo: keyspace.homeOf(key) } : reason)
    : replies[0];
}

/** Reads two keys of a remote partition at different indexes, which needs a validation. */
function readingTwice(keyspace: FakeKeyspace) {
  return toCommand("k", (txn) => (txn.get("k"), keyspace.appliedIndex++, txn.get("a") ?? null));
}

function createRemote(...records: RecordView[]): FakeKeyspace {
  return Object.assign(new FakeKeyspace(...records), { hasReplica: false });
}

Deno.test("a long request commits or validates, runs its side effects, and frees its admission", async () => {
  for (
    const [command, reply, log, index] of [
      [writing(), "OK", ["read k", "commit k"], 9],
      [reading(), null, ["read k"], 0],
    ]
  ) {
    const [keyspace, onDone] = [createRemote(), spy()];
    const scheduler = new LongScheduler(keyspace.clock);
    assertEquals(await run(keyspace, reporting(command, onDone), { scheduler }), reply);
    assertEquals([keyspace.log, onDone.calls, scheduler.size], [log, [[index]], 0]);
  }
});

Deno.test("a long request does not start if its client has gone, the node stops or its token is revoked", async () => {
  const keyspace = new FakeKeyspace();
  const caller = { checkRevoked: () => failureOf("forbidden") };
  const results = [
    await run(keyspace, writing("k", { line: { isAbandoned: () => true } })),
    await run(keyspace, writing(), { isStopping: () => true }),
    await run(keyspace, writing("k", { caller })),
  ];
  assertEquals(
    [results.map(({ code }) => code), keyspace.log],
    [["overloaded", "stopping", "forbidden"], []],
  );
});

Deno.test("a long request may use its total time exactly, and is aborted at its next turn after that", async () => {
  for (const [excess, expected] of [[0, "OK"], [1, "overloaded"]]) {
    const keyspace = new FakeKeyspace();
    keyspace.script(
      "confirm",
      () => void (keyspace.clock.nowMs = REDIS_LONG_TOTAL_MS_MAX + excess),
    );
    const result = await run(keyspace, writing());
    assertEquals([result.code ?? result, keyspace.commits.length], [expected, 1 - excess]);
  }
});

Deno.test("a long request may hold its limit of memory exactly", async () => {
  for (const [excess, expected] of [[0, 1], [1, TOO_MUCH_HELD]]) {
    const value = { zstd: { length: REDIS_LONG_HELD_BYTES_MAX - 256 + excess } };
    assertEquals(
      await run(
        new FakeKeyspace(record("k", { value })),
        toCommand("k", (txn) => (txn.get("k"), 1)),
      ),
      expected,
    );
  }
});

largeTest("deferred effects count against the memory of a long request", async () => {
  const effect = spy();
  const command = toCommand("k", (txn) => {
    for (let i = 0; i < REDIS_LONG_HELD_BYTES_MAX / 100; i++) txn.afterCommit(effect);
    return 1;
  });
  assertEquals([await run(new FakeKeyspace(), command), effect.calls], [TOO_MUCH_HELD, []]);
});

Deno.test("a failure of any step ends a long request", async () => {
  const diverged = { ...CONFLICT, succeeded: true, results: [{ kind: "failed" }] };
  for (
    const [keyspace, command, expected] of [
      [new FakeKeyspace().script("confirm", TIMEOUT), reading(), TIMEOUT],
      [
        createRemote().script("read", undefined, TIMEOUT),
        { ...reading("a"), keys: ["k"] },
        TIMEOUT,
      ],
      [createRemote().script("validate", TIMEOUT), { ...reading(), keys: ["k", "far"] }, TIMEOUT],
      [createRemote().script("commit", TIMEOUT), writing(), TIMEOUT],
      [createRemote().script("commit", diverged), writing(), COMMIT_DIVERGED],
      [createRemote().script("commit", CONFLICT).script("reserve", TIMEOUT), writing(), TIMEOUT],
    ]
  ) assertEquals(await run(keyspace, command), expected);
});

Deno.test("keys of a second partition commit across partitions, except in cluster mode", async () => {
  for (const keys of [["k", "far"], ["k"]]) {
    const command = { ...writing("far"), keys };
    const keyspace = new FakeKeyspace();
    const confined = Object.assign(new FakeKeyspace(), { isConfined: true });
    assertEquals(
      [await run(confined, command), await run(keyspace, command)],
      ["cross-partition", "OK"],
    );
    await run(keyspace, writing());
    assertEquals(keyspace.commits.map(({ partition }) => partition), [CROSS_PARTITION_ID, 7]);
  }
});

Deno.test("a request without declared keys starts again at its first key, with that partition's time", async () => {
  const keyspace = new FakeKeyspace(record("k"));
  keyspace.cold.set("k", 1);
  const body = spy((txn) => [txn.get("k").value, txn.timeMs]);
  assertEquals([await run(keyspace, toCommand("", body)), body.calls.length], [["abc", 100], 2]);
});

Deno.test("the fetch of a declared cold key also loads the next declared keys", async () => {
  for (const [key, loads] of [["a", ["load a", "load b"]], ["other", ["load other"]]]) {
    const keyspace = new FakeKeyspace();
    keyspace.cold.set("a", 1).set("b", 1).set("other", 1);
    await run(keyspace, { ...reading(key), keys: ["a", "b"] });
    assertEquals(keyspace.log.slice(1, -1), loads);
  }
});

Deno.test("a writer reserves its keys after one conflict, and fetches all that it has read together", async () => {
  const keyspace = createRemote().script("commit", CONFLICT, CONFLICT);
  assertEquals(await run(keyspace, { ...writing("a"), keys: ["k"] }), "OK");
  const retry = ["reserve a", "read k a", "commit a", "release"];
  assertEquals(keyspace.log, ["read k", "read a", "commit a", ...retry, ...retry]);
  assertEquals(keyspace.commits.map(({ reservation }) => reservation?.id), [undefined, 1, 1]);
});

Deno.test("a long request gives up after a bounded number of conflicts", async () => {
  const keyspace = new FakeKeyspace(largeRecord("k"));
  assertEquals(
    [await run(keyspace, countingSet()), keyspace.log.length],
    [TOO_MANY_CONFLICTS, REDIS_CONFLICTS_MAX],
  );
});

Deno.test("a reader that fails validation runs again on a snapshot, or without one if there is none", async () => {
  for (
    const [name, responses, log] of [
      ["pin", [], ["pin 7", "read k a in s", "unpin"]],
      ["pin", [TIMEOUT], ["pin 7", "read k a"]],
      [
        "read",
        [undefined, undefined, GONE],
        ["pin 7", "read k a in s", "unpin", "pin 7", "read k a in s", "unpin"],
      ],
    ]
  ) {
    const keyspace = createRemote().script("validate", CHANGED).script(name, ...responses);
    assertEquals([await run(keyspace, readingTwice(keyspace)), keyspace.log.slice(3)], [null, log]);
  }
});

Deno.test("a snapshot also serves the keys that the failed attempt has discovered", async () => {
  const keyspace = new FakeKeyspace();
  const command = toCommand(
    "k",
    (txn) => (txn.get("k"), keyspace.appliedIndex++, txn.get("a") ?? null),
  );
  await run(keyspace.script("validate", CHANGED), command);
  assertEquals(keyspace.log, ["confirm 7", "validate k a", "pin 7", "read k a in s", "unpin"]);
});

Deno.test("a read of an expired key goes through the log unless it is stale, and is pinned after a conflict", async () => {
  for (const [isStale, log] of [[true, []], [false, ["commit", "pin 7", "read k in s", "unpin"]]]) {
    const keyspace = Object.assign(new FakeKeyspace(record("k", { expiresAtMs: 100 })), {
      isStale,
    });
    assertEquals(
      [await run(keyspace.script("commit", CONFLICT), reading()), keyspace.log.slice(1)],
      [null, log],
    );
  }
});

largeTest("a read whose comparisons exceed one log entry runs on a snapshot", async () => {
  for (const [excess, expected] of [[0, "commit"], [1, "pin 7"]]) {
    const keyspace = new FakeKeyspace().script("read", TIMEOUT);
    const keys = numbered(TXN_COMPARES_MAX + excess);
    await run(
      keyspace,
      demanding(toCommand("k", (txn) => (keys.forEach((key) => txn.get(key)), 1))),
    );
    assertEquals(keyspace.log[1], expected);
  }
});

Deno.test("demands are checked after a conflict, and again for a result from a snapshot", async () => {
  for (const [isMet, expected] of [[true, null], [false, "unmet-demand"], [TIMEOUT, TIMEOUT]]) {
    for (const checks of [[isMet], [true, isMet]]) {
      const keyspace = new FakeKeyspace().script("commit", CONFLICT).script("check", ...checks);
      assertEquals(await run(keyspace, demanding(reading())), expected);
    }
  }
});

Deno.test("running out of time on a mixed state earns one more attempt, which is not validated", async () => {
  for (
    const [reply, isValidatedTwice] of [[new OutOfTime(), false], [new ErrorReply("ERR x"), true]]
  ) {
    const keyspace = createRemote().script("validate", CHANGED).script("pin", TIMEOUT);
    assertEquals([
      await run(keyspace, { ...failing(reply), keys: ["k", "far"] }),
      keyspace.log.at(-1) === "validate k",
    ], [
      reply,
      isValidatedTwice,
    ]);
    assert(keyspace.log.includes("pin 7 8"));
  }
});

Deno.test("a writer that has waited in vain behind a reservation takes its own turn", async () => {
  const reserved = { ...failureOf("busy"), outcome: "none", isReserved: true };
  const keyspace = new FakeKeyspace().script("commit", reserved);
  assertEquals([await run(keyspace, writing()), keyspace.log[2]], ["OK", "reserve k"]);
});

Deno.test("a request can be killed while it waits for its turn, but not while it commits", async () => {
  for (
    const [step, outcome, commitCount] of [["reserve", "killed", 1], ["commit", "committing", 2]]
  ) {
    const keyspace = new FakeKeyspace().script("commit", CONFLICT);
    const scheduler = new LongScheduler(keyspace.clock);
    const kill = () => void assertEquals(scheduler.killOldest(), outcome);
    keyspace.script(step, ...step === "commit" ? [CONFLICT, kill] : [kill]);
    const result = await run(keyspace, writing(), { scheduler });
    assertEquals([result === "OK", keyspace.commits.length], [step === "commit", commitCount]);
  }
});

Deno.test("a move is repeated as a copy if the request scheduler out to span partitions", async () => {
  for (const [other, kinds] of [["k", ["move"]], ["far", ["edit", "delete"]]]) {
    const keyspace = new FakeKeyspace(largeRecord("k"));
    keyspace.items.set("k", buildLists(editsOfSet("a")));
    const decide = () => ({ operations: [{ kind: "move", from: "k", key: "to" }], reply: () => 1 });
    await run(
      keyspace,
      toCommand("k", (txn) => (txn.get(other), txn.revise({ keys: ["k"], decide }))),
    );
    assertEquals(
      keyspace.commits.flatMap(({ operations }) => operations.map(({ kind }) => kind)),
      kinds,
    );
  }
});

Deno.test("a request on a remote collection is forwarded if it can be", async () => {
  assertEquals(await run(createRemote(largeRecord("k")), countingSet(), {}, true), { sendTo: 7 });
});

Deno.test("long requests that do not fit together take turns, and one that never fits fails", async () => {
  const ledger = new MemoryLedger(100 * MiB);
  const sized = (key, sizeMiB) => record(key, { value: { zstd: { length: sizeMiB * MiB } } });
  const keyspace = new FakeKeyspace(sized("k", 40), sized("huge", 80));
  const scheduler = new LongScheduler(
    new VirtualClock({ runsDeferred: true, skipsUpToMs: 100 }),
    ledger,
  );
  ledger.setRoom(50 * MiB);
  let peakBytes = 0;
  ledger.onAnnounced = () => (peakBytes = Math.max(peakBytes, ledger.read().scripts), true);
  const replies = Promise.all(
    ["k", "k", "k", "huge"].map((key) =>
      run(keyspace, toCommand(key, (txn) => (txn.get(key), 1)), { scheduler })
    ),
  );
  const outcomes = (await replies).map((reply) => reply.code ?? reply);
  assertEquals(outcomes, [1, 1, 1, "read-too-large"]);
  assertEquals([Math.floor(peakBytes / MiB), ledger.read().scripts], [40, 0]);
});
