// Tests the binding to Lua's C API: its stack, its memory limits and its accounting of fuel.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { REDIS_SCRIPT_MEMORY_BYTES_MAX } from "../../../src/base/limits.ts";
import { GLOBALS, Interpreter, LuaType } from "../../../src/redis/lua/interpreter.ts";
import { LimitExceeded } from "../../../src/redis/lua/limits.ts";
import { createShortSlices, INTERPRETER_OPTIONS } from "./evaluate.ts";

const FUEL = 20_000;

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

Deno.test("fields are set and read through absolute, relative and pseudo indexes", () => {
  const { lua, state } = createLua();
  assertEquals(lua.top(state), 0);
  lua.pushTable(state);
  lua.pushTable(state);
  for (const [at, value] of [[2, 5], [-3, 6], [GLOBALS, 7]]) {
    lua.pushNumber(state, value);
    lua.setField(state, at, "f");
  }
  const values = [1, 2, -2, GLOBALS].map((at) => {
    lua.field(state, at, "f");
    const value = lua.numberAt(state, -1);
    lua.setTop(state, -2);
    return value;
  });
  assertEquals(values, [6, 5, 6, 7]);
});

Deno.test("strings of any length survive the growth of the memory, up to its limit", () => {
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

Deno.test("a reference keeps its value", () => {
  const { lua, state } = createLua();
  lua.pushNull(state);
  const reference = lua.createReference(state);
  lua.pushReference(state, reference);
  assertEquals([lua.top(state), lua.typeAt(state, 1)], [1, LuaType.LightUserdata]);
});

Deno.test("one deadline is checked after each portion of fuel, until it is reset", () => {
  const { lua, counts } = createLua();
  lua.charge(FUEL);
  lua.charge(FUEL - 1);
  assertEquals(counts, { starts: 1, checks: 1 });
  lua.charge(1);
  assertEquals(counts, { starts: 1, checks: 2 });
  lua.resetDeadline();
  lua.charge(FUEL);
  assertEquals(counts, { starts: 2, checks: 3 });
});

Deno.test("copying a long string is charged on its way in, inside Lua, and on its way out", () => {
  const { lua, state, counts } = createLua();
  lua.pushString(state, "x".repeat(8 * FUEL));
  assertEquals(counts.checks, 2);
  lua.stringAt(state, -1);
  assertEquals(counts.checks, 3);
});

Deno.test("a call and each of its pauses start a new deadline", async () => {
  const { lua, state, counts, define } = createLua();
  define("work", () => (lua.charge(FUEL), 0));
  define("wait", () => lua.suspend(state, Promise.resolve(), () => 0));
  lua.load(state, "work() work() wait() work()", "=test");
  lua.charge(FUEL);
  let portions = 0;
  assert(await lua.callInSlices(state, 0, 0, 0, { count: () => void portions++ }));
  lua.charge(FUEL);
  assertEquals([counts, portions], [{ starts: 4, checks: 5 }, 3]);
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
