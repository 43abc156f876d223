// Parses the command line of the test runner.

import { parseArgs } from "node:util";
import { DURATIONS_PATH } from "./durations.ts";
import type { Shard } from "./plan.ts";
import { RETRIED_FILES_MAX } from "./retry_flaky.ts";
import { chooseRunSeed, SEED_VARIABLE } from "./seed.ts";
import type { Selection } from "./suites.ts";

/** The environment variable that `test/support/scale.ts` reads. */
export const SCALE_VARIABLE = "PONTOON_TEST_SCALE";
const SHARDS_MAX = 256;

export const HELP = `Usage: deno task test [options] [FILTER…]

Runs the *_test.ts files under test, checker, src and chaos. By default it runs the short suite,
which needs nothing but Node. With filters it runs every file whose path contains one of them.

  --long        run the long suite (deno task test:long)
  --meta        run the tests of the tests (deno task test:meta)
  --all         run all three suites
  --gate        run only the fast tests of deno task ok
  --full        run every case of the short suite, as CI and filters do
  --new-seed    draw a new seed for the random tests, instead of the fixed one
  --jobs N      number of CPU-bound files that run concurrently   [2]
  --shard I/N   run the Ith of N parts of about equal cost
  --resume      skip the files that have passed with the same tree, seed and Deno
  --record      write the cost of each file to ${DURATIONS_PATH} (implies --full)
  --list        print the files that would run
  --help

Up to ${RETRIED_FILES_MAX} failed files that start real processes are retried once, and listed with both logs.
Any other failure is final.
PONTOON_TEST_REQUIRE=1 turns a test that is skipped for lack of a program into a failure.
PONTOON_TEST_SEED=N sets the seed of every random test, also with --new-seed. Each run prints its seed.
PONTOON_TEST_SCALE=full is the same as --full, and =short scales any run down.
Exit codes: 0 all passed, 1 a test failed, 64 usage. Logs are saved in out/test.`;

export interface Options {
  readonly selection: Selection;
  readonly filters: readonly string[];
  readonly shard: Shard;
  readonly scale: "short" | "full";
  readonly seed: number;
  readonly jobs: number;
  readonly list: boolean;
  readonly resume: boolean;
  readonly record: boolean;
}

function parseShard(text: string): Shard {
  const [, index, count] = /^(\d+)\/(\d+)$/.exec(text)?.map(Number) ?? [];
  if (index >= 1 && index <= count && count <= SHARDS_MAX) return { index, count };
  throw new Error(`--shard must be I/N with 1 ≤ I ≤ N ≤ ${SHARDS_MAX}, such as 2/3: got ${text}`);
}

function chooseScale(isFullByDefault: boolean): Options["scale"] {
  const scale = Deno.env.get(SCALE_VARIABLE) || (isFullByDefault ? "full" : "short");
  if (scale === "short" || scale === "full") return scale;
  throw new Error(`${SCALE_VARIABLE} must be short or full: got ${scale}`);
}

/** Returns the options, or undefined for `--help`. Throws if an argument is invalid. */
export function readOptions(args: string[]): Options | undefined {
  const { values, positionals } = parseArgs({
    args,
    strict: true,
    allowPositionals: true,
    options: {
      gate: { type: "boolean", default: false },
      long: { type: "boolean", default: false },
      meta: { type: "boolean", default: false },
      all: { type: "boolean", default: false },
      "new-seed": { type: "boolean", default: false },
      full: { type: "boolean", default: false },
      resume: { type: "boolean", default: false },
      record: { type: "boolean", default: false },
      shard: { type: "string", default: "1/1" },
      list: { type: "boolean", default: false },
      jobs: { type: "string", default: "2" },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  if (values.help) return undefined;
  const jobs = Number(values.jobs);
  if (!Number.isInteger(jobs) || jobs < 1 || jobs > 64) {
    throw new Error(`--jobs must be an integer from 1 to 64: got ${values.jobs}`);
  }
  const chosen = (["gate", "long", "meta", "all"] as const).filter((name) => values[name]);
  if (chosen.length > 1) throw new Error(`Cannot combine --${chosen.join(" and --")}`);
  const selection = chosen.at(0) ?? (positionals.length > 0 ? "all" : "short");
  const seed = chooseRunSeed(values["new-seed"], Deno.env.get(SEED_VARIABLE));
  const { list, resume, record, full } = values;
  const scale = full || record
    ? "full"
    : chooseScale(selection !== "short" && selection !== "gate");
  const shard = parseShard(values.shard);
  return { selection, filters: positionals, shard, scale, seed, jobs, list, resume, record };
}
