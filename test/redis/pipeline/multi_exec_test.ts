// Tests how the queued commands of a transaction are routed, planned, ordered and answered.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import {
  READ_RECORDS_MAX,
  REDIS_READ_RESULTS_SIZE_BYTES_MAX,
  REDIS_REPLY_PIECE_SIZE_BYTES,
  REDIS_REPLY_SIZE_BYTES_MAX,
  REDIS_ROUTED_PER_STEP,
  REDIS_WORK_UNITS_MAX,
  TXN_OPERATIONS_MAX,
} from "../../../src/base/limits.ts";
import { FailureError, failureReply } from "../../../src/redis/errors.ts";
import { routeKeys } from "../../../src/redis/pipeline/command_speculation.ts";
import { CROSS_PARTITION_ID } from "../../../src/redis/keyspace/cross_partition.ts";
import { checkSlots, chooseExecHandler } from "../../../src/redis/pipeline/multi_exec.ts";
import { ReadTracker } from "../../../src/redis/speculation/read_tracker.ts";
import { FirstSlice } from "../../../src/redis/speculation/slices.ts";
import { SpeculativeTxn } from "../../../src/redis/speculation/speculative_txn.ts";
import { Cost, OverBudget, REPLY_TOO_LARGE, spend } from "../../../src/redis_data/budget.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import {
  EncodedReply,
  ErrorReply,
  NULL_ARRAY,
  type Reply,
} from "../../../src/redis_data/resp/reply.ts";
import { measureReply } from "../../../src/redis_data/resp/reply_encoder.ts";
import { finish } from "../../../src/redis_data/steps.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, createClient, numbered, sizedReply } from "../doubles.ts";
import { reading, toCommand } from "../keyspace/fake_keyspace.ts";
import { openContext, openPipeline } from "./pipeline_driver.ts";

async function openExec(handlers = {}) {
  const opened = await openContext(handlers);
  const call = {
    client: createClient().client,
    context: opened.context,
    words: ["exec"],
    database: 0,
  };
  const choose = (lines: string[], watched = {}) =>
    chooseExecHandler(call, opened.toQueued(...lines), new Map(Object.entries(watched)));
  return { ...opened, call, choose };
}

Deno.test("keys may share a slot, and span partitions only outside cluster mode", async () => {
  for (const keys of [[], ["a"], ["{t}a", "{t}b"]]) checkSlots(keys);
  assertThrows(() => checkSlots(["a", "b"]), CommandError, "CROSSSLOT");
  const { call } = await openExec();
  assertEquals([[], ["a", "b"], ["a", "far"]].map((keys) => routeKeys(call, keys)), [
    undefined,
    7,
    CROSS_PARTITION_ID,
  ]);
  call.client.isClusterMode = true;
  assertThrows(() => routeKeys(call, ["a", "far"]), CommandError, "CROSSSLOT");
});

Deno.test("a transaction is merged into store operations unless its size or its reads rule that out", async () => {
  const { choose } = await openExec();
  const withKeys = (name, count) => `${name} ${numbered(count).join(" ")}`;
  for (
    const [lines, path] of [
      [["set k v", "get k", "incr k", "del other"], "operations"],
      [["get k", "set k v"], "speculate"],
      [["get k", "del k"], "speculate"],
      [["get k", "incr k"], "operations"],
      [["get k", "lpop l"], "speculate"],
      [Array(9).fill("get k"), "operations"],
      [Array(10).fill("get k"), "speculate"],
      [Array(10).fill("setrange k 0 a"), "speculate"],
      [Array(10).fill("type k"), "operations"],
      [Array(10).fill("incr k"), "operations"],
      [[withKeys("mget", READ_RECORDS_MAX)], "operations"],
      [[withKeys("mget", READ_RECORDS_MAX + 1)], "speculate"],
      [[withKeys("del", TXN_OPERATIONS_MAX)], "operations"],
      [[withKeys("del", TXN_OPERATIONS_MAX), "del k"], "steps"],
      [[withKeys("del", TXN_OPERATIONS_MAX), "incr k"], "speculate"],
      [Array(REDIS_ROUTED_PER_STEP).fill("ping"), "operations"],
      [Array(REDIS_ROUTED_PER_STEP + 1).fill("ping"), "steps"],
    ]
  ) assertEquals(Object.keys(choose(lines)), [path], lines[0].slice(0, 20));
});

Deno.test("a command that cannot be planned fails alone", async () => {
  const { choose, node } = await openExec({
    costly: { operations: () => spend(REDIS_WORK_UNITS_MAX + 1) },
    late: { speculate: () => Promise.reject(new CommandError("NOSCRIPT x")) },
  });
  node.valueSizeBytesMax = 1;
  assertEquals(
    choose(["set k long", "incrby k x", "costly"]).operations().reply([]).map(({ text }) =>
      text.slice(4, 17)
    ),
    [
      "string exceed",
      "value is not ",
      "the request w",
    ],
  );
  const speculation = await choose(["late"]).speculate();
  const txn = new SpeculativeTxn(
    ReadTracker.empty(),
    {},
    new FirstSlice(new VirtualClock({ runsDeferred: true })),
  );
  assertEquals(speculation.execute(txn), [new ErrorReply("NOSCRIPT x")]);
});

Deno.test("reports are charged to the transaction's budget by their size", async () => {
  const respond = () => sizedReply(REDIS_WORK_UNITS_MAX / Cost.element - 1);
  const { choose } = await openExec({
    other: { respond },
    report: { respond, group: "server" },
  });
  const isRejected = (line) => choose([line]).operations().reply([])[0] instanceof ErrorReply;
  assertEquals(["other", "report"].map(isRejected), [false, true]);
});

Deno.test("a speculative transaction knows all its keys, its local replies and whether it is long", async () => {
  const { choose } = await openExec({
    found: { speculate: () => ({ ...reading("found"), keys: [] }) },
    long: { speculate: () => ({ keys: [], isLong: true }) },
  });
  const lines = ["get k", "found", "client id", "ping", "publish c m"];
  const { keys, isLong, forwardable } = await choose(lines, { w: { revision: 3 } }).speculate();
  assertEquals([keys, isLong], [["w", "k", "found"], false]);
  assertEquals(forwardable.local.map((step) => step?.reply), [
    undefined,
    undefined,
    1,
    undefined,
    undefined,
  ]);
  assertEquals((await choose(["long"]).speculate()).isLong, true);
});

Deno.test("a watched absent key is compared with its history", async () => {
  const { choose, node } = await openExec();
  assertEquals(await choose(["del k"], { w: { revision: 0, seenAt: 0 } }).steps(), [0]);
  assertEquals(node.writes[0].command.compares.at(-1).target, "absentSince");
});

Deno.test("a transaction aborts if the history of a watched absent key is unavailable", async () => {
  const { choose, node } = await openExec();
  node.nextEventsFailure = failureOf("history-gone");
  assertEquals(
    [await choose(["del k"], { w: { revision: 0, seenAt: 0 } }).steps(), node.writes],
    [NULL_ARRAY, []],
  );
});

/** Runs speculative commands with these replies as one transaction. */
async function runWithReplies(mayYield: boolean, ...replies: Reply[]) {
  const { choose } = await openExec({
    fixed: { speculate: ({ words }) => toCommand("k", () => replies[words[1]]) },
  });
  const speculation = await choose(replies.map((_, i) => `fixed ${i}`)).speculate();
  const slices = {
    mayYield,
    run: (command) => mayYield ? Promise.resolve(finish(command())) : command(),
  };
  return await speculation.execute({ slices, areUnchanged: () => true, demand: () => {} });
}

Deno.test("the replies of a transaction may fill the reply limit exactly", async () => {
  const half = REDIS_REPLY_SIZE_BYTES_MAX / 2;
  const replies = await runWithReplies(false, sizedReply(half), sizedReply(half));
  assertEquals(measureReply(replies, 2), REDIS_REPLY_SIZE_BYTES_MAX + "*2\r\n".length);
  await assertRejects(
    () => runWithReplies(false, sizedReply(half), sizedReply(half + 1)),
    OverBudget,
  );
});

Deno.test("a long transaction encodes a large aggregate early if it is one of many", async () => {
  const [total, piece] = [REDIS_READ_RESULTS_SIZE_BYTES_MAX, REDIS_REPLY_PIECE_SIZE_BYTES];
  const toList = (sizeBytes) => [sizedReply(sizeBytes - "*1\r\n".length)];
  for (
    const [mayYield, earlierBytes, reply, isEncoded] of [
      [true, total + 1, toList(piece + 1), true],
      [false, total + 1, toList(piece + 1), false],
      [true, total, toList(piece + 1), false],
      [true, total + 1, toList(piece), false],
      [true, total + 1, toList(total + 1), false],
      [true, total + 1, "x".repeat(piece + 1), false],
    ]
  ) {
    const replies = await runWithReplies(mayYield, sizedReply(earlierBytes), reply);
    assertEquals(
      [replies[1] instanceof EncodedReply, measureReply(replies, 2)],
      [isEncoded, 4 + earlierBytes + measureReply(reply, 2)],
    );
  }
});

/** Returns handlers that reply with their argument, and log it when they run. */
function createLoggingHandlers(log: string[]) {
  const run = ({ words }) => (log.push(words[1]), words[1]);
  return {
    plain: { respond: run },
    data: { respond: run, flags: ["write"] },
    step: { steps: run },
    reads: { steps: run, flags: ["readonly"] },
    keyed: { steps: run, keys: { first: 1, last: 1, step: 1 } },
    countkeysinslot: { steps: run },
    evalsha: { respond: run, findsKeys: true, usesLoadedScript: true },
    "script|load": { steps: run },
  };
}

Deno.test("a multi-step command without data moves behind its part, and the replies keep their order", async () => {
  for (
    const [names, order] of [
      ["data step plain data step reads data", "0231456"],
      ["data step keyed data", "0123"],
      ["data step countkeysinslot data", "0123"],
      ["step plain step", "012"],
      ["step script|load evalsha script|load", "12013"],
    ]
  ) {
    const log = [];
    const { choose } = await openExec(createLoggingHandlers(log));
    const lines = names.split(" ").map((name, i) => `${name} ${i}`);
    assertEquals(
      [await choose(lines).steps(), log.join("")],
      [numbered(lines.length, ""), order],
      names,
    );
  }
});

Deno.test("a mistake fails only its own part, and a failure of the cluster stops the later parts", async () => {
  const mistake = () => Promise.reject(new CommandError("ERR step"));
  const outage = () => Promise.reject(new FailureError(failureOf("no-leader")));
  const { choose, node } = await openExec({
    mistake: { steps: mistake, flags: ["readonly"] },
    outage: { steps: outage, flags: ["readonly"] },
  });
  const down = failureReply(failureOf("no-leader"));
  assertEquals(await choose(["mistake", "rpush k a"]).steps(), [new ErrorReply("ERR step"), 1]);
  assertEquals(await choose(["llen k", "outage", "del k"]).steps(), down);
  assertEquals(await choose(["rpush k b", "outage", "del k"]).steps(), [2, down, down]);
  assertEquals(node.store.get("k") !== undefined, true);
});

Deno.test("a failure of the cluster aborts a transaction, while it is planned or executed", async () => {
  const fail = () => {
    throw new FailureError(failureOf("no-leader"));
  };
  const { run, node } = await openPipeline({
    planned: { speculate: () => Promise.resolve().then(fail) },
    executed: { collection: () => ({ keys: ["k"], run: fail }) },
  });
  for (const name of ["planned", "executed"]) {
    assertEquals((await run("multi", "incr k", name, "incr k", "exec")).at(-1), "CLUSTERDOWN");
  }
  assertEquals(node.store.get("k"), undefined);
});

Deno.test("a transaction is rejected while it is planned if its known replies exceed the limit", async () => {
  const { choose, context } = await openExec({
    known: { respond: ({ words }) => sizedReply(Number(words[1])) },
  });
  context.dispatcher.attempt = asyncSpy({ ok: true, reply: "ran" });
  const half = REDIS_REPLY_SIZE_BYTES_MAX / 2;
  const run = (excess) =>
    choose([`known ${half}`, `known ${half + excess}`, "lpop k", "keys *"]).steps();
  assertEquals(await run(0), "ran");
  assertEquals(await run(1), REPLY_TOO_LARGE);
});

Deno.test("a transaction yields between slow commands, and between the stages of a large one", async () => {
  const tick = ({ context }) => context.clock.nowMs += 4;
  const pings = (count) => Array(count - 1).fill("ping");
  for (
    const [lines, deferCount] of [
      [["slow", "ping", "step"], 2],
      [["step", "step"], 1],
      [[...pings(REDIS_ROUTED_PER_STEP), "lpop k", "step"], 0],
      [[...pings(REDIS_ROUTED_PER_STEP + 1), "lpop k"], 2],
    ]
  ) {
    const { choose, clock, context } = await openExec({
      slow: { respond: tick },
      step: { steps: tick },
    });
    context.dispatcher.attempt = asyncSpy({ ok: true, reply: "ran" });
    await choose(lines).steps();
    assertEquals(clock.deferCount, deferCount);
  }
});
