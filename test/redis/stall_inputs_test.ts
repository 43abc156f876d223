// The stall benchmark must cover every row of the command table and the route table.

import { assertEquals } from "@std/assert";
import { httpInputs } from "../../scripts/bench/stalls/http_inputs.ts";
import { FIXTURES, fixturesOf, redisInputs } from "../../scripts/bench/stalls/redis_inputs.ts";
import { ROUTES } from "../../src/http/routes.ts";
import { COMMAND_TABLE } from "../../src/redis/commands/table.ts";

Deno.test("every Redis command has an input in the stall benchmark", () => {
  const inputs = redisInputs();
  assertEquals(
    new Set(inputs.keys()),
    new Set(Array.from(COMMAND_TABLE.all(), ({ name }) => name)),
  );
  const fixtures = [...inputs.values()].flat().flatMap(fixturesOf);
  assertEquals(fixtures.filter((name) => !(name in FIXTURES)), []);
});

Deno.test("every route has an input in the stall benchmark", () => {
  assertEquals([...httpInputs().keys()], ROUTES.map(({ method, path }) => `${method} ${path}`));
});
