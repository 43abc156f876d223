// Tests how the Lua engine compiles scripts, calls its host, and reports errors.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { REDIS_LUA_FUNCTIONS_MAX } from "../../../src/base/limits.ts";
import { Engine } from "../../../src/redis/lua/engine.ts";
import { LimitExceeded } from "../../../src/redis/lua/limits.ts";
import { ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { largeTest } from "../../support/scale.ts";
import {
  countPortions,
  createEngine,
  createHost,
  defineResults,
  engine,
  evaluate,
  INTERPRETER_OPTIONS,
  toScript,
} from "./evaluate.ts";

const MIB = 1024 ** 2;

/** Creates an engine, and a function that counts the interpreters that it has started. */
function createCountingEngine() {
  let count = 0;
  const counting = new Engine({
    ...INTERPRETER_OPTIONS,
    get module() {
      count++;
      return INTERPRETER_OPTIONS.module;
    },
  });
  const run = (text, ...values) => counting.run(toScript(text), [], values, createHost());
  return { counting, run, countInterpreters: () => count };
}

Deno.test(defineResults("errors of scripts and of the redis table have Redis's texts", [
  [
    "return +",
    "error: ERR Error compiling script (new function): user_script:1: unexpected symbol near '+'",
  ],
  ["error('text')", "error: text"],
  ["error(12, 0)", "error: ERR 12"],
  ["error({err = 'MY own'})", "error: MY own"],
  [
    "return redis.pcall()",
    "error: ERR Please specify at least one argument for this redis lib call",
  ],
  [
    "return redis.call()",
    "error: ERR Please specify at least one argument for this redis lib call",
  ],
  ["return redis.sha1hex()", "error: ERR wrong number of arguments"],
  ["return {redis.sha1hex({}), redis.sha1hex(nil)}", ["sha1 of ", "sha1 of "]],
  ["return {pcall(redis.setresp, 2), pcall(redis.setresp, 3)}", [1, 1]],
]));

Deno.test("an error names the script's digest and line, whatever value was raised", () => {
  const fail = (value) =>
    engine.run({ digest: value, text: `\nerror(${value})` }, [], [], createHost()).text;
  assertEquals(["true", "{}"].map(fail), [
    "ERR nil script: true, on @user_script:2.",
    "ERR unknown error script: {}, on @user_script:2.",
  ]);
});

Deno.test("bytecode is rejected, and a script is compiled once for its digest", () => {
  assertEquals(
    engine.compileError(toScript("\x1bLua")),
    "ERR Error compiling script (new function): user_script: attempt to load a compiled chunk",
  );
  assertEquals(engine.compileError({ digest: "once", text: "return 1" }), undefined);
  assertEquals(engine.run({ digest: "once", text: "return 2" }, [], [], createHost()), 1);
});

Deno.test("each compilation has a deadline of its own", () => {
  let count = 0;
  const own = createEngine({ startDeadline: () => (count++, { check() {} }) });
  own.compileError(toScript(""));
  count = 0;
  for (const end of "12") own.compileError(toScript(`--${"x".repeat(200_000)}${end}`));
  assertEquals(count, 2);
});

Deno.test("any number of caught errors leaves the C stack as it was", () => {
  assertEquals(evaluate("for i = 1, 1000 do pcall(string.format, '%d') end return 'done'"), "done");
});

Deno.test("a script gets its keys and arguments, and passes numbers with all their digits", () => {
  const script = toScript("return redis.call(KEYS[1], ARGV[2], 0.1, 2^53, redis.sha1hex('a'))");
  assertEquals(engine.run(script, ["k"], ["a", "b"], createHost()), [
    "k",
    "b",
    "0.10000000000000001",
    "9007199254740992",
    "sha1 of a",
  ]);
});

Deno.test("a command's reply has room although its arguments have filled the stack", () => {
  const script = "local t = {} for i = 1, 7997 do t[i] = '' end return redis.call(unpack(t))";
  assertEquals(evaluate(script, { call: (words) => [[[words.length]]] }), [[[7997]]]);
});

Deno.test("redis.call raises a command's error, and redis.pcall returns it", () => {
  const call = () => new ErrorReply("MY error");
  assertEquals(evaluate("redis.call('any') return 1", { call }), "error: MY error");
  assertEquals(evaluate("return {redis.pcall('any').err}", { call }), ["MY error"]);
});

Deno.test("the protocol version that a script has chosen ends with it", () => {
  const call = () => null;
  assertEquals(evaluate("redis.setresp(3) return type(redis.call('any'))", { call }), "nil");
  assertEquals(evaluate("return type(redis.call('any'))", { call }), "boolean");
});

Deno.test("redis.log joins its arguments, cuts them at 1,023 bytes, and is charged", () => {
  const logged = [];
  const log = (...message) => logged.push(message);
  evaluate("redis.log(2, 'a', 1) redis.log(3, ('x'):rep(1024))", { log });
  assertEquals(logged, [[2, "a 1"], [3, "x".repeat(1023)]]);
  assert(countPortions("for i = 1, 50 do redis.log(0, '') end", "") >= 5);
});

Deno.test("an exception of the host ends the script, which can call no further command", () => {
  const events = [];
  const failure = new Error("of the host");
  const host = createHost({
    call: ([name]) => {
      events.push(name);
      throw failure;
    },
    log: (_, text) => events.push(text),
  });
  for (
    const text of ["redis.pcall('a') redis.log(0, 'log')", "pcall(redis.call, 'b') redis.call('c')"]
  ) {
    assertEquals(assertThrows(() => engine.run(toScript(text), [], [], host)), failure);
  }
  assertEquals([events, evaluate("return redis.call('d')")], [["a", "b"], ["d"]]);
});

Deno.test("the host's exception takes precedence over a limit that the script then reaches", () => {
  const failure = new Error("of the host");
  const call = ([name]) => {
    throw name === "limit" ? new LimitExceeded("time") : failure;
  };
  const count = () => call(["limit"]);
  const own = createEngine();
  const run = (text, more) => () => own.run(toScript(text), [], [], createHost({ call, ...more }));
  const endless = "pcall(redis.call, 'a') while true do end";
  assertEquals(assertThrows(run(endless, { slices: { count } })), failure);
  assertThrows(run("pcall(redis.call, 'limit')"), LimitExceeded, "time limit");
});

Deno.test("a script in slices waits for a reply, except inside an error handler", async () => {
  const run = (text, call) => engine.runInSlices(toScript(text), [], [], createHost({ call }));
  const later = (words, mayWait) => mayWait ? Promise.resolve(words) : "at once";
  assertEquals(await run("return redis.call('a')", later), ["a"]);
  const handler = "function() return redis.call('a') end";
  assertEquals(await run(`return {xpcall(function() redis.call() end, ${handler})}`, later), [
    null,
    "at once",
  ]);
  const failing = () => Promise.reject(new Error("of the host"));
  await assertRejects(() => run("pcall(redis.call, 'a')", failing), Error, "of the host");
});

Deno.test("an overflow of the stack and a trap are reported as the limits behind them", () => {
  for (
    const [error, limit] of [
      [new RangeError(), "nesting limit"],
      [new WebAssembly.RuntimeError(), "memory limit"],
      [new TypeError("other"), "other"],
    ]
  ) {
    const log = () => {
      throw error;
    };
    assertThrows(() => evaluate("redis.log(0, '')", { log }), Error, limit);
  }
});

Deno.test("an interpreter is kept after errors, until it has compiled too many scripts", () => {
  const { counting, run, countInterpreters } = createCountingEngine();
  run("return +");
  run("error()");
  for (let i = 1; i < REDIS_LUA_FUNCTIONS_MAX; i++) counting.compileError({ digest: i, text: "" });
  run("return 1");
  assertEquals(countInterpreters(), 1);
  run("return 1");
  assertEquals(countInterpreters(), 2);
});

largeTest("an interpreter is replaced once it has grown large, or run out of memory", () => {
  const { run, countInterpreters } = createCountingEngine();
  assertEquals(run("return #ARGV[1]", "x".repeat(15 * MIB)), 15 * MIB);
  const concatenation = `local s = ARGV[1] return ${new Array(70).fill("s").join("..")}`;
  assertThrows(() => run(concatenation, "x".repeat(MIB)), LimitExceeded, "memory limit");
  assertEquals([run("return 1"), countInterpreters()], [1, 3]);
});
Deno.test(defineResults("a seed gives the random numbers that it gives in Redis", [
  [
    "math.randomseed(42) return {math.random(1e6), math.random(5, 10), tostring(math.random())}",
    [744526, 7, "0.11108528222474"],
  ],
  ["math.randomseed(-7) return math.random(1e6)", 75212],
  ["return math.random(0)", "error: bad argument #1 to 'random' (interval is empty)"],
  ["return math.random(3, 2)", "error: bad argument #2 to 'random' (interval is empty)"],
  ["return math.random(1, 2, 3)", "error: wrong number of arguments"],
]));

Deno.test("random numbers depend on the host's seed, not on the interpreter or an earlier script", () => {
  const script = toScript("return math.random(1e9)");
  const draw = (on, seed) => on.run(script, [], [], createHost({ drawSeed: () => seed }));
  const first = draw(createEngine(), 1);
  assert(draw(createEngine(), 2) !== first);
  evaluate("math.randomseed(2)");
  assertEquals(draw(engine, 1), first);
});

Deno.test("no library function or error leaves data in a table that scripts share", () => {
  const shared = "_G redis string table math cjson cmsgpack bit struct".split(" ");
  const writers = "rawset table.insert table.remove table.sort table.setn setmetatable error";
  const listFields = (name) =>
    evaluate(`local found = {} for k in pairs(${name}) do found[#found + 1] = k end return found`);
  for (const name of shared) {
    const before = listFields(name);
    for (const write of writers.split(" ")) {
      for (const rest of ["", ", 'left'", ", 1, 'left'"]) evaluate(`${write}(${name}${rest})`);
    }
    assertEquals(listFields(name), before, name);
  }
  assertEquals(evaluate("local t = setmetatable({}, {}) table.insert(t, 7) return t"), [7]);
});

Deno.test("redis.pcall returns the error of an argument, and redis.call raises it", () => {
  const error = "ERR Lua redis lib command arguments must be strings or integers";
  for (const value of ["false", "nil", "{}"]) {
    assertEquals(evaluate(`return {redis.pcall('get', ${value}).err, 1}`), [error, 1]);
    assertEquals(evaluate(`redis.call('get', ${value}) return 1`), `error: ${error}`);
  }
});

Deno.test(defineResults("pcall returns exactly the results of its function", [
  ["return select('#', pcall(function() end))", 1],
  ["return select('#', pcall(function() return nil, nil end))", 3],
  ["return {pcall(error, {err = 'MY error'})}", [null, "MY error"]],
]));
