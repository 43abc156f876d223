// Tests of the thresholds of a node's memory budget.

import { assertEquals } from "@std/assert";
import { MemoryBudget } from "../../../../src/node/hosting/tiering/memory_budget.ts";

Deno.test("a budget has headroom, is exceeded and is overrun at exact thresholds", () => {
  const budget = new MemoryBudget(6400);
  const states = [6300, 6301, 6400, 6401, 6800, 6801].map((usedBytes) => {
    budget.usedBytes = usedBytes;
    return ["hasHeadroom", "isExceeded", "isOverrun"].filter((name) => budget[name]).join();
  });
  assertEquals(states, ["hasHeadroom", "", "", "isExceeded", "isExceeded", "isExceeded,isOverrun"]);
  assertEquals([budget.isLimited, new MemoryBudget(Infinity).isLimited], [true, false]);
});

Deno.test("the budget in effect stays between zero and the configured size", () => {
  const budget = new MemoryBudget(6400);
  for (const [limitBytes, effectiveBytes] of [[100, 100], [-1, 0], [9000, 6400]]) {
    budget.lowerTo(limitBytes);
    const isExceeded = [0, 1].map((
      more,
    ) => (budget.usedBytes = effectiveBytes + more, budget.isExceeded));
    assertEquals(isExceeded, [false, true]);
  }
});
