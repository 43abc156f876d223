// Tests how `bench growth` judges the costs of a request at three sizes.

import { assertEquals, assertMatch } from "@std/assert";
import { acceptLimit, findExcess } from "../../scripts/bench/growth/complexity.ts";

const cost = (cpuUs, error) => ({ cpuUs, loggedBytes: 100, error });

Deno.test("a cost may grow with the size only where that is allowed", () => {
  const linear = [cost(100), cost(1000), cost(10_000)];
  assertEquals([findExcess(linear, false), findExcess(linear, true)], ["CPU time", undefined]);
  assertEquals(findExcess([cost(100), cost(120), cost(150)], false), undefined);
});

Deno.test("a request that only a larger cluster rejects fails, however little that costs", () => {
  for (const isLinear of [false, true]) {
    for (const [medium, large] of [[undefined, "ERR"], ["ERR", "ERR"], ["ERR", undefined]]) {
      const costs = [cost(100), cost(100, medium), cost(100, large)];
      assertMatch(findExcess(costs, isLinear), /rejected/);
    }
  }
});

Deno.test("a request that fails at every size is judged by its cost", () => {
  assertEquals(findExcess([100, 100, 100].map((us) => cost(us, "404")), false), undefined);
  assertEquals(findExcess([100, 100, 900].map((us) => cost(us, "404")), false), "CPU time");
});

Deno.test("a documented limit excuses only its own error on its own input", () => {
  const judge = (label, error) =>
    findExcess(
      [cost(100), cost(100), cost(100, error)].map((one) => acceptLimit(label, one)),
      true,
    );
  assertEquals(judge("GET /key/%40stream", "409"), undefined);
  assertMatch(judge("GET /key/%40stream", "503"), /rejected/);
  assertMatch(judge("GET /keys?limit=4", "409"), /rejected/);
});
