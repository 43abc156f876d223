// Tests how a command is routed, run without keys, and judged for offloading.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { REDIS_REPLY_SIZE_BYTES_MAX, REDIS_WORK_UNITS_MAX } from "../../../src/base/limits.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { failureReply } from "../../../src/redis/errors.ts";
import {
  canOffload,
  executeSpeculation,
  isPlainRead,
  withRoutingKey,
} from "../../../src/redis/pipeline/command_speculation.ts";
import { CROSS_PARTITION_ID } from "../../../src/redis/keyspace/cross_partition.ts";
import { Pacer } from "../../../src/redis/lua/pacer.ts";
import { spend } from "../../../src/redis_data/budget.ts";
import { DeferredString } from "../../../src/redis_data/resp/reply.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, spy } from "../doubles.ts";
import { reading, reporting, toCommand } from "../keyspace/fake_keyspace.ts";

function createContext(overrides = {}) {
  const clock = new VirtualClock({ runsDeferred: true });
  const scripts = {
    pacer: new Pacer(clock),
    cache: { peek: (digest) => digest === "known" ? "return 1" : undefined },
  };
  return {
    clock,
    scripts,
    commands: COMMAND_TABLE,
    dispatcher: { attempt: asyncSpy({ ok: true, reply: "long" }) },
    ...overrides,
  };
}

async function executeKeyless(call, command) {
  const result = await executeSpeculation(call, command);
  return result.ok ? result.reply : failureReply(result);
}

const OVER_BUDGET = toCommand("", () => spend(REDIS_WORK_UNITS_MAX + 1));
const UNDECLARED = { ...reading(), keys: [] };

Deno.test("a command without declared keys runs until it finds a key or turns out to be long", () => {
  const oversized = toCommand("", () => new DeferredString(REDIS_REPLY_SIZE_BYTES_MAX, spy()));
  for (
    const [command, keys, isLong] of [
      [UNDECLARED, ["k"], undefined],
      [{ ...UNDECLARED, keys: ["a"] }, ["a"], undefined],
      [{ ...UNDECLARED, isLong: true }, [], true],
      [toCommand("", () => 1), [], undefined],
      [toCommand("", (txn) => txn.slices.rest()), [], true],
      [OVER_BUDGET, [], true],
      [oversized, [], true],
    ]
  ) {
    const routed = withRoutingKey(command, createContext());
    assertEquals([routed.keys, routed.isLong], [keys, isLong]);
  }
  assertThrows(
    () => withRoutingKey(toCommand("", () => assert(false, "a bug")), createContext()),
    Error,
    "a bug",
  );
});

Deno.test("the search for a key waits while scripts are paused", () => {
  const pacer = { isPaused: true, whenReady: () => "later" };
  assertEquals(withRoutingKey(UNDECLARED, createContext({ scripts: { pacer } })), "later");
});

Deno.test("a keyless command replies at once, or runs as a long request if it needs a key or more time", async () => {
  const [context, onDone] = [createContext(), spy()];
  assertEquals(
    [await executeKeyless({ context }, reporting(toCommand("", () => 1), onDone)), onDone.calls],
    [1, [[0]]],
  );
  for (const command of [UNDECLARED, OVER_BUDGET]) {
    assertEquals(await executeKeyless({ context }, command), "long");
  }
  assertEquals(
    context.dispatcher.attempt.calls.map(([, partition, { isLong }]) => [partition, isLong]),
    Array(2).fill([CROSS_PARTITION_ID, true]),
  );
  context.dispatcher.attempt = asyncSpy(failureOf("no-leader"));
  assertEquals(await executeKeyless({ context }, UNDECLARED), failureReply(failureOf("no-leader")));
});

Deno.test("a request can be offloaded if all its commands behave alike on every node", () => {
  const judge = (lines: string, client = {}) => {
    const queued = lines.split(", ").map((line) => COMMAND_TABLE.find(line.split(" ")));
    const call = { client, context: createContext(), words: queued[0].words };
    return canOffload(queued.length > 1 ? { call, queued } : { call });
  };
  const worth = [
    "lpop k",
    "llen k",
    "eval_ro x 0",
    "eval x 0",
    "evalsha known 0",
    "lpop k, ping, llen k",
  ];
  const others = [
    "evalsha other 0",
    "lpop k, client id",
    "lpop k, hscan h 0",
  ];
  assertEquals([...worth, ...others].filter((lines) => judge(lines)), worth);
  assertEquals(
    [judge("lpop k", { isForwarded: true }), judge("lpop k", { tracked: {} })],
    [false, false],
  );
});

Deno.test("a plain read is read-only and names all its keys", () => {
  assertEquals(["llen", "lpop", "sort_ro"].map((name) => isPlainRead(COMMAND_TABLE.named(name))), [
    true,
    false,
    false,
  ]);
});
