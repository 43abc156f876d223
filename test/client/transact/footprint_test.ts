// Tests how the accesses of earlier runs determine the plan of the next run.

import { assertEquals } from "@std/assert";
import { TRANSACT_KEYS_MAX, TRANSACT_RANGES_MAX } from "../../../src/client/limits.ts";
import { type Accesses, Footprint } from "../../../src/client/transact/footprint.ts";
import { numbered, ROUTING, run } from "./support.ts";

function plan(runs: Accesses[], { isContended = false } = {}) {
  const footprint = new Footprint();
  return runs.map((accesses, i) => {
    footprint.add(accesses, false);
    return footprint.plan(ROUTING as never, i + 1, isContended);
  });
}

Deno.test("a writing transaction reserves all that its runs used after two conflicts", () => {
  const runs = [run(["a"], ["p/1"], ["p"]), run(["b"], [], ["q"])];
  assertEquals(plan(runs), [
    { prefetch: ["a"] },
    {
      prefetch: ["b"],
      reserve: [
        { key: "b", shared: true },
        { key: "p/1", shared: false },
        { key: "a", shared: true },
        { start64: "cC8", end64: "cDA", shared: false },
        { start64: "cS8", end64: "cTA", shared: true },
      ],
    },
  ]);
});

Deno.test("a footprint counts guards as commits, and forgets old ranges at its limit", () => {
  const footprint = new Footprint();
  footprint.add(run([], [], numbered(TRANSACT_RANGES_MAX - 1)), false);
  assertEquals(footprint.commits, false);
  footprint.add(run([], [], ["x"]), true);
  assertEquals(footprint.accesses.ranges.length, TRANSACT_RANGES_MAX);
  footprint.add(run([], [], ["y"]), false);
  assertEquals([footprint.commits, footprint.accesses.ranges.length], [true, 1]);
});

Deno.test("a key stays written after a later run has only read it", () => {
  const footprint = new Footprint();
  footprint.add(run(["a", "b"], ["a"], ["p"]), false);
  footprint.add(run(["a", "b", "c"]), false);
  assertEquals(footprint.accesses, run(["a", "b", "c"], ["a"], ["p"]));
});

Deno.test("at its limit of keys, a footprint keeps those of the last run", () => {
  const footprint = new Footprint();
  footprint.add(run([], ["kept", "forgotten"]), false);
  footprint.add(run(numbered(TRANSACT_KEYS_MAX - 1)), false);
  assertEquals(footprint.accesses.writes, ["kept"]);
});
