// Replaces the oldest machine of a three-node cluster again and again, with no operator's command.
// An argument sets the number of replacements. From 254 on, dead members must make room.

import { assertEquals } from "@std/assert";
import { testSeed } from "../../../support/seed.ts";
import { SeededRandom } from "../../world/random.ts";
import { drawSchedule } from "../../schedule.ts";
import { runFleet } from "./run.ts";

const COUNT = Number(Deno.args[0] ?? 5);

for (const replication of Deno.args.length > 0 ? [Number(Deno.args[1] ?? 3)] : [3, 5]) {
  Deno.test(`a cluster with the factor ${replication} outlives ${COUNT} machines`, async () => {
    const seed = testSeed();
    const random = new SeededRandom(seed);
    const steps = Array.from({ length: COUNT }, (_, i) => {
      // Every third successor starts after its predecessor has been declared dead.
      const successor = { delay: i % 3 === 2 ? 2.5 : 0.3, name: "new", address: "new" };
      return {
        kind: "lose",
        losses: [{ victim: "oldest", isSilent: random.chance(0.5), successor }],
      };
    });
    const { options } = drawSchedule(seed, { theme: "no-operator" });
    const fleet = { places: [{}, {}, {}], steps };
    const shape = { fleet, replication, partitions: 2, deadAfterMs: 1500 };
    const { failure } = await runFleet(
      { seed, options: { ...options, ...shape }, faults: [] },
      false,
    );
    assertEquals(failure, undefined, `seed ${seed}`);
  });
}
