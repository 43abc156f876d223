// Replays stored regression schedules. Those in `seeds/` exposed bugs in Pontoon, and those in
// `false_alarms/` caused false positives in the simulator. They are stored as JSON so that changes
// to schedule generation do not affect them.

import { assertEquals } from "@std/assert";
import { runSchedule, type RunSummary } from "./run.ts";
import { RunProcess } from "./run_process.ts";
import type { SimSchedule } from "./schedule.ts";

/** Runs `schedule`, in a child process if it needs the import map that makes limits mutable. */
async function replay(schedule: SimSchedule): Promise<RunSummary> {
  if (schedule.options.limits === undefined) return await runSchedule(schedule);
  const process = new RunProcess();
  try {
    return await process.run(schedule);
  } finally {
    await process.end();
  }
}

function testAll(folder: string, title: string): void {
  const url = new URL(`${folder}/`, import.meta.url);
  const names = [...Deno.readDirSync(url)].map(({ name }) => name).sort();
  for (const name of names) {
    Deno.test(`${title}: ${name}`, async () => {
      const result = await replay(JSON.parse(Deno.readTextFileSync(new URL(name, url))));
      assertEquals(result.failure, undefined);
    });
  }
}

testAll("seeds", "regression schedule passes");
testAll("false_alarms", "former false positive passes");
