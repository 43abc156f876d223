// Tests how long a node waits for gathered leaders after it has been unfit to lead.

import { assert, assertEquals } from "@std/assert";
import { LeadershipBackoff } from "../../../../src/node/cluster/placement/leadership_backoff.ts";
import { ALL_HEALTHY } from "../../../../src/partition/mod.ts";

const MINUTE_MS = 60_000;
const MEMBERS = [{ nodeId: "a" }, { nodeId: "b" }];

/** Returns a function that makes node `a` fail, and counts the minutes for which it then waits. */
function createFailures(impairment) {
  const backoff = new LeadershipBackoff();
  let nowMs = 0;
  const update = (status) => backoff.update(MEMBERS, status, nowMs += MINUTE_MS);
  return (fitMinutes) => {
    for (let i = 0; i < 3; i++) assertEquals([...update({ ...ALL_HEALTHY, ...impairment })], ["a"]);
    return Array.from({ length: fitMinutes }, () => update(ALL_HEALTHY).size).filter(Boolean)
      .length;
  };
}

Deno.test("a node waits longer after each failure of any kind, until it gets no leaders", () => {
  for (const kind of ["down", "recovering", "full", "slow", "linkCosts"]) {
    const fail = createFailures({ [kind]: new Set("a") });
    const waits = Array.from({ length: 8 }, () => fail(20));
    assertEquals([waits[0], waits.at(-1)], [0, 20]);
    assertEquals(waits, waits.toSorted((a, b) => a - b));
  }
});

Deno.test("an hour without a failure ends any wait, and clears the node's past", () => {
  const fail = createFailures({ down: new Set("a") });
  for (let i = 0; i < 2000; i++) fail(1);
  assert(fail(60) < 60);
  assertEquals(fail(1), 0);
});
