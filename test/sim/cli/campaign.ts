// Runs a resumable campaign over a range of seeds: reports progress, saves totals and shrinks
// failures.

import { parseLimits } from "../limits/ranges.ts";
import { takeReached } from "../reach/recorder.ts";
import { WorkerPool } from "./worker_pool.ts";
import { runSchedule, type RunSummary } from "../run.ts";
import { drawSchedule, type FixedFlags, type SimSchedule, toOverrides } from "../schedule.ts";
import { TERMINATION } from "./run_process.ts";
import { shrink } from "./shrink.ts";
import { addTally, formatTally, type Tally } from "../checks/tally.ts";
import { writeReport } from "./report.ts";

/** Flags that apply to every seed of a campaign. `limit` has the syntax of `parseLimits`. */
export type CampaignFlags = FixedFlags & { readonly limit?: string };

/** Campaign progress, stored in `campaign.json` in the output directory. */
export interface CampaignState {
  readonly firstSeed: number;
  readonly lastSeed: number;
  readonly fixed: CampaignFlags;
  nextSeed: number;
  simulatedMs: number;
  wallMs: number;
  operations: number;
  unknown: number;
  undecided: number;
  /** Number of seeds in which a request or an entry read a value file. */
  coldSeeds?: number;
  /** Number of uses of each excuse and waiver. */
  stats?: Tally;
  readonly failures: { readonly seed: number; readonly invariant: string }[];
  /** Number of seeds that reached each probe, for `deno task sim:reach`. */
  reached?: Record<string, number>;
}

/** Runs one schedule at a time. */
export type Runner = (
  schedule: SimSchedule,
) => Promise<RunSummary & { readonly reached?: readonly string[] }>;

/** Runs a schedule in this process, and adds the probes that it reached. */
export const runInProcess: Runner = async (schedule) => {
  // Discard the probes of earlier reruns, such as those of shrinking.
  takeReached();
  return { ...await runSchedule(schedule), reached: takeReached() };
};

/** Generates the schedule for `seed` under a campaign's flags. */
export function drawWithFlags(seed: number, fixed: CampaignFlags): SimSchedule {
  const schedule = drawSchedule(seed, toOverrides(fixed));
  if (fixed.limit === undefined) return schedule;
  const limits = { ...schedule.options.limits, ...parseLimits(fixed.limit) };
  return { ...schedule, options: { ...schedule.options, limits } };
}

export interface CampaignOptions {
  /** Directory for reports and state. If undefined, nothing is written. */
  readonly out: string | undefined;
  readonly minutes: number;
  /** Number of failing seeds after which this invocation stops. */
  readonly failuresMax: number;
  readonly shrink: boolean;
  readonly shrinkMinutes: number;
  /** Returns true if the campaign should stop once the running seeds finish. */
  readonly stopped: () => boolean;
}

const STATE_FILE = "campaign.json";
const SAVE_SEEDS = 20;
/** Maximum seeds per runner that may be running or finished while an earlier seed still runs. */
const AHEAD_MAX = 16;
const PROGRESS_MS = 5000;
const SHRINK_RUNS_MAX = 400;
const MESSAGE_LENGTH = 1500;

export function newCampaign(
  firstSeed: number,
  lastSeed: number,
  fixed: CampaignFlags,
): CampaignState {
  return {
    firstSeed,
    lastSeed,
    fixed,
    nextSeed: firstSeed,
    simulatedMs: 0,
    wallMs: 0,
    operations: 0,
    unknown: 0,
    undecided: 0,
    failures: [],
  };
}

/** Loads the campaign saved in `folder`. Throws if it is missing or has an incompatible format. */
export function loadCampaign(folder: string): CampaignState {
  const state: CampaignState = JSON.parse(Deno.readTextFileSync(`${folder}/${STATE_FILE}`));
  const { firstSeed, lastSeed, nextSeed, fixed } = state;
  if (![firstSeed, lastSeed, nextSeed].every(Number.isSafeInteger) || fixed === undefined) {
    throw new Error(`Cannot resume from ${folder}/${STATE_FILE}: incompatible campaign format`);
  }
  return state;
}

/**
 * Runs the remaining seeds of `state`. Returns true if no seed has failed, including in earlier
 * invocations.
 *
 * Results are consumed in seed order, so the number of runners affects only speed. Schedules may
 * run in this process only if there is a single runner.
 */
export async function runCampaign(
  state: CampaignState,
  options: CampaignOptions,
  runners: readonly Runner[] = [runInProcess],
): Promise<boolean> {
  const startedMs = performance.now();
  const earlierMs = state.wallMs;
  const earlierFailures = state.failures.length;
  const endMs = startedMs + options.minutes * 60_000;
  let reportedMs = startedMs;
  const schedulesLeft = function* (): Generator<SimSchedule, undefined> {
    for (let seed = state.nextSeed; seed <= state.lastSeed; seed++) {
      if (performance.now() >= endMs || options.stopped()) return;
      yield drawWithFlags(seed, state.fixed);
    }
  };
  const openMax = runners.length === 1 ? 1 : runners.length * AHEAD_MAX;
  const pool = new WorkerPool(runners, schedulesLeft(), openMax);
  for (let result = await pool.next(); result !== undefined; result = await pool.next()) {
    state.nextSeed++;
    state.simulatedMs += result.simulatedMs;
    state.operations += result.operations + result.unknown;
    state.unknown += result.unknown;
    if (result.undecided) state.undecided++;
    addTally(state.stats ??= {}, result.stats ?? {});
    if (result.coldReads) state.coldSeeds = (state.coldSeeds ?? 0) + 1;
    for (const name of result.reached ?? []) {
      state.reached ??= {};
      state.reached[name] = (state.reached[name] ?? 0) + 1;
    }
    state.wallMs = earlierMs + performance.now() - startedMs;
    if (result.failure !== undefined) {
      state.failures.push({ seed: result.seed, invariant: result.failure.invariant });
      // The report reruns the seed in this process, which replaces the global clock and timers that
      // the pool and its runners use.
      await pool.pause();
      const replay = replayLine(result.seed, state.fixed);
      await reportFailure(drawWithFlags(result.seed, state.fixed), result, replay, options);
    }
    const done = state.nextSeed > state.lastSeed;
    if (performance.now() - reportedMs > PROGRESS_MS || done) {
      reportedMs = performance.now();
      console.log(progressLine(state, result, endMs - reportedMs));
    }
    if ((state.nextSeed - state.firstSeed) % SAVE_SEEDS === 0) save(state, options.out);
    if (state.failures.length - earlierFailures >= options.failuresMax) break;
  }
  save(state, options.out);
  for (const line of formatTally(state.stats ?? {})) console.log(line);
  if (options.stopped()) {
    const done = state.nextSeed - state.firstSeed;
    console.log(
      `interrupted after ${done} seeds; resume with: deno task sim --resume ${options.out}`,
    );
  }
  return state.failures.length === 0;
}

function save(state: CampaignState, out: string | undefined): void {
  if (out === undefined) return;
  Deno.mkdirSync(out, { recursive: true });
  Deno.writeTextFileSync(`${out}/${STATE_FILE}`, JSON.stringify(state, null, 2) + "\n");
}

function progressLine(state: CampaignState, { traceHash }: RunSummary, leftMs: number): string {
  const done = state.nextSeed - state.firstSeed;
  const total = state.lastSeed - state.firstSeed + 1;
  const wallSeconds = state.wallMs / 1000;
  const simulatedSeconds = state.simulatedMs / 1000;
  const seedsLeftMs = state.wallMs / done * (total - done);
  const left = Math.max(0, Math.min(leftMs, seedsLeftMs)) / 1000;
  return `${done} of ${total} seeds, ${state.failures.length} failed; ` +
    `${(simulatedSeconds / wallSeconds).toFixed(1)} simulated s/s, ` +
    `${(state.operations / simulatedSeconds).toFixed(1)} operations per simulated s ` +
    `(${state.unknown} unknown, ${state.undecided} histories undecided); ` +
    (state.coldSeeds ? `${state.coldSeeds} seeds read cold values; ` : "") +
    `trace ${traceHash}; ${duration(left)} left`;
}

function duration(seconds: number): string {
  return seconds < 90 ? `${Math.ceil(seconds)} s` : `${Math.ceil(seconds / 60)} min`;
}

/** Returns the command that replays `seed`. */
export function replayLine(seed: number, fixed: CampaignFlags): string {
  const flags = Object.entries(fixed).map(([name, value]) => ` --${name} ${value}`);
  return `deno task sim --seed ${seed}${flags.join("")}`;
}

/** Prints a failure and its replay command, shrinks it if requested, and writes a report. */
export async function reportFailure(
  schedule: SimSchedule,
  { failure }: RunSummary,
  replay: string,
  options: CampaignOptions,
): Promise<void> {
  if (failure === undefined) return;
  const { invariant, message } = failure;
  console.log(`seed ${schedule.seed} FAILED (${invariant}): ${message.slice(0, MESSAGE_LENGTH)}`);
  console.log(`  replay: ${replay}`);
  // Rerunning a schedule that hung or killed its worker would do the same to this process.
  if (invariant === TERMINATION) return;
  let smallest = schedule;
  if (options.shrink) {
    const untilMs = performance.now() + options.shrinkMinutes * 60_000;
    let last = "";
    smallest = await shrink(schedule, invariant, {
      runsMax: SHRINK_RUNS_MAX,
      stopped: () => performance.now() > untilMs || options.stopped(),
      onProgress: (smaller, runs) => {
        const size = sizeOf(smaller);
        if (size !== last) console.log(`  after ${runs} runs: ${size}`);
        last = size;
      },
    });
  }
  if (options.out === undefined) return;
  const folder = `${options.out}/seed-${schedule.seed}`;
  writeReport(folder, smallest, await runSchedule(smallest, { record: true }));
  console.log(
    `  report saved in ${folder}; replay: deno task sim --schedule ${folder}/schedule.json`,
  );
}

function sizeOf({ faults, options }: SimSchedule): string {
  const { nodes, partitions, clients, keys, safetyMs, operationsMax } = options;
  return `${faults.length} faults, ${nodes} nodes, ${partitions} partitions, ${clients} clients, ` +
    `${keys} keys, ${safetyMs} ms` +
    (operationsMax === undefined ? "" : `, ${operationsMax} operations`);
}
