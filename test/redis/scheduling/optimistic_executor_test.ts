// Tests how a partition's queue batches commands, isolates their failures and moves them aside.

import { assertEquals, assertMatch } from "@std/assert";
import { busy } from "../../../src/node/api/errors.ts";
import { OptimisticExecutor } from "../../../src/redis/scheduling/optimistic_executor.ts";
import { DECLINED } from "../../../src/redis/speculation/speculative_command.ts";
import { ErrorReply, NULL_ARRAY } from "../../../src/redis_data/resp/reply.ts";
import { failureOf } from "../../http/fake_node.ts";
import { asyncSpy, largeRecord, numbered, record, spy, until } from "../doubles.ts";
import {
  CONFLICT,
  countingSet,
  demanding,
  failing,
  FakeKeyspace,
  reading,
  writing,
} from "../keyspace/fake_keyspace.ts";

const TIMEOUT = failureOf("timeout");
const UNKNOWN = failureOf("timeout", "unknown");
const REJECTED = new ErrorReply("ERR rejected");
const FORWARDABLE = { forwardable: { call: { client: { isForwarded: false } } } };

const toReply = (result) => result.ok ? result.reply : result;

function createExecutor(keyspace: FakeKeyspace, overrides = {}) {
  const runLong = asyncSpy({ kind: "executed", replies: ["long"], untidy: [] });
  const executor = new OptimisticExecutor(keyspace.createOptions({ runLong, ...overrides }));
  const submit = (command) => executor.submit(7, command, command.owner).then(toReply);
  return {
    executor,
    runLong,
    submit,
    submitAll: (...commands) => Promise.all(commands.map(submit)),
  };
}

Deno.test("a command that fails is isolated at once, and its neighbours keep their batches", async () => {
  const keyspace = new FakeKeyspace();
  const group = [
    writing("a"),
    writing("b"),
    writing("c"),
    failing(REJECTED),
    writing("d"),
    writing("e"),
  ];
  assertEquals(await createExecutor(keyspace).submitAll(...group), [
    "OK",
    "OK",
    "OK",
    REJECTED,
    "OK",
    "OK",
  ]);
  assertEquals(keyspace.log, ["commit a b c", "validate k", "commit d e"]);
});

Deno.test("a rejected batch is bisected, and the batch size then doubles until the queue is empty", async () => {
  const full = failureOf("memory-full");
  const keyspace = new FakeKeyspace().script("commit", full, full, full);
  const { submitAll } = createExecutor(keyspace);
  assertEquals(await submitAll(..."abcde".split("").map((key) => writing(key))), [
    full,
    "OK",
    "OK",
    "OK",
    "OK",
  ]);
  assertEquals(keyspace.log.splice(0), [
    "commit a b c d e",
    "commit a b",
    "commit a",
    "commit b",
    "commit c d",
    "commit e",
  ]);
  await submitAll(...numbered(20).map((key) => writing(key)));
  assertEquals(keyspace.log, ["commit 20 keys"]);
});

Deno.test("a failure reaches the owners that have written, and their later commands have no effect", async () => {
  const keyspace = new FakeKeyspace();
  const [owner, later] = [{}, []];
  const { submit, submitAll } = createExecutor(keyspace);
  keyspace.script(
    "commit",
    () => (later.push(submit(writing("b", { owner })), submit(writing("c"))), UNKNOWN),
  );
  assertEquals(await submitAll(reading(), writing("a", { owner })), [null, UNKNOWN]);
  assertEquals(await Promise.all(later), [TIMEOUT, "OK"]);
  keyspace.script("validate", TIMEOUT);
  assertEquals(await submitAll(reading(), reading()), [TIMEOUT, TIMEOUT]);
});

Deno.test("a command stays through one failure of others, and takes its successors along at the second", async () => {
  const keyspace = new FakeKeyspace();
  const [owner, later] = [{}, []];
  const { submit, submitAll } = createExecutor(keyspace);
  keyspace.script(
    "commit",
    () => (later.push(submit(writing("b"))), UNKNOWN),
    () => (later.push(submit(writing("c", { owner })), submit(writing("d"))), UNKNOWN),
  );
  assertEquals(await submitAll(reading("k", { owner }), writing("a")), [TIMEOUT, UNKNOWN]);
  assertEquals(await Promise.all(later), [UNKNOWN, TIMEOUT, "OK"]);
});

Deno.test("a cold value that cannot be read fails only the owner that needs it", async () => {
  const keyspace = new FakeKeyspace().script("load", TIMEOUT, TIMEOUT, TIMEOUT);
  keyspace.cold.set("k", 1);
  const { submitAll } = createExecutor(keyspace);
  assertEquals(await submitAll(reading(), writing("a")), [TIMEOUT, "OK"]);
  const owner = {};
  assertEquals(await submitAll(reading("k", { owner }), writing("a", { owner })), [
    TIMEOUT,
    TIMEOUT,
  ]);
});

Deno.test("an unmet demand is a null reply", async () => {
  const keyspace = new FakeKeyspace().script("commit", CONFLICT).script("check", false);
  assertEquals(await createExecutor(keyspace).submit(demanding(writing())), NULL_ARRAY);
});

Deno.test("a long command holds up only its owner's later commands", async () => {
  for (const long of [{ keys: [], isLong: true }, failing("long")]) {
    const [keyspace, owner, onDiscarded, done] = [
      new FakeKeyspace(),
      {},
      spy(),
      Promise.withResolvers(),
    ];
    const { submitAll } = createExecutor(keyspace, { runLong: () => done.promise });
    const replies = submitAll(
      writing("a"),
      { ...long, owner, onDiscarded },
      writing("b", { owner }),
      writing("c"),
    );
    await until(() => keyspace.log.length === 2);
    assertEquals([keyspace.log, onDiscarded.calls.length], [["commit a", "commit c"], 1]);
    done.resolve({ kind: "executed", replies: ["long"], untidy: [] });
    assertEquals(await replies, ["OK", "long", "OK", "OK"]);
  }
});

Deno.test("a long command that fails stops its successors, unless it has caused the failure itself", async () => {
  const full = failureOf("memory-full");
  for (
    const [stopped, expected] of [
      [{ kind: "failed", failure: UNKNOWN }, [UNKNOWN, TIMEOUT]],
      [{ kind: "failed", failure: full }, [full, "OK"]],
      [{ kind: "rejected", reply: REJECTED }, [REJECTED, "OK"]],
    ]
  ) {
    const owner = {};
    const { submitAll } = createExecutor(new FakeKeyspace(), { runLong: asyncSpy(stopped) });
    assertEquals(await submitAll({ isLong: true, owner }, writing("k", { owner })), expected);
  }
});

Deno.test("a long command may be declined, and may be forwarded unless it has been already", async () => {
  const send = asyncSpy({ ok: true, reply: "sent" });
  assertEquals(
    await createExecutor(new FakeKeyspace()).submit({ isLong: true, isOptional: true }),
    DECLINED,
  );
  const forwarded = { forwardable: { call: { client: { isForwarded: true } } } };
  const runLong = asyncSpy((_, canForward) =>
    canForward
      ? { kind: "rerouted", reason: "remote", key: "far" }
      : { kind: "rejected", reply: "stays" }
  );
  for (
    const [options, more, expected] of [
      [{ leaders: { send } }, FORWARDABLE, "sent"],
      [{ leaders: { send } }, forwarded, "stays"],
      [{ leaders: { send } }, {}, "stays"],
      [{}, FORWARDABLE, "stays"],
    ]
  ) {
    assertEquals(
      await createExecutor(new FakeKeyspace(), { runLong, ...options }).submit({
        isLong: true,
        ...more,
      }),
      expected,
    );
  }
  assertEquals(send.calls.map(([sent]) => sent), [{ key: "far", ...FORWARDABLE }]);
});

Deno.test("a command that needs another partition or a remote collection runs there if it can", async () => {
  const leaders = { send: asyncSpy({ ok: true, reply: "sent" }) };
  const records = [largeRecord("k"), record("far", { value: "elsewhere" })];
  const keyspace = Object.assign(new FakeKeyspace(...records), { hasReplica: false });
  const far = { ...reading("far"), keys: [] };
  const confined = Object.assign(new FakeKeyspace(), { isConfined: true });
  assertMatch((await createExecutor(confined).submit(far)).text, /^CROSSSLOT/);
  const { submitAll } = createExecutor(keyspace, { leaders });
  assertEquals(await submitAll(far, countingSet(FORWARDABLE), failing(REJECTED)), [
    "elsewhere",
    "sent",
    REJECTED,
  ]);
});

Deno.test("the sorted sets that a long command leaves untidy are collected", async () => {
  const keyspace = new FakeKeyspace();
  await createExecutor(keyspace, {
    runLong: asyncSpy({ kind: "executed", replies: [1], untidy: ["z"] }),
  }).submit({
    isLong: true,
  });
  await until(() => keyspace.log.includes("validate z"));
});

Deno.test("commands on a locked key wait in queues of their own, or all do if none names the key", async () => {
  for (
    const [locked, expected] of [
      ["b", ["a c", "b waits"]],
      ["other", [
        "a waits",
        "b waits",
        "c waits",
      ]],
    ]
  ) {
    const keyspace = new FakeKeyspace().script("commit", busy([locked]));
    await createExecutor(keyspace).submitAll(writing("a"), writing("b"), writing("c"));
    const commits = keyspace.commits.slice(1).map(({ operations, failFastOnLock }) =>
      operations.map(({ key }) => key).join(" ") + (failFastOnLock ? "" : " waits")
    );
    assertEquals(commits, expected);
  }
});

Deno.test("a busy partition fails a command if no key is named, or if the command has waited already", async () => {
  for (const responses of [[failureOf("busy")], [busy(["k"]), busy(["k"])]]) {
    assertEquals(
      await createExecutor(new FakeKeyspace().script("commit", ...responses)).submit(writing()),
      responses[0],
    );
  }
});

Deno.test("the writers of a reserved key share a lane while it is contended, and readers stay", async () => {
  const reserved = { ...busy(["k"]), isReserved: true };
  const grant = Promise.withResolvers();
  const keyspace = new FakeKeyspace().script("commit", reserved).script("reserve", grant.promise);
  const { executor, submit, submitAll } = createExecutor(keyspace);
  const writers = submitAll(writing(), writing());
  assertEquals(await submit(reading()), null);
  await until(() => keyspace.log.includes("reserve k"));
  const later = submit(writing());
  assertEquals([await submit(writing("other")), executor.contendedKeyCount], ["OK", 1]);
  grant.resolve();
  await Promise.all([writers, later]);
  const turn = ["commit k", "release"];
  assertEquals(keyspace.log, [
    "commit k",
    "validate k",
    "reserve k",
    "commit other",
    ...turn,
    "reserve k",
    ...turn,
  ]);
  await until(() => executor.contendedKeyCount === 0);
});

Deno.test("a reader that meets a reservation in the log waits for it alone", async () => {
  const keyspace = new FakeKeyspace().script("commit", { ...busy(["k"]), isReserved: true });
  assertEquals(await createExecutor(keyspace).submit(demanding(reading())), null);
  assertEquals(keyspace.commits.map(({ failFastOnLock }) => failFastOnLock), [true, false]);
});

Deno.test("any obstacle returns an optional command, together with its successors", async () => {
  const full = failureOf("memory-full");
  for (
    const [obstacle, commits] of [
      [failing(REJECTED), []],
      [failing("long"), []],
      [writing(), [
        full,
        full,
      ]],
    ]
  ) {
    const keyspace = new FakeKeyspace().script("commit", ...commits);
    const own = { owner: {}, isOptional: true };
    const replies = await createExecutor(keyspace).submitAll(
      { ...obstacle, ...own },
      writing("b", own),
    );
    assertEquals(replies, [DECLINED, DECLINED]);
  }
});
