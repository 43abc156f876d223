// Tests the verdicts on one member, for scripted and for random sequences of outages.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { MemberHistory } from "../../../../src/node/cluster/health/member_history.ts";
import { scale } from "../../../support/scale.ts";
import { testSeed } from "../../../support/seed.ts";

/** `--dead-after` in seconds, which is also the unit of all durations here. */
const DEAD_AFTER = 60;
const FAULTS = ["unreachable", "starting", "stalled", "full"];

/** Plays phases of `[state, seconds]` to a member that has worked, and lists each verdict. */
function play(phases, isObserverSteady = true) {
  const history = new MemberHistory(1000 * DEAD_AFTER);
  const verdicts = [];
  for (const [state, seconds] of [["working", 1], ...phases]) {
    const isSilent = state === "unreachable";
    for (let i = 0; i < seconds; i++) {
      history.observe({ state, isSilent, isConnected: !isSilent, isObserverSteady }, 1000);
      const { deadMs, hasFailed, isUnreliable } = history;
      const verdict = deadMs !== undefined ? "dead" : hasFailed ? "failed" : "";
      verdicts.push({ state, verdict: verdict || (isUnreliable ? "unreliable" : "sound") });
    }
  }
  return { history, verdicts, changes: [...new Set(verdicts.map(({ verdict }) => verdict))] };
}

const repeat = (count, ...phases) => Array(count).fill(phases).flat();
const check = (...args) =>
  fc.assert(fc.property(...args), { seed: testSeed(), numRuns: scale(20, 200) });
const seconds = (min, max) => fc.integer({ min, max });
const outage = (max) => fc.tuple(fc.constantFrom(...FAULTS), seconds(1, max));
const anyPhases = fc.array(
  fc.tuple(fc.constantFrom("working", ...FAULTS), seconds(1, 2 * DEAD_AFTER)),
  { maxLength: 20 },
);

Deno.test("a silent member is dead, and one that responds without working has failed", () => {
  assertEquals(play([["unreachable", 2 * DEAD_AFTER]]).changes, ["sound", "dead"]);
  for (const state of ["starting", "stalled", "full"]) {
    assertEquals(play([[state, 2 * DEAD_AFTER]]).changes, ["sound", "failed"]);
  }
  assertEquals(play(repeat(20, ["unreachable", 2], ["starting", 3])).changes, ["sound", "failed"]);
});

Deno.test("a member that works between its crashes is unreliable, and never dead", () => {
  const { changes, history } = play(repeat(12, ["unreachable", 10], ["working", 20]));
  assertEquals([changes, history.isDown], [["sound", "unreliable"], false]);
});

Deno.test("a member in a crash loop has failed only if it is down for most of the time", () => {
  const fails = (down, worked) =>
    play(repeat(40, ["unreachable", down], ["working", worked])).changes.includes("failed");
  assertEquals([fails(5, 1), fails(50, 5), fails(2, 8), fails(50, 20)], [true, true, false, false]);
  assert(play(repeat(40, ["unreachable", 5], ["working", 1])).history.hasFailed, "while it works");
});

Deno.test("a slow start after a timely return is no failure", () => {
  assertEquals(play([["unreachable", 50], ["starting", 50], ["working", 1]]).changes, ["sound"]);
});

Deno.test("lost links count against a member only while the observer's network is steady", () => {
  const { changes, history } = play(repeat(50, ["unreachable", 10], ["working", 2]), false);
  assertEquals([changes, history.isRecovering], [["sound"], false]);
});

Deno.test("three outages cost no replica, however close together they are", async () => {
  const cycle = fc.tuple(outage(DEAD_AFTER - 1), seconds(1, 2 * DEAD_AFTER));
  await check(fc.array(cycle, { maxLength: 3 }), (cycles) => {
    const phases = cycles.flatMap(([outage, worked]) => [outage, ["working", worked]]);
    assertEquals(play(phases).changes, ["sound"]);
  });
});

Deno.test("outages that are --dead-after apart never add up", async () => {
  await check(fc.array(outage(DEAD_AFTER - 1), { maxLength: 20 }), (outages) => {
    const phases = outages.flatMap((outage) => [outage, ["working", DEAD_AFTER]]);
    assertEquals(play(phases).changes, ["sound"]);
  });
});

Deno.test("a member that works is not down, and --dead-after of work clears any past", async () => {
  await check(anyPhases, (phases) => {
    const { history, verdicts } = play([...phases, ["working", DEAD_AFTER]]);
    let worked = 0;
    for (const { state, verdict } of verdicts) {
      worked = state === "working" ? worked + 1 : 0;
      // A crash loop's verdict outlasts a moment of work.
      assert(worked === 0 || verdict !== "dead" && (verdict !== "failed" || worked < 10), verdict);
    }
    const { isDown, isProven, isRecovering, keepsFailing } = history;
    assertEquals([isDown, isProven, isRecovering, keepsFailing], [false, true, false, false]);
  });
});

Deno.test("every pattern of failures that never lets a member be proven ends in a verdict", async () => {
  const cycle = fc.tuple(outage(2 * DEAD_AFTER), seconds(0, DEAD_AFTER - 1));
  await check(fc.array(cycle, { minLength: 1, maxLength: 4 }), (cycles) => {
    const phases = cycles.flatMap(([outage, worked]) => [outage, ["working", worked]]);
    const { verdicts } = play(repeat(DEAD_AFTER + 1, ...phases));
    assert(verdicts.some(({ verdict }) => verdict !== "sound"));
  });
});
