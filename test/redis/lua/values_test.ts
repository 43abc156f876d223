// Tests the conversions between Lua values and Redis replies.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { LuaType } from "../../../src/redis/lua/interpreter.ts";
import { pushReply, replyAt } from "../../../src/redis/lua/values.ts";
import { OverBudget } from "../../../src/redis_data/budget.ts";
import {
  DoubleReply,
  ErrorReply,
  KeyedReply,
  MapReply,
  NOTHING,
  NULL_ARRAY,
  OK,
  PairsReply,
  PushReply,
  SetReply,
  Status,
  VerbatimReply,
} from "../../../src/redis_data/resp/reply.ts";
import { createHost, createShortSlices, engine, evaluate, toScript } from "./evaluate.ts";

const run = (text) => engine.run(toScript(text), [], [], createHost());

Deno.test("each type of reply becomes the Lua value of its protocol version", () => {
  for (
    const [reply, resp2, resp3 = resp2] of [
      [7n, 7],
      [null, false, null],
      [NULL_ARRAY, false, null],
      [NOTHING, false, null],
      [OK, { ok: "OK" }],
      [new ErrorReply("ERR e"), { err: "ERR e" }],
      [new DoubleReply("1.5"), "1.5", { double: 1.5 }],
      [new MapReply([["k", 1]]), ["k", 1], { map: { k: 1 } }],
      [new KeyedReply([["k", 1]]), [["k", 1]], { map: { k: 1 } }],
      [new SetReply(["m"]), ["m"], { set: { m: true } }],
      [new PairsReply([["k", 1]]), ["k", 1], [["k", 1]]],
      [new PushReply(["a", 1]), ["a", 1]],
    ]
  ) {
    const seen = [2, 3].map((resp) => {
      const script = `redis.setresp(${resp}) return cjson.encode(redis.pcall('any'))`;
      return JSON.parse(evaluate(script, { call: () => reply }));
    });
    assertEquals(seen, [resp2, resp3]);
  }
  assertEquals(evaluate("return redis.call('any')", { call: () => new VerbatimReply("t") }), "t");
});

Deno.test("a returned number is truncated, and becomes the lowest integer beyond 64 bits", () => {
  const integers = [-1, 0, 2n ** 53n, -(2n ** 63n)];
  assertEquals(run("return {-1.9, -0.5, 2^53, 2^63}"), integers);
});

Deno.test("a returned list ends at its first nil, and a marker selects the type of a table", () => {
  for (
    const [value, reply] of [
      ["{true, false, 'a', nil, 1}", [1, null, "a"]],
      ["{big_number = '12'}", "12"],
      ["{ok = 'a'}", new Status("a")],
      ["{err = '-E a\\r\\nb'}", new ErrorReply("E a b")],
      ["{double = 0.1}", new DoubleReply("0.10000000000000001")],
      ["{{map = {{1}, {2}}}, 3}", [new MapReply([[1, [1]], [2, [2]]]), 3]],
      ["{set = {7, 8}}", new SetReply([1, 2])],
      ["{{verbatim_string = {string = 'a'}}, 1}", [new VerbatimReply("a"), 1]],
      ["{1, map = 'a', ok = {string = 'a'}}", [1]],
    ]
  ) assertEquals(run(`return ${value}`), reply, value);
});

Deno.test("a script pauses while a long reply becomes a table", async () => {
  const slices = createShortSlices();
  const host = createHost({ slices, call: () => new Array(30_000).fill(1) });
  assertEquals(
    await engine.runInSlices(toScript("return #redis.call('any')"), [], [], host),
    30_000,
  );
  assert(slices.overrunMax <= 3, `${slices.overrunMax} portions of fuel without a pause`);
});

Deno.test("a returned value may fill the reply limit exactly", () => {
  const read = (length) =>
    replyAt({
      typeAt: () => LuaType.String,
      lengthAt: () => length,
      stringAt: () => "text",
      takeHeadroom() {},
    }, 0);
  assertEquals(read(REDIS_REPLY_SIZE_BYTES_MAX - 3), "text");
  assertThrows(() => read(REDIS_REPLY_SIZE_BYTES_MAX - 2), OverBudget);
});

Deno.test("a value that Lua's stack has no room for is an error in either direction", () => {
  const lua = { typeAt: () => LuaType.Table, reserve: () => false, takeHeadroom() {} };
  assertEquals(replyAt(lua, 0), new ErrorReply("ERR reached lua stack limit"));
  assertThrows(() => pushReply(lua, 0, [], 2), RangeError, "nested too deeply");
});
