// Tests of the tiering section of a node's status and metrics.

import { assertEquals } from "@std/assert";
import { describeTiering, sampleTiering } from "../../../src/node/report/tiering_stats.ts";
import { createHosted, createHosting } from "../fake_members.ts";

const COUNTERS = { fileBytes: 5, coldReads: 6, compactedBytes: 7, repairs: 8, damagedFiles: 9 };
const VIEW = { hotBytes: 920, indexBytes: 80, coldBytes: 4, ...COUNTERS };

function createTiered(state, files, readDuration = { count: 0, sumSeconds: 0 }) {
  const hosted = [createHosted(1), createHosted(2)];
  hosted[0].data.store.cold = { size: 3 };
  const hosting = createHosting(hosted);
  hosting.tiering = {
    activation: { state },
    budget: { isLimited: state === "on", sizeBytes: 2000 },
    valueStore: { stats: () => ({ files, readDuration, liveBytes: 4, ...COUNTERS }) },
  };
  return hosting;
}

Deno.test("tiering is described if it is on or value files remain", () => {
  assertEquals(describeTiering(createTiered("off", 0)), {});
  assertEquals(describeTiering(createTiered("off", 1)), { tiering: { state: "off", ...VIEW } });
  assertEquals(describeTiering(createTiered("on", 0, { count: 4, sumSeconds: 2 })), {
    tiering: { state: "on", budgetBytes: 2000, readMs: 500, ...VIEW },
  });
});

Deno.test("cold keys are summed over the stores that have any", () => {
  assertEquals(sampleTiering(createTiered("on", 1)).coldKeys, 3);
});
