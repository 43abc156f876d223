import { FIXED_SEEDS, runSeeds } from "./seeds.ts";

Deno.test("the odd seeds of the default mix violate no invariant", (t) =>
  runSeeds(t, FIXED_SEEDS.filter((seed) => seed % 2 === 1)));
