// Runs the full simulation on a fixed batch of seeds and on the schedules that killed mutants, and
// checks that a run is deterministic.

import { assert, assertEquals } from "@std/assert";
import { readKills } from "../../../mutants/kills.ts";
import { FAULT_KINDS } from "../../faults/faults.ts";
import { runSchedule } from "../../run.ts";
import { drawSchedule, type SimSchedule } from "../../schedule.ts";
import { isApiTheme } from "../../themes/table.ts";

const FIRST_SEED = 3;
/** Event limit that selects the shorter stored mutant kills. */
const KILL_EVENTS_MAX = 2500;

/** Returns schedules that together cover every fault kind. Each adds at least one new kind. */
function batch(): SimSchedule[] {
  const missing = new Set<string>(FAULT_KINDS);
  const schedules: SimSchedule[] = [];
  for (let seed = FIRST_SEED; missing.size > 0; seed++) {
    const schedule = drawSchedule(seed);
    // This process has constant limits.
    if (isApiTheme(schedule.theme)) continue;
    const brought = schedule.faults.filter(({ kind }) => missing.delete(kind));
    if (brought.length > 0) {
      schedules.push({ ...schedule, options: { ...schedule.options, aftermath: undefined } });
    }
  }
  return schedules;
}

Deno.test("a batch of seeds covering every fault kind passes and replays deterministically", async () => {
  let operations = 0;
  for (const [i, schedule] of batch().entries()) {
    const result = await runSchedule(schedule);
    assertEquals(result.failure, undefined, `replay: deno task sim --seed ${schedule.seed}`);
    operations += result.operations;
    if (i >= 2) continue;
    const { traceHash, events } = await runSchedule(schedule, { record: true });
    assertEquals([traceHash, events], [result.traceHash, result.events], `seed ${schedule.seed}`);
  }
  assert(operations > 700, `only ${operations} operations completed`);
});

Deno.test("schedules that kill mutants pass on the unmodified code", async () => {
  const kills = Object.entries(readKills()).filter(([, kill]) => kill.events <= KILL_EVENTS_MAX);
  for (const [name, { schedule }] of kills) {
    // This process has constant limits.
    if (schedule.options.limits !== undefined) continue;
    assertEquals((await runSchedule(schedule)).failure, undefined, `schedule that kills ${name}`);
  }
});
