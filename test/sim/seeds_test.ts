// Replays stored regression schedules. Those in `seeds/` exposed bugs in Pontoon, and those in
// `false_alarms/` caused false positives in the simulator. They are stored as JSON so that changes
// to schedule generation do not affect them.

import { assertEquals } from "@std/assert";
import { runSchedule } from "./run.ts";

function testAll(folder: string, title: string): void {
  const url = new URL(`${folder}/`, import.meta.url);
  const names = [...Deno.readDirSync(url)].map(({ name }) => name).sort();
  for (const name of names) {
    Deno.test(`${title}: ${name}`, async () => {
      const result = await runSchedule(JSON.parse(Deno.readTextFileSync(new URL(name, url))));
      assertEquals(result.failure, undefined);
    });
  }
}

testAll("seeds", "regression schedule passes");
testAll("false_alarms", "former false positive passes");
