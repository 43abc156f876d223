// Runs the access rounds, which few random seeds draw together with tokens. They check read-only
// prefixes on a cluster with faults, whose nodes forward the token's requests.

import { assertEquals } from "@std/assert";
import { runSchedule } from "../../run.ts";
import { drawSchedule } from "../../schedule.ts";

Deno.test("a token keeps to its read-only prefixes through faults", async () => {
  const drawn = drawSchedule(1, { theme: "api-model" });
  const api = { ...drawn.options.api, rounds: ["access"] };
  const options = { ...drawn.options, tokens: true, limits: undefined, api };
  assertEquals((await runSchedule({ ...drawn, options })).failure, undefined);
});
