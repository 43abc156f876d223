// Briefly fuzzes every in-process surface with a random seed, and replays the regression corpus.
// `deno task fuzz` runs longer campaigns.

import { assertEquals } from "@std/assert";
import { SeededRandom } from "../sim/world/random.ts";
import { testSeed } from "../support/seed.ts";
import { record } from "./recording.ts";
import { generateInput, runCase } from "./surface.ts";
import { surfacesOf } from "./surfaces.ts";

/** Limits per surface. A run stops at whichever is reached first. */
const CASES_MAX = 2000;
const MS_MAX = 500;
const CORPUS = new URL("corpus/", import.meta.url);

const seed = testSeed();
const surfaces = surfacesOf(await record());

for (const surface of surfaces) {
  Deno.test(`${surface.name}: every input is accepted or rejected with a documented error`, async () => {
    const endMs = performance.now() + MS_MAX;
    for (let i = 0; i < CASES_MAX && performance.now() < endMs; i++) {
      const random = new SeededRandom(`${seed}/${surface.name}/${i}`);
      const finding = await runCase(surface, generateInput(surface, random));
      if (finding === undefined) continue;
      throw new Error(`deno task fuzz --seed ${seed} --surface ${surface.name}: case ${i}`, {
        cause: finding.error,
      });
    }
  });
}

Deno.test("inputs in the regression corpus no longer fail", async () => {
  for (const { name } of Deno.readDirSync(CORPUS)) {
    const surface = surfaces.find((one) => one.name === name.split("-")[0]);
    if (surface === undefined) continue;
    const finding = await runCase(surface, Deno.readFileSync(new URL(name, CORPUS)));
    assertEquals(finding?.error, undefined, name);
  }
});
