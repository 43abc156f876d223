// Tests every transition of the memory guard's state machine.

import { assertEquals } from "@std/assert";
import {
  decideMemoryState,
  DRAIN_MS,
  EXCESS_MS_MAX,
  INITIAL_STATE,
  isDrained,
} from "../../../src/node/pressure/memory_state.ts";

const NOW_MS = 100_000;
const PHASES = ["ok", "short", "evicting", "freeing", "confirming", "full"];
const CALM = { nowMs: NOW_MS, heldFill: 0.5, liveFill: 0.5, excess: "none" };
const fill = (liveFill) => ({ heldFill: liveFill, liveFill });
const LASTING = { excess: "unexplained", excessSinceMs: NOW_MS - EXCESS_MS_MAX - 1 };

/** A sample, the phase that follows any phase but `full`, and the phase that follows `full`. */
const TRANSITIONS = [
  ["ample memory", fill(0.89), "ok", "ok"],
  ["little memory", fill(0.9), "short", "short"],
  ["garbage beyond the limit", { heldFill: 1.1 }, "short", "short"],
  ["data just below the resume level", fill(0.94), "short", "short"],
  ["data at the resume level", fill(0.95), "short", "full"],
  ["data at the limit", fill(1), "confirming", "full"],
  ["confirmed data at the limit", { ...fill(1), isConfirmed: true }, "full", "full"],
  ["confirmed data below the limit", { ...fill(0.99), isConfirmed: true }, "short", "full"],
  ["data at the limit, and an excess", { ...fill(1), excess: "accounted" }, "confirming", "full"],
  ["a new excess", { excess: "unexplained" }, "freeing", "freeing"],
  ["an excess just in time", { ...LASTING, nowMs: NOW_MS - 1 }, "freeing", "freeing"],
  ["a lasting excess", LASTING, "confirming", "full"],
  ["a confirmed lasting excess", { ...LASTING, isConfirmed: true }, "full", "full"],
  ["a lasting excess of the accounts", { ...LASTING, excess: "accounted" }, "freeing", "freeing"],
  ["an excess that has passed", { ...LASTING, excess: "none" }, "ok", "ok"],
  ["a cache below the limit", { ...fill(0.99), canEvict: true }, "short", "short"],
  [
    "a cache at the limit",
    { ...fill(1), canEvict: true, isConfirmed: true },
    "evicting",
    "evicting",
  ],
  ["a cache with a lasting excess", { ...LASTING, canEvict: true }, "freeing", "freeing"],
];

function step(phase, { excessSinceMs, ...sample }) {
  const previous = { ...INITIAL_STATE, phase, sinceMs: 7, excessSinceMs };
  return decideMemoryState(Object.freeze(previous), { ...CALM, ...sample });
}

Deno.test("every phase follows the table, and keeps its start while it lasts", () => {
  for (const [name, sample, next, afterFull] of TRANSITIONS) {
    for (const from of PHASES) {
      const expected = from === "full" ? afterFull : next;
      const { phase, sinceMs } = step(from, sample);
      const startMs = expected === from ? 7 : sample.nowMs ?? NOW_MS;
      assertEquals([phase, sinceMs], [expected, startMs], `${name}, from ${from}`);
    }
  }
});

Deno.test("the time of an excess runs only while no account explains it", () => {
  const sinceMs = (excess, excessSinceMs) => step("ok", { excess, excessSinceMs }).excessSinceMs;
  assertEquals([sinceMs("unexplained"), sinceMs("unexplained", 5)], [NOW_MS, 5]);
  assertEquals([sinceMs("accounted", 5), sinceMs("none", 5)], [undefined, undefined]);
});

Deno.test("writes wait unread during a confirmation and an excess, unless that lasts", () => {
  const cases = [
    ["ok", fill(1), true],
    ["ok", { excess: "accounted" }, true],
    ["full", { ...fill(1), excess: "unexplained" }, true],
    ["full", LASTING, false],
    ["full", fill(1), false],
    ["ok", { ...fill(1), canEvict: true }, false],
    ["ok", {}, false],
  ];
  for (const [from, sample, isDraining] of cases) {
    assertEquals(step(from, sample).isDraining, isDraining, JSON.stringify([from, sample]));
  }
});

Deno.test("only a pause for live data confirms the overhead, once writes in flight have ended", () => {
  const drainedAt = (nowMs) => PHASES.filter((phase) => isDrained({ phase, sinceMs: 0 }, nowMs));
  assertEquals([drainedAt(DRAIN_MS - 1), drainedAt(DRAIN_MS)], [[], ["evicting", "confirming"]]);
});
