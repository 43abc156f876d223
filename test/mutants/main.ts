// Mutation testing driver (`deno task mutants`). It applies each mutant to a copy of the source
// tree, runs simulator seeds until one fails, and prints the violated property. A surviving mutant
// indicates a gap in test coverage.

import { parseArgs } from "node:util";
import { RunProcess } from "../sim/cli/run_process.ts";
import { WorkerPool } from "../sim/cli/worker_pool.ts";
import { defaultJobs } from "../sim/cli/launch.ts";
import type { SimSchedule } from "../sim/schedule.ts";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { readKills, storeKill } from "./kills.ts";
import { runAttempt } from "./runner.ts";
import { findMutant, MutatedCheckout } from "../../chaos/mutants/mutated_checkout.ts";
import { hasOwnTest, type Mutant } from "../../chaos/mutants/types.ts";

const HELP = `Usage: deno task mutants [options]

Applies each mutant in the catalogue to a copy of the source tree and runs the simulator until a
property is violated: first with the stored kill under 40 seeds, then with seeds 1, 2, and so on.
The failing schedule must then pass on unmutated code. It is stored in test/mutants/kills.json,
unless the stored kill still kills.

  --only NAME       run only this mutant; can be repeated
  --seeds N         seeds to try                                          [2000]
  --minutes M       time limit per mutant                                 [3]
  --jobs N          mutants to run concurrently
                    [number of cores, limited by memory]
  --fresh           ignore the stored kills, and also try the mutants with a dedicated test
  --stored          try only the stored kills, to find those that have decayed
  --random          try only seeds of the default mix and store nothing, to find the mutants that
                    only their stored kill or their theme still kills
  --schedule FILE   try this schedule instead of the stored kill, to keep a bug that a seed found
  --no-shrink       store the failing schedule as it is, which other seeds kill with more often
  --list            list the mutants, the properties they break and their origin
  --help

Exit codes: 0 all were killed with no false alarm, 1 otherwise, 64 usage, 130 interrupted.`;

const EXIT_USAGE = 64;
const EXIT_INTERRUPTED = 130;
/** Aborted on SIGINT and SIGTERM, so that the tree copies are removed before the process exits. */
const interrupt = new AbortController();
const SHRINK_RUNS_MAX = 80;
const NAME_WIDTH = Math.max(...MUTANTS.map(({ name }) => name.length));

interface Options {
  readonly mutants: readonly Mutant[];
  readonly seeds: number;
  readonly minutes: number;
  readonly jobs: number;
  readonly fresh: boolean;
  readonly random: boolean;
  readonly schedule: SimSchedule | undefined;
  readonly shrinks: boolean;
}

function readOptions(): Options | undefined {
  const { values } = parseArgs({
    strict: true,
    options: {
      only: { type: "string", multiple: true },
      seeds: { type: "string", default: "2000" },
      minutes: { type: "string", default: "3" },
      jobs: { type: "string", default: `${defaultJobs()}` },
      fresh: { type: "boolean", default: false },
      random: { type: "boolean", default: false },
      stored: { type: "boolean", default: false },
      schedule: { type: "string" },
      "no-shrink": { type: "boolean", default: false },
      list: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    console.log(HELP);
    return undefined;
  }
  const kills = readKills();
  const mutants = values.only?.map(findMutant) ??
    MUTANTS.filter(({ name }) => !values.random || name in kills);
  if (values.list) {
    for (const { name, breaks, seenIn } of mutants) {
      console.log(`${name.padEnd(NAME_WIDTH)}  ${breaks}${seenIn ? ` (${seenIn})` : ""}`);
    }
    return undefined;
  }
  const positive = (flag: string, text: string) => {
    const value = Number(text);
    if (!(value > 0)) throw new Error(`--${flag} must be a positive number: got ${text}`);
    return value;
  };
  return {
    mutants,
    seeds: values.stored ? 0 : Math.ceil(positive("seeds", values.seeds)),
    minutes: positive("minutes", values.minutes),
    jobs: Math.ceil(positive("jobs", values.jobs)),
    fresh: values.fresh || values.random,
    random: values.random,
    schedule: values.schedule && JSON.parse(Deno.readTextFileSync(values.schedule)),
    shrinks: !values["no-shrink"] && !values.random,
  };
}

interface Verdict {
  readonly kind: "killed" | "survived" | "alarm" | "skipped";
  readonly name: string;
  /** The mutant's line in the report. */
  readonly line: string;
}

/** Applies one mutant to `tree` and tries to kill it. `unmutated` must pass the killing schedule. */
async function tryMutant(
  mutant: Mutant,
  tree: MutatedCheckout,
  unmutated: RunProcess,
  { seeds, minutes, fresh, random, schedule, shrinks }: Options,
): Promise<Verdict> {
  const verdict = (kind: Verdict["kind"], word: string, rest: string): Verdict => {
    return {
      kind,
      name: mutant.name,
      line: `${word.padEnd(8)}  ${mutant.name.padEnd(NAME_WIDTH)}  ${rest}`,
    };
  };
  if (hasOwnTest(mutant) && !fresh && readKills()[mutant.name] === undefined) {
    return verdict("skipped", "NEEDS", `a dedicated test: ${mutant.recipe}`);
  }
  tree.switchTo(mutant);
  const known = fresh || schedule ? undefined : readKills()[mutant.name];
  const schedules = [schedule ?? known?.schedule].filter((first) => first !== undefined);
  const shrinkRuns = shrinks ? SHRINK_RUNS_MAX : 0;
  const theme = random ? undefined : mutant.theme;
  const attempt = { schedules, seeds, theme, minutes, shrinkRuns };
  const outcome = await runAttempt(tree.folder, attempt, interrupt.signal);
  switch (outcome.kind) {
    case "killed": {
      const { kill } = outcome;
      const { failure } = await unmutated.run(kill.schedule);
      if (failure !== undefined) {
        const alarm = `seed ${kill.seed}: ${failure.invariant}: ${failure.message}`;
        return verdict("alarm", "ALARM", `unmutated code also fails: ${alarm}`);
      }
      const isKnown = known !== undefined && outcome.isReplay;
      if (!random && !isKnown) storeKill(mutant.name, kill);
      // A kill by the stored schedule does not measure difficulty, so report the old seed count.
      const { seeds, seed } = isKnown ? known : kill;
      const size = `${kill.events} events, ${kill.simulatedMs} ms`;
      const words = `${kill.by}; ${seeds} seeds; seed ${seed}; ${size}`;
      return verdict("killed", "killed", words);
    }
    case "survived": {
      const words = `${outcome.seeds} seeds, ${outcome.operations} operations`;
      return verdict("survived", "SURVIVED", words);
    }
    case "broken":
      return verdict("survived", "BROKEN", outcome.reason);
  }
}

async function main(): Promise<boolean> {
  const options = readOptions();
  if (options === undefined) return true;
  const counts = { killed: 0, survived: 0, alarm: 0, skipped: 0 };
  const survivors: string[] = [];
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => interrupt.abort());
  }
  const { mutants, jobs } = options;
  const trees = Array.from({ length: Math.min(jobs, mutants.length) }, MutatedCheckout.create);
  const processes = trees.map(() => new RunProcess());
  const workers = trees.map((tree, i) => (mutant: Mutant) =>
    tryMutant(mutant, tree, processes[i], options)
  );
  const pool = new WorkerPool(workers, mutants.values(), mutants.length);
  interrupt.signal.addEventListener("abort", () => pool.stop());
  try {
    for (let verdict = await pool.next(); verdict !== undefined; verdict = await pool.next()) {
      console.log(verdict.line);
      counts[verdict.kind]++;
      if (verdict.kind === "survived") survivors.push(verdict.name);
    }
  } finally {
    for (const tree of trees) tree.remove();
    await Promise.all(processes.map((process) => process.end()));
  }
  const { killed, survived, alarm } = counts;
  const tried = killed + survived + alarm;
  console.log(`${killed} of ${tried} killed; ${alarm} false alarms`);
  if (survivors.length > 0) console.log(`not killed: ${survivors.join(", ")}`);
  return killed === tried;
}

try {
  const isGood = await main();
  Deno.exit(interrupt.signal.aborted ? EXIT_INTERRUPTED : isGood ? 0 : 1);
} catch (cause) {
  console.error(`${cause instanceof Error ? cause.message : cause}\n\n${HELP}`);
  Deno.exit(EXIT_USAGE);
}
