// Upgrades the source of a tool while the tool runs, so that it reads changes of both feature levels.

import { assertEquals, assertMatch } from "@std/assert";
import { drawSchedule } from "../../schedule.ts";
import { runTools } from "./run.ts";

/** For each command, a seed whose operator lets it follow the source for long enough. */
const SEEDS = { backup: 8, follow: 2 };

for (const [route, seed] of Object.entries(SEEDS)) {
  Deno.test(`kv ${route} copies exactly across a raise of the feature level`, async () => {
    const schedule = drawSchedule(seed, { theme: "tools" });
    const shape = { nodes: 1, partitions: 2 };
    const calm = { lossChance: 0, stallChance: 0, interruptChance: 0, lostOutcomeChance: 0 };
    const writes = { valueSizeBytesMax: 1024 * 1024, writeShare: 1, latencyFactor: 1 };
    const tools = { route, target: shape, ...calm, ...writes };
    const options = { ...shape, limits: {}, tiering: undefined, isSourceOld: true, tools };
    const { failure, lines } = await runTools({
      ...schedule,
      options: { ...schedule.options, ...options },
      faults: [{ kind: "upgrade", atMs: 100, node: 0, downMs: 10 }],
    }, true);
    assertEquals(failure, undefined);
    const steps = lines.flatMap((line) => /\$ kv \w+|level raised|ended with \d+/.exec(line) ?? []);
    assertMatch(steps.join(), new RegExp(`kv ${route},level raised,ended with 0`));
  });
}
