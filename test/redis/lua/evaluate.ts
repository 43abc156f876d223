// Runs Lua scripts on an engine with a fake host, without a server.

import { assertEquals } from "@std/assert";
import { Engine } from "../../../src/redis/lua/engine.ts";
import { preloadInterpreter } from "../../../src/redis/lua/scripts.ts";
import { show } from "../commands/calls.ts";

export const INTERPRETER_OPTIONS = {
  module: await preloadInterpreter(),
  wallMs: () => 0,
  startDeadline: () => ({ check() {} }),
};

export function createEngine(more = {}) {
  return new Engine({ ...INTERPRETER_OPTIONS, sha1Hex: (text) => `sha1 of ${text}`, ...more });
}

/** Creates a host that replies with a command's arguments, and never requests a pause. */
export function createHost(more = {}) {
  return {
    slices: { count: () => false },
    call: (words) => words,
    log() {},
    drawSeed: () => 1,
    ...more,
  };
}

/**
 * Creates time slices that end with every portion of fuel. `overrunMax` is the largest number of
 * portions that a script has used between two pauses.
 */
export function createShortSlices() {
  let portions = 0;
  const slices = {
    rests: 0,
    overrunMax: 0,
    count() {
      slices.overrunMax = Math.max(slices.overrunMax, ++portions);
      return true;
    },
    rest() {
      slices.rests++;
      portions = 0;
      return Promise.resolve();
    },
  };
  return slices;
}

const digests = new Map();

export function toScript(text) {
  if (!digests.has(text)) digests.set(text, `d${digests.size}`);
  return { digest: digests.get(text), text };
}

/** Engine shared by most tests. It isolates scripts from each other. */
export const engine = createEngine();

/** Returns a script's reply as `plain` shows it, and an error without its position. */
export function evaluate(text, { values = [], ...host } = {}) {
  const reply = show(engine.run(toScript(text), [], values, createHost(host)));
  if (typeof reply !== "string" || !reply.startsWith("error: ")) return reply;
  return reply.replace(/ERR user_script:\d+: /, "").replace(/ script: d\d+, on \S+$/, "");
}

/** Returns the number of portions of fuel that a script uses on the argument `value`. */
export function countPortions(text, value) {
  let portions = 0;
  evaluate(text, { values: [value], slices: { count: () => void portions++ } });
  return portions;
}

/** Defines a test of rows with a script and its result. */
export function defineResults(name, rows) {
  const fn = () => assertEquals(rows.map(([text]) => [text, evaluate(text)]), rows);
  return { name, fn };
}
