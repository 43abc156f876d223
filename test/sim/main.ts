// Command line entry point of the deterministic simulator (`deno task sim`).

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { TextLineStream } from "@std/streams";
import {
  type CampaignFlags,
  type CampaignOptions,
  type CampaignState,
  drawWithFlags,
  loadCampaign,
  newCampaign,
  replayLine,
  reportFailure,
  runCampaign,
} from "./cli/campaign.ts";
import { defaultJobs } from "./cli/launch.ts";
import { parseLimits } from "./limits/ranges.ts";
import { writeReport } from "./cli/report.ts";
import { runSchedule } from "./run.ts";
import { RunProcess } from "./cli/run_process.ts";
import { ShapeError, type SimSchedule } from "./schedule.ts";
import { formatTally } from "./checks/tally.ts";
import { ALL_THEMES, isThemeName, measureShare } from "./themes/table.ts";
import { withCurrentNames } from "./cli/released_names.ts";

const THEME_SHARES = [...ALL_THEMES, undefined]
  .map((name) =>
    `  ${(name ?? "(none)").padEnd(24)}${(100 * measureShare(name)).toFixed(1).padStart(5)} %`
  );

const HELP = `Usage: deno task sim [options]

Runs the deterministic simulator on a range of seeds and reports the seeds that fail.

  --seeds A..B      Range of seeds to run [1..100]
  --seed N          Run one seed; with --out, save its events, schedule, calls and diagram
  --schedule FILE   Run a schedule saved by a failing seed
  --minutes M       Stop after M minutes
  --jobs N          Number of seeds to run in parallel processes; does not affect the results
                    [number of CPU cores, limited by available memory]
  --nodes N         Use N nodes for every seed
  --partitions N    Use N partitions for every seed
  --theme NAME      Use this theme for every seed; with --nodes, --partitions or --rate, the theme
                    must be able to draw those values
  --limit NAME[=N]  Shrink these comma-separated limits in every seed, by default to the smallest
                    value in test/sim/limits/ranges.ts; meant for the whole-API themes
  --rate N          Run N operations per simulated second, with no readers or lock clients
  --shrink          Minimize the schedule of a failing seed
  --out DIR         Directory for failure reports and campaign state [out/sim]
  --resume DIR      Resume the campaign saved in DIR
  --stop-after N    Stop the campaign after N failing seeds [1]
  --mutant NAME     Run on a copy of the tree with this injected bug (deno task mutants --list)
  --help            Show this help

Themes, and their shares of the seeds by default:

${THEME_SHARES.join("\n")}

An interrupted campaign finishes its running seeds and can be continued with --resume.

Exit codes: 0 all seeds passed, 1 a seed failed, 64 usage error, 130 interrupted.`;

const EXIT_FAILED = 1;
const EXIT_USAGE = 64;
const EXIT_INTERRUPTED = 130;
const COMMAND = "deno task sim";
const DEFAULT_OUT = "out/sim";
const SHRINK_MINUTES = 3;
const PATH_FLAGS: ReadonlySet<string> = new Set(["out", "resume", "schedule"]);

class UsageError extends Error {}

let interrupted = false;

/** Stops a campaign resumably after the running seeds. A second signal exits immediately. */
function onSignal(): void {
  if (interrupted) Deno.exit(EXIT_INTERRUPTED);
  interrupted = true;
}

function readFlags() {
  try {
    return parseArgs({
      strict: true,
      options: {
        seeds: { type: "string", default: "1..100" },
        seed: { type: "string" },
        schedule: { type: "string" },
        minutes: { type: "string" },
        jobs: { type: "string" },
        nodes: { type: "string" },
        partitions: { type: "string" },
        rate: { type: "string" },
        theme: { type: "string" },
        limit: { type: "string" },
        shrink: { type: "boolean", default: false },
        out: { type: "string" },
        resume: { type: "string" },
        "stop-after": { type: "string", default: "1" },
        mutant: { type: "string" },
        help: { type: "boolean", default: false },
      },
    }).values;
  } catch (cause) {
    throw new UsageError(errorMessage(cause));
  }
}

type Flags = ReturnType<typeof readFlags>;

function parseInteger(name: string, text: string, min: number, max: number): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new UsageError(`Invalid --${name} ${text}: expected an integer from ${min} to ${max}`);
  }
  return value;
}

function parseFixedFlags({ nodes, partitions, rate, theme, limit }: Flags): CampaignFlags {
  try {
    if (limit !== undefined) parseLimits(limit);
  } catch (cause) {
    throw new UsageError(`Invalid --limit ${limit}: ${errorMessage(cause)}`);
  }
  if (theme !== undefined && !isThemeName(theme)) {
    throw new UsageError(`Invalid --theme ${theme}: expected one of the themes below`);
  }
  return {
    ...(theme === undefined ? {} : { theme }),
    ...(limit === undefined ? {} : { limit }),
    ...(nodes === undefined ? {} : { nodes: parseInteger("nodes", nodes, 3, 24) }),
    ...(partitions === undefined
      ? {}
      : { partitions: parseInteger("partitions", partitions, 1, 64) }),
    ...(rate === undefined ? {} : { rate: parseInteger("rate", rate, 1, 10_000) }),
  };
}

function parseSeedRange(text: string): [number, number] {
  const match = /^(\d+)\.\.(\d+)$/.exec(text);
  if (match === null || Number(match[1]) > Number(match[2])) {
    throw new UsageError(`Invalid --seeds ${text}: expected a range such as 1..1000`);
  }
  return [Number(match[1]), Number(match[2])];
}

function parseCampaignOptions(flags: Flags): CampaignOptions {
  const minutes = flags.minutes === undefined ? Infinity : Number(flags.minutes);
  if (!(minutes > 0)) {
    throw new UsageError(`Invalid --minutes ${flags.minutes}: expected a positive number`);
  }
  return {
    out: flags.resume ?? flags.out ?? DEFAULT_OUT,
    minutes,
    failuresMax: parseInteger("stop-after", flags["stop-after"], 1, 1_000_000),
    shrink: flags.shrink,
    shrinkMinutes: SHRINK_MINUTES,
    stopped: () => interrupted,
  };
}

/** Returns `read(file)`, reporting any failure as a usage error for `flag`. */
function readFlagFile<T>(flag: string, file: string, read: (file: string) => T): T {
  try {
    return read(file);
  } catch (cause) {
    throw new UsageError(`Cannot read --${flag} ${file}: ${errorMessage(cause)}`);
  }
}

function readSchedule(file: string): SimSchedule {
  const schedule: SimSchedule = JSON.parse(withCurrentNames(Deno.readTextFileSync(file)));
  if (typeof schedule?.seed === "number" && Array.isArray(schedule.faults)) return schedule;
  throw new Error("the file is not a schedule");
}

function errorMessage(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

/** Runs the command and returns its exit code. */
async function main(flags: Flags): Promise<number> {
  for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, onSignal);
  if (flags.mutant !== undefined) return await runMutated(flags.mutant, flags);
  if (!await run(flags)) return EXIT_FAILED;
  return interrupted ? EXIT_INTERRUPTED : 0;
}

/** Runs a schedule, a seed or a campaign. Returns false if an invariant was violated. */
async function run(flags: Flags): Promise<boolean> {
  const options = parseCampaignOptions(flags);
  if (flags.schedule !== undefined) {
    const schedule = readFlagFile("schedule", flags.schedule, readSchedule);
    const replay = `${COMMAND} --schedule ${flags.schedule}`;
    return await runOne(schedule, flags, options, replay);
  }
  if (flags.seed !== undefined) {
    const seed = parseInteger("seed", flags.seed, 0, Number.MAX_SAFE_INTEGER);
    const fixed = parseFixedFlags(flags);
    const schedule = drawWithFlags(seed, fixed);
    return await runOne(schedule, flags, options, replayLine(seed, fixed));
  }
  const state: CampaignState = flags.resume === undefined
    ? newCampaign(...parseSeedRange(flags.seeds), parseFixedFlags(flags))
    : readFlagFile("resume", flags.resume, loadCampaign);
  const jobs = flags.jobs === undefined ? defaultJobs() : parseInteger("jobs", flags.jobs, 1, 1024);
  if (jobs === 1) return await runCampaign(state, options);
  const processes = Array.from({ length: jobs }, () => new RunProcess());
  try {
    const runners = processes.map((process) => (schedule: SimSchedule) => process.run(schedule));
    return await runCampaign(state, options, runners);
  } finally {
    await Promise.all(processes.map((process) => process.end()));
  }
}

/** Runs one schedule. Writes a report if the run fails or `--out` is given. */
async function runOne(
  schedule: SimSchedule,
  flags: Flags,
  options: CampaignOptions,
  replay: string,
): Promise<boolean> {
  const result = await runSchedule(schedule, { record: true });
  const { failure, simulatedMs, events, operations, unknown, elections, traceHash } = result;
  console.log(
    `${replay}: ${failure === undefined ? "no property is broken" : "FAILED"}; ` +
      `${
        (simulatedMs / 1000).toFixed(1)
      } simulated s, ${events} events, ${operations} operations ` +
      `decided, ${unknown} unknown, ${elections} elections, trace ${traceHash}`,
  );
  for (const line of formatTally(result.stats ?? {})) console.log(line);
  if (failure !== undefined) {
    await reportFailure(schedule, result, replay, options);
  } else if (flags.out !== undefined) {
    const folder = `${flags.out}/seed-${schedule.seed}`;
    writeReport(folder, schedule, result);
    console.log(`  report saved in ${folder}`);
  }
  return failure === undefined;
}

/** Converts flags to arguments, with absolute paths so that they work in another directory. */
function formatArguments(flags: Flags): string[] {
  return Object.entries(flags).flatMap(([name, value]) => {
    if (value === undefined || value === false) return [];
    if (value === true) return [`--${name}`];
    return [`--${name}`, PATH_FLAGS.has(name) ? resolve(value) : value];
  });
}

/**
 * Reruns this command in a copy of the source tree with the mutant applied. Returns its exit code.
 */
async function runMutated(name: string, flags: Flags): Promise<number> {
  const { findMutant, MutatedCheckout } = await import(
    "../../chaos/mutants/mutated_checkout.ts"
  );
  let mutant;
  try {
    mutant = findMutant(name);
  } catch (cause) {
    throw new UsageError(errorMessage(cause));
  }
  const checkout = MutatedCheckout.create();
  try {
    checkout.switchTo(mutant);
    const args = formatArguments({ out: DEFAULT_OUT, ...flags, mutant: undefined });
    const child = new Deno.Command(Deno.execPath(), {
      args: ["task", "--quiet", "sim", ...args],
      cwd: checkout.folder,
      stdout: "piped",
    }).spawn();
    const lines = child.stdout.pipeThrough(new TextDecoderStream())
      .pipeThrough(new TextLineStream());
    // Add `--mutant` to the replay commands, so that they work in the unmodified tree.
    for await (const line of lines) {
      console.log(line.replaceAll(COMMAND, `${COMMAND} --mutant ${name}`));
    }
    return (await child.status).code;
  } finally {
    checkout.remove();
  }
}

let exitCode: number;
try {
  const flags = readFlags();
  if (flags.help) console.log(HELP);
  exitCode = flags.help ? 0 : await main(flags);
} catch (cause) {
  if (!(cause instanceof UsageError || cause instanceof ShapeError)) throw cause;
  console.error(`${cause.message}\n\n${HELP}`);
  exitCode = EXIT_USAGE;
}
Deno.exit(exitCode);
