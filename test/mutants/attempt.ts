// Mutation testing worker: runs simulator schedules and seeds until one fails. `runner.ts` starts
// it in a mutated source tree. It reads an `Attempt` as JSON from standard input and prints an
// `Outcome` as the last line of standard output.

import { runSchedule } from "../sim/run.ts";
import { drawSchedule, type SimSchedule } from "../sim/schedule.ts";
import { reseed, shrink } from "../sim/cli/shrink.ts";
import { isThemeName } from "../sim/themes/table.ts";
import type { Kill } from "./types.ts";

/** The work to run: first the schedules, then the seeds of `theme`, then the other seeds. */
export interface Attempt {
  readonly schedules: readonly SimSchedule[];
  /**
   * Number of seeds with which each schedule runs, starting with its own. A schedule fixes options
   * and faults, but any change to the product or the workload changes what one seed does with them.
   */
  readonly replays?: number;
  /** Highest seed to try, starting from 1. */
  readonly seeds: number;
  readonly theme?: string | undefined;
  /** Time after which no further seed is started. */
  readonly minutes: number;
  /** Maximum runs for shrinking a failing schedule. 0 disables shrinking. */
  readonly shrinkRuns: number;
}

export type Outcome =
  | {
    readonly kind: "killed";
    readonly kill: Kill;
    readonly message: string;
    /** Whether one of the given schedules killed, rather than a new seed. */
    readonly isReplay: boolean;
  }
  | { readonly kind: "survived"; readonly seeds: number; readonly operations: number };

const SHRINK_MS_MAX = 8000;
const REPLAYS_DEFAULT = 40;

/** Yields the schedules in order. It regenerates them in each pass instead of storing thousands. */
function* inOrder(input: Attempt): Generator<SimSchedule> {
  const { schedules, replays = REPLAYS_DEFAULT, seeds, theme } = input;
  for (let i = 0; i < replays; i++) yield* schedules.map((schedule) => reseed(schedule, i));
  const all = Array.from({ length: seeds }, (_, i) => i + 1);
  if (theme !== undefined && isThemeName(theme)) {
    for (const seed of all) yield drawSchedule(seed, { theme });
  }
  for (const seed of all) {
    const schedule = drawSchedule(seed);
    if (theme === undefined || schedule.theme !== theme) yield schedule;
  }
}

async function attempt(input: Attempt): Promise<Outcome> {
  const { schedules, replays = REPLAYS_DEFAULT, minutes, shrinkRuns } = input;
  const endMs = performance.now() + minutes * 60_000;
  let operations = 0;
  let count = 0;
  for (const schedule of inOrder(input)) {
    if (count >= schedules.length && performance.now() > endMs) break;
    count++;
    const result = await runSchedule(schedule);
    operations += result.operations;
    if (result.failure === undefined) continue;
    const by = result.failure.invariant;
    const untilMs = performance.now() + SHRINK_MS_MAX;
    const smallest = shrinkRuns === 0 ? schedule : await shrink(schedule, by, {
      runsMax: shrinkRuns,
      stopped: () => performance.now() > untilMs,
      onProgress: () => {},
    });
    const { events, simulatedMs, failure } = smallest === schedule
      ? result
      : await runSchedule(smallest);
    const { seed } = schedule;
    const kill = { by, seed, seeds: count, events, simulatedMs: Math.round(simulatedMs) };
    return {
      kind: "killed",
      kill: { ...kill, schedule: smallest },
      message: (failure ?? result.failure).message,
      isReplay: count <= schedules.length * replays,
    };
  }
  return { kind: "survived", seeds: count, operations };
}

const order: Attempt = JSON.parse(await new Response(Deno.stdin.readable).text());
console.log(JSON.stringify(await attempt(order)));
