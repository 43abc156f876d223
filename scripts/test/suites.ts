// Finds the test files and decides how each runs. Two parts of a file's path decide that:
//
// - A file in a folder `e2e/` starts real processes. Such files have a lane of their own, and may be
//   retried.
// - A file `*_long_test.ts` is in the long suite, and gets a process of its own. It takes many
//   seconds, or needs another program, the network, the git history or data outside the repository.
//
// Any other file is a fast test that shares its process with others. `META_FILES` lists the tests of
// the tests, which form a third suite, and `EXCEPTIONS` tunes the rest.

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

/** Long files that judge the tests and their tools instead of Pontoon. They run daily. */
export const META_FILES: readonly string[] = [
  "test/mutants/catalogue_types_long_test.ts",
  "test/mutants/kills_long_test.ts",
  "test/mutants/own_tests_long_test.ts",
  "test/sim/cli/campaign_long_test.ts",
  "test/sim/cli/worker_pool_long_test.ts",
  "test/sim/reach/instrument_long_test.ts",
  "test/sim/reach/reach_long_test.ts",
  "test/sim/workloads/api/against_redis_long_test.ts",
  "test/sim/workloads/api/redis/coverage_long_test.ts",
  "test/scripts/e2e/conformance_sources_long_test.ts",
  "test/sim/scenarios/storage/batch_long_test.ts",
  "test/e2e/soak_long_test.ts",
  "test/e2e/api_mutant_long_test.ts",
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

/** Files with a time limit up to this value are grouped into larger shared processes. */
export const QUICK_TIMEOUT_MS = 120_000;
const SLOW_TIMEOUT_MS = 600_000;

/** Files that start processes, but tolerate a loaded machine. */
const PATIENT = { alone: false } as const;
/** Tests that take seconds of CPU time, and are therefore left out of the gate. */
const SLOW = { gate: false } as const;
/** Tests that would leave a core idle at the end if they waited for each other in one process. */
const HEAVY = { gate: false, shares: false, timeoutMs: SLOW_TIMEOUT_MS } as const;
/** Tests that run nodes in the simulator. A shared process compiles the node only once. */
const SIMULATED = { ...SLOW, shares: true, simulates: true, timeoutMs: SLOW_TIMEOUT_MS } as const;

/**
 * Settings for a file or folder that differ from what its path says. The longest matching path
 * wins. Files start in the order of this table, so the slowest come first.
 */
export const EXCEPTIONS: Readonly<Record<string, Partial<Suite>>> = {
  "test/sim/fixed_seeds": { timeoutMs: 2_400_000 },
  "test/scripts/e2e/npm_package_long_test.ts": { ...PATIENT, timeoutMs: 1_800_000 },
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
  "test/sim/reach/reach_long_test.ts": { timeoutMs: 2_400_000 },
  "test/sim/themes/themes_long_test.ts": { timeoutMs: 1_200_000 },
  "test/sim/scenarios/cluster/slow_node_long_test.ts": { ...SIMULATED, ...HEAVY },
  "test/sim/scenarios/storage/cache_eviction_long_test.ts": { ...SIMULATED, ...HEAVY },
  "test/sim/smoke_test.ts": HEAVY,
  "test/sim/scenarios": SIMULATED,
  "test/sim": SIMULATED,

  "test/cli/e2e/deadlines_long_test.ts": { ...PATIENT, urgent: true },
  "test/cli/e2e": PATIENT,
  "test/scripts/e2e/alerts_long_test.ts": PATIENT,
  "test/redis": SLOW,
  "test/cli": SLOW,
  "test/auth": SLOW,
  "test/formats": SLOW,
  "test/docs": SLOW,
  "test/wal/damage_test.ts": SLOW,
  "test/store/entries/envelope_test.ts": SLOW,
  "test/store/records/ordered_index_test.ts": SLOW,
  "test/transport/corruption_test.ts": SLOW,
};

/** Returns how the test file with this path runs. */
export function findSuite(path: string): Suite {
  const startsProcesses = path.includes("/e2e/");
  const isLong = path.endsWith("_long_test.ts");
  const isFast = !startsProcesses && !isLong;
  const [exception = ""] = Object.keys(EXCEPTIONS)
    .filter((listed) => path === listed || path.startsWith(`${listed}/`))
    .sort((a, b) => b.length - a.length);
  return {
    path: exception,
    isLong,
    isMeta: META_FILES.includes(path),
    gate: isFast,
    startsProcesses,
    alone: startsProcesses,
    shares: isFast,
    timeoutMs: isFast ? QUICK_TIMEOUT_MS : SLOW_TIMEOUT_MS,
    ...EXCEPTIONS[exception],
  };
}

/** Returns whether `selection` includes the file. */
export function isSelected({ suite }: TestFile, selection: Selection): boolean {
  const { gate, isLong, isMeta } = suite;
  return { gate, short: !isLong, long: isLong && !isMeta, meta: isMeta, all: true }[selection];
}

function* walk(root: URL, path: string): Generator<string> {
  for (const entry of Deno.readDirSync(new URL(path, root))) {
    const child = `${path}/${entry.name}`;
    if (entry.isDirectory && entry.name !== "node_modules") yield* walk(root, child);
    else if (entry.isFile && entry.name.endsWith("_test.ts")) yield child;
  }
}

/**
 * Returns all test files in start order: first the files that can run concurrently, then the files
 * that run alone. Each kind begins with the `EXCEPTIONS`, in their order.
 *
 * @param root the URL of the repository root, ending with a slash
 */
export function findTestFiles(root: URL): TestFile[] {
  const files: TestFile[] = [];
  for (const name of TEST_ROOTS) {
    try {
      for (const path of walk(root, name)) files.push({ path, suite: findSuite(path) });
    } catch (cause) {
      if (!(cause instanceof Deno.errors.NotFound)) throw cause;
    }
  }
  const order = [...Object.keys(EXCEPTIONS), ""];
  const rank = ({ suite }: TestFile) =>
    order.indexOf(suite.path) + (suite.alone ? order.length : 0);
  return files.sort((a, b) => rank(a) - rank(b) || (a.path < b.path ? -1 : 1));
}
