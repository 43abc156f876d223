// Tests the binding to Lua's C API: its stack, its memory limits and its accounting of fuel.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { REDIS_SCRIPT_MEMORY_BYTES_MAX } from "../../../src/base/limits.ts";
import { GLOBALS, Interpreter } from "../../../src/redis/lua/interpreter.ts";
import { LimitExceeded } from "../../../src/redis/lua/limits.ts";
import { largeTest } from "../../support/scale.ts";
import { createShortSlices, INTERPRETER_OPTIONS } from "./evaluate.ts";

/** An amount of work that is far more than the interpreter does between two checks of the time. */
const FUEL = 500_000;

/** Creates an interpreter, and the counts of the deadlines that it starts and checks. */
function createLua() {
  const counts = { starts: 0, checks: 0 };
  const startDeadline = () => {
    counts.starts++;
    return { check: () => void counts.checks++ };
  };
  const lua = new Interpreter({ ...INTERPRETER_OPTIONS, startDeadline });
  const state = lua.newState(["base"]);
  const define = (name, run) => {
    lua.pushFunction(state, lua.add(run));
    lua.setField(state, GLOBALS, name);
  };
  lua.resetDeadline();
  Object.assign(counts, { starts: 0, checks: 0 });
  return { lua, state, counts, define };
}

largeTest("strings of any length survive the growth of the memory, up to its limit", () => {
  const { lua, state } = createLua();
  const texts = [0, 4096, 8192, 1, lua.sizeBytes / 2].map((length) => "\xff".repeat(length));
  for (const text of texts) lua.pushString(state, text);
  assert(texts.every((text, i) => lua.stringAt(state, i + 1) === text));
  const tooLong = "x".repeat(REDIS_SCRIPT_MEMORY_BYTES_MAX / 2);
  assertThrows(() => lua.pushString(state, tooLong), LimitExceeded, "memory limit");
});

Deno.test("a chunk's name and line appear in its errors, also those of JavaScript", () => {
  const { lua, state, define } = createLua();
  const lines = [];
  define("fail", () => {
    lines.push(lua.lineIn(state, "@chunk"), lua.lineIn(state, "@other"));
    lua.fail(state, "failed");
  });
  assert(lua.load(state, "return 1", "@a name that is longer"));
  assert(lua.load(state, "\nfail()", "@chunk"));
  assertEquals([lua.call(state, 0, 0), lua.stringAt(state, -1)], [false, "chunk:2: failed"]);
  assertEquals(lines, [2, undefined]);
});

Deno.test("copying a long string is charged on its way in and on its way out", () => {
  const { lua, state, counts } = createLua();
  lua.pushString(state, "x".repeat(8 * FUEL));
  const { checks } = counts;
  lua.stringAt(state, -1);
  assert(0 < checks && checks < counts.checks);
});

Deno.test("Lua code counts against its slices, and without any against a deadline", async () => {
  const { lua, state, counts } = createLua();
  const loop = `pcall(error) for i = 1, ${3 * FUEL} do end`;
  const slices = createShortSlices();
  lua.load(state, loop, "=test");
  assert(await lua.callInSlices(state, 0, 0, 0, slices));
  assertEquals([slices.rests >= 3, counts.checks], [true, 0]);
  lua.load(state, loop, "=test");
  assert(lua.call(state, 0, 0) && counts.checks >= 3);
});

Deno.test("a slice that ends inside JavaScript pauses the script once, at its return", async () => {
  const { lua, state, define } = createLua();
  const slices = createShortSlices();
  const seen = [];
  define("work", () => (lua.charge(FUEL), seen.push(lua.isRestDue), 0));
  define("look", () => (seen.push(lua.isRestDue, slices.rests), 0));
  lua.load(state, "work() look() look()", "=test");
  await lua.callInSlices(state, 0, 0, 0, slices);
  assertEquals(seen, [true, false, 1, false, 1]);
});

Deno.test("an error handler above JavaScript does not pause, although a pause is due", async () => {
  const { lua, state, define } = createLua();
  const slices = createShortSlices();
  const seen = [];
  define("fail", () => (lua.charge(FUEL), lua.fail(state, "failed")));
  define("look", () => (seen.push(lua.isRestDue, slices.rests), 0));
  lua.load(state, "xpcall(fail, look) look()", "=test");
  await lua.callInSlices(state, 0, 0, 0, slices);
  assertEquals(seen, [false, 0, false, 1]);
});

Deno.test("one JavaScript function may copy as much as the memory limit, across its pauses", async () => {
  const { lua, state, define } = createLua();
  const half = REDIS_SCRIPT_MEMORY_BYTES_MAX / 2;
  const pieceBytes = half / 32;
  let copiedBytes = 0;
  function* copy(sizeBytes) {
    for (copiedBytes = 0; copiedBytes < sizeBytes; copiedBytes += pieceBytes) {
      lua.stringAt(state, 1);
      if (copiedBytes === half) yield;
    }
    return 0;
  }
  define("once", () => lua.runSteps(state, copy(1)));
  define("endless", () => lua.runSteps(state, copy(3 * half)));
  lua.load(state, "once(...) endless(...)", "=test");
  lua.pushString(state, "x".repeat(pieceBytes));
  const slices = { count: () => false, rest: () => Promise.resolve() };
  const error = await lua.callInSlices(state, 1, 0, 0, slices).catch((error) => error);
  assertEquals([error instanceof LimitExceeded, copiedBytes], [true, 2 * half]);
});
