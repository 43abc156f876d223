// Test doubles for the units of a node: recorded calls and short command builders.

import { assert } from "@std/assert";
import { failure } from "../../src/node/api/errors.ts";
import { flush } from "../support/virtual_clock.ts";

export const OPTIONS = { forward: "forward", timeoutMs: 1000 } as const;
export const LOST = failure("timeout", "unknown", "the link was lost");
export const OVERLOADED = failure("overloaded", "none", "too much work");

export { flush };

/** Records calls as lists of a name and the arguments that are not functions. */
export class CallLog {
  #calls = [];

  /** Returns a function that records its calls and returns `result`. */
  spy(name, result?) {
    return (...args) => {
      this.#calls.push([name, ...args.filter((arg) => typeof arg !== "function")]);
      return result;
    };
  }

  /** Returns an object with a recording method for each name. */
  spies(...names) {
    return Object.fromEntries(names.map((name) => [name, this.spy(name)]));
  }

  /** Returns the calls since the last `take` or `takeNames`. */
  take() {
    return this.#calls.splice(0);
  }

  takeNames() {
    return this.take().map(([name]) => name);
  }
}

/**
 * Creates an asynchronous function whose calls stay open until the test answers them. `describe`
 * converts a call's arguments to what `open` shows.
 */
export function createStub(describe = (...args) => args) {
  const calls = [];
  const stub = (...args) =>
    new Promise((resolve) => calls.push({ shown: describe(...args), resolve }));
  /** Returns the calls that have no answer yet. */
  stub.open = () => calls.map(({ shown }) => shown);
  /** Answers the oldest calls, one for each result. */
  stub.answer = async (...results) => {
    await flush();
    assert(calls.length >= results.length, `only ${calls.length} calls are open`);
    for (const result of results) calls.shift().resolve(result);
    await flush();
  };
  return stub;
}

/** Returns the promise's value, or "pending" if it still waits for something. */
export async function peek(promise) {
  await flush();
  return await Promise.race([promise, Promise.resolve("pending")]);
}

/** Creates a log that records each line as its fields and its level. */
export function createLog() {
  const lines = [];
  const log = { log: (level, _, fields) => lines.push({ level, ...fields }), with: () => log };
  return { log, lines };
}

export const repeat = (count, create) => Array.from({ length: count }, (_, i) => create(i));
export const responded = (body) => ({ kind: "responded", body });
export const get = (key) => ({ kind: "get", key });
export const exists = (key, exists = true) => ({ target: "exists", key, exists });
export const txn = (then, compares = [], otherwise = []) => (
  { kind: "txn", compares, then, else: otherwise }
);
export const reading = (start) => ({ start, isRange: false, writes: false });
export const writing = (start) => ({ start, isRange: false, writes: true });
export const readingRange = (start, end?) => ({ start, end, isRange: true, writes: false });
export const attemptId = (number, node = "a", boot = 1) => ({ node, boot, number });

/** Returns the response to a write that was applied with `result`. */
export function appliedAs(result, partition = 1, appliedIndex = 7) {
  return { ok: true, partition, applied: { result, appliedIndex, replayed: false }, timeMs: 5 };
}

/** The `CpuPressure` of a cluster that has enough CPU time. */
export const NO_PRESSURE = { timeoutFactor: () => 1, probeFactor: () => 1, isSlow: () => false };
