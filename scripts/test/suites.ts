// Finds the test files and decides how each runs. Two parts of a file's path decide that:
//
// - A file in a folder `e2e/` starts real processes. Such files run in a separate lane, and may be
//   retried. Other files share their process.
// - A file `*_long_test.ts` is in the long suite. It takes seconds, or needs another program, the
//   network, the git history or data outside the repository.
//
// `META_FILES` lists the tests of the tests, which form a third suite, and `EXCEPTIONS` tunes the rest.

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** How a test file runs. */
export interface Suite {
  /** The path of the exception that applies to the file, or "" if none does. */
  readonly path: string;
  /** Whether `deno task test` leaves the file to `deno task test:long`. */
  readonly isLong: boolean;
  /** Whether `deno task test:long` leaves the file to `deno task test:meta`. */
  readonly isMeta: boolean;
  /** Whether `deno task ok` runs the file. Such files are fast and start no processes. */
  readonly gate: boolean;
  /** Whether the file waits for real processes, and may therefore be retried after a failure. */
  readonly startsProcesses: boolean;
  /** Whether the file waits for elections. Such files take turns in one lane (`lanes.ts`). */
  readonly alone: boolean;
  /** Whether the file keeps normal priority, because its child processes have short deadlines. */
  readonly urgent?: boolean;
  /** Whether the file can share a process with other files, because it changes no global state. */
  readonly shares: boolean;
  /** Whether the file runs with the V8 flags of the task `sim`, which save CPU time. */
  readonly simulates?: boolean;
  /** The time after which the file is killed and counts as failed. */
  readonly timeoutMs: number;
}

/** A test file and its suite. */
export interface TestFile {
  /** The path relative to the repository root, with forward slashes. */
  readonly path: string;
  readonly suite: Suite;
}

/** The set of files that a run covers. The gate is a subset of the short suite. */
export type Selection = "gate" | "short" | "long" | "meta" | "all";

/** Folders that are searched for `*_test.ts`. */
export const TEST_ROOTS: readonly string[] = ["test", "checker", "src", "chaos"];

/** Long files that check the tests and their tools instead of Pontoon. They run daily. */
export const META_FILES: readonly string[] = [
  "test/mutants/catalogue_types_long_test.ts",
  "test/mutants/kills_long_test.ts",
  "test/mutants/own_tests_long_test.ts",
  "test/sim/cli/campaign_long_test.ts",
  "test/sim/cli/worker_pool_long_test.ts",
  "test/sim/reach/instrument_long_test.ts",
  "test/sim/workloads/api/against_redis_long_test.ts",
  "test/sim/workloads/api/redis/coverage_long_test.ts",
  "test/scripts/e2e/conformance_sources_long_test.ts",
  "test/sim/scenarios/storage/batch_long_test.ts",
  "test/e2e/soak_long_test.ts",
  // The SDK in a framework and a runtime that take minutes to install.
  "test/client/e2e/bun_long_test.ts",
  "test/client/e2e/nextjs_long_test.ts",
  "test/e2e/api_mutant_long_test.ts",
  "test/chaos/e2e/site_mutants_long_test.ts",
  // The chaos runner against other databases, and against stores with planted bugs.
  "test/chaos/e2e/external_systems_long_test.ts",
  "test/chaos/e2e/maelstrom_long_test.ts",
  "test/chaos/e2e/maelstrom_python_long_test.ts",
  "test/chaos/e2e/matrix_long_test.ts",
  "test/chaos/e2e/nats_long_test.ts",
  "test/chaos/e2e/planted_bugs_long_test.ts",
  "test/chaos/e2e/power_cut_long_test.ts",
  "test/chaos/e2e/program_long_test.ts",
];

const QUICK_TIMEOUT_MS = 120_000;
const SLOW_TIMEOUT_MS = 600_000;

/** Files that start processes, but tolerate a loaded machine. */
const PATIENT = { alone: false } as const;
/** Tests that take seconds of CPU time, and are therefore left out of the gate. */
const SLOW = { gate: false } as const;
/** Files that need a separate time limit, measure their process or handle its signals. */
const APART = { shares: false } as const;
/** Tests that run nodes in the simulator. */
const SIMULATED = { ...SLOW, simulates: true, timeoutMs: SLOW_TIMEOUT_MS } as const;

/**
 * Overrides of the settings that a file's or folder's path implies. The longest match wins.
 */
export const EXCEPTIONS: Readonly<Record<string, Partial<Suite>>> = {
  "test/sim/fixed_seeds": { ...APART, timeoutMs: 2_400_000 },
  "test/scripts/e2e/npm_package_long_test.ts": { ...PATIENT, timeoutMs: 1_800_000 },
  "test/client/e2e/nextjs_long_test.ts": { timeoutMs: 1_800_000 },
  "test/e2e/soak_long_test.ts": { timeoutMs: 900_000 },
  "test/cli/e2e/follow_faults_long_test.ts": PATIENT,
  "test/local/e2e": PATIENT,
  "test/scripts/e2e/release_checker_long_test.ts": PATIENT,
  "test/chaos/e2e/maelstrom_long_test.ts": PATIENT,
  "test/chaos/e2e/maelstrom_python_long_test.ts": PATIENT,
  "test/chaos/e2e/program_long_test.ts": { ...PATIENT, urgent: true },
  "test/dashboard/e2e": { ...PATIENT, shares: true, urgent: true },
  "test/mutants/own_tests_long_test.ts": { timeoutMs: 2_400_000 },
  "test/mutants/kills_long_test.ts": { timeoutMs: 2_400_000 },
  "test/chaos/e2e/page_long_test.ts": PATIENT,
  "test/chaos/e2e/power_cut_long_test.ts": PATIENT,
  "checker/test/e2e": PATIENT,
  "test/sim/themes/themes_long_test.ts": { ...APART, timeoutMs: 1_200_000 },
  "test/sim/smoke_test.ts": { ...SLOW, ...APART, timeoutMs: SLOW_TIMEOUT_MS },
  "test/sim": SIMULATED,

  "test/cli/e2e/deadlines_long_test.ts": { ...PATIENT, urgent: true },
  "test/cli/e2e": PATIENT,
  "test/scripts/e2e/alerts_long_test.ts": PATIENT,
  "test/chaos/interrupt_watchdog_long_test.ts": APART,
  "test/fuzz/fuzz_long_test.ts": APART,
  "test/redis/reply_retention_long_test.ts": APART,
  "test/redis": SLOW,
  "test/cli": SLOW,
  "test/auth": SLOW,
  "test/formats": SLOW,
  "test/docs": SLOW,
};

/** Returns how the test file with this path runs. */
export function findSuite(path: string): Suite {
  const startsProcesses = path.includes("/e2e/");
  const isLong = path.endsWith("_long_test.ts");
  const isMeta = META_FILES.includes(path);
  const isFast = !startsProcesses && !isLong;
  const [exception = ""] = Object.keys(EXCEPTIONS)
    .filter((listed) => path === listed || path.startsWith(`${listed}/`))
    .sort((a, b) => b.length - a.length);
  return {
    path: exception,
    isLong,
    isMeta,
    gate: isFast,
    startsProcesses,
    alone: startsProcesses,
    shares: !startsProcesses && !isMeta,
    timeoutMs: isFast ? QUICK_TIMEOUT_MS : SLOW_TIMEOUT_MS,
    ...EXCEPTIONS[exception],
  };
}

/** Returns whether `selection` includes the file. */
export function isSelected({ suite }: TestFile, selection: Selection): boolean {
  const { gate, isLong, isMeta } = suite;
  return { gate, short: !isLong, long: isLong && !isMeta, meta: isMeta, all: true }[selection];
}

/** Returns the sorted paths of all files in and below `paths`, which need not exist. */
export function listFiles(root: URL, paths: readonly string[]): string[] {
  const folder = fileURLToPath(root);
  const walk = (path: string): string[] =>
    [...Deno.readDirSync(folder + path)].flatMap(({ name, isDirectory, isFile }) => {
      if (isDirectory && name !== "node_modules") return walk(`${path}/${name}`);
      return isFile ? `${path}/${name}` : [];
    });
  return paths.filter((path) => existsSync(folder + path))
    .flatMap((path) => Deno.statSync(folder + path).isFile ? path : walk(path)).sort();
}

/**
 * Returns all test files, sorted by path.
 *
 * @param root the URL of the repository root, ending with a slash
 */
export function findTestFiles(root: URL): TestFile[] {
  return listFiles(root, TEST_ROOTS).filter((path) => path.endsWith("_test.ts"))
    .map((path) => ({ path, suite: findSuite(path) }));
}
