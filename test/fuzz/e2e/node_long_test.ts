// Briefly fuzzes a real node's ports and peer links while a canary client writes and reads.

import { SeededRandom } from "../../sim/world/random.ts";
import { testSeed } from "../../support/seed.ts";
import { nodeSurfaces } from "../node_surface.ts";
import { record } from "../recording.ts";
import { generateInput, runCase } from "../surface.ts";

const CASES = 150;
/**
 * Case counts for slow targets: bad datagrams drop the link, and some responses make clients wait.
 */
const CASES_OF: Readonly<Record<string, number>> = { peerdatagrams: 10, leavers: 60 };

Deno.test("fuzzed input on a node's ports and links does not affect other clients", async () => {
  const seed = testSeed();
  const surfaces = nodeSurfaces(await record());
  try {
    for (const surface of surfaces) {
      const cases = CASES_OF[surface.name] ?? CASES;
      for (let i = 0; i < cases; i++) {
        const random = new SeededRandom(`${seed}/${surface.name}/${i}`);
        const finding = await runCase(surface, generateInput(surface, random));
        if (finding !== undefined) {
          throw new Error(`seed ${seed}, ${surface.name}, case ${i}`, { cause: finding.error });
        }
      }
    }
  } finally {
    for (const surface of surfaces) await surface.close?.();
  }
});
