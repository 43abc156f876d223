// Tests which seed a test run gets.

import { assert, assertEquals } from "@std/assert";
import { chooseRunSeed } from "../../../scripts/test/seed.ts";

Deno.test("a run has the same seed every time, unless it asks for a new one or names one", () => {
  const countSeeds = (isNew, named) =>
    new Set(Array.from({ length: 5 }, () => chooseRunSeed(isNew, named))).size;
  assertEquals([countSeeds(false, undefined), countSeeds(false, "")], [1, 1]);
  assert(countSeeds(true, undefined) > 1);
  assertEquals([chooseRunSeed(false, "7"), chooseRunSeed(true, "7")], [7, 7]);
});
