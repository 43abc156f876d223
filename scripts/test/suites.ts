// Finds the test files and assigns each to a suite, which sets its scheduling, its time limit and
// whether it is part of the pre-commit gate. A file that no suite lists gets cautious defaults.

/** The settings for one test file, or for all test files under a folder. */
export interface Suite {
  /** The path of a folder or file, relative to the repository root. */
  readonly path: string;
  /** Whether `deno task ok` runs the files. Such files are fast and start no processes. */
  readonly gate: boolean;
  /** Whether the files start nodes and wait for elections. Only one such file runs at a time. */
  readonly alone: boolean;
  /** Whether the files wait for real processes, and may therefore be retried after a failure. */
  readonly startsProcesses?: boolean;
  /** Whether the files keep normal priority, because their child processes have short deadlines. */
  readonly urgent?: boolean;
  /**
   * Whether the files can share a process with other files, because they change no global state.
   */
  readonly shares: boolean;
  /** The time after which a file is killed and counts as failed. */
  readonly timeoutMs: number;
}

/** A test file and its suite. */
export interface TestFile {
  /** The path relative to the repository root, with forward slashes. */
  readonly path: string;
  readonly suite: Suite;
}

/** Folders that are searched for `*_test.ts`. */
export const TEST_ROOTS: readonly string[] = ["test", "checker", "src", "chaos"];

/** Files with a time limit up to this value are grouped into larger shared processes. */
export const QUICK_TIMEOUT_MS = 120_000;

const UNIT = { gate: true, alone: false, shares: true, timeoutMs: QUICK_TIMEOUT_MS } as const;
/** Unit tests that take seconds of CPU time each, and are therefore left out of the gate. */
const SLOW_UNIT = { ...UNIT, gate: false } as const;
const LONG = { gate: false, alone: false, shares: false, timeoutMs: 480_000 } as const;
/** Files that start processes, but tolerate a loaded machine. */
const PATIENT = { ...LONG, startsProcesses: true } as const;
const PROCESSES = { ...PATIENT, alone: true, timeoutMs: 240_000 } as const;

/**
 * The longest matching path wins. The slowest files come first, so that no core idles at the end.
 */
export const SUITES: readonly Suite[] = [
  { path: "test/chaos/campaign_test.ts", ...PROCESSES },
  { path: "test/chaos/api_workload_test.ts", ...PROCESSES },
  { path: "test/chaos/transact_workloads_test.ts", ...PROCESSES },
  { path: "test/chaos/nats_test.ts", ...PROCESSES },
  { path: "test/chaos/nemeses_test.ts", ...PROCESSES },
  { path: "test/scripts/cluster_signals_test.ts", ...PROCESSES },
  { path: "test/scripts/cluster_run_test.ts", ...PROCESSES },
  { path: "test/chaos/external_systems_test.ts", ...PROCESSES },
  { path: "test/chaos/signals_test.ts", ...PROCESSES },
  { path: "test/chaos/systems_test.ts", ...PROCESSES },
  { path: "test/chaos/tiering_test.ts", ...PROCESSES },
  { path: "test/chaos/netns_test.ts", ...PROCESSES },
  { path: "test/chaos/smoke_test.ts", ...PROCESSES },
  { path: "test/e2e/continuous_backup_test.ts", ...PROCESSES, timeoutMs: 400_000 },
  { path: "test/scripts/npm_package_test.ts", ...PATIENT, timeoutMs: 1_200_000 },
  { path: "test/scripts/deno_versions_test.ts", ...PROCESSES, timeoutMs: 600_000 },
  { path: "test/local", ...PATIENT },
  { path: "test/scripts/release_checker_test.ts", ...PATIENT, timeoutMs: 600_000 },
  { path: "test/chaos/maelstrom_python_test.ts", ...PATIENT },
  { path: "test/chaos/maelstrom_test.ts", ...PATIENT },
  { path: "test/chaos/program_test.ts", ...PATIENT, urgent: true },
  { path: "test/dashboard/e2e", ...PATIENT, shares: true, urgent: true },
  { path: "test/mutants/own_tests_test.ts", ...LONG, timeoutMs: 2_400_000 },
  { path: "test/mutants/kills_test.ts", ...LONG, timeoutMs: 2_400_000 },
  { path: "test/mutants", ...LONG },
  { path: "test/chaos/page_test.ts", ...PATIENT },
  { path: "test/chaos/power_cut_test.ts", ...PATIENT },
  { path: "checker/test/fuzz_test.ts", ...LONG },
  { path: "checker/test/page_test.ts", ...PATIENT },
  { path: "checker/test/portable_test.ts", ...PATIENT },
  { path: "checker/test/verdict_test.ts", ...LONG },
  { path: "test/partition/placement_test.ts", ...LONG },
  { path: "test/raft/safety_test.ts", ...LONG },
  { path: "test/wal/power_cut_test.ts", ...LONG },
  { path: "test/values/model_test.ts", ...LONG },
  { path: "test/http/property_test.ts", ...LONG },
  { path: "test/redis/scripts_test.ts", ...LONG, timeoutMs: 600_000 },
  { path: "test/sim/reach/reach_test.ts", ...LONG, timeoutMs: 1_500_000 },
  { path: "test/sim/themes_test.ts", ...LONG, timeoutMs: 1_200_000 },
  { path: "test/sim/cache_eviction_test.ts", ...LONG },
  { path: "test/sim/smoke_test.ts", ...LONG },
  { path: "test/sim", ...LONG, shares: true },
  { path: "test/sim/quiescence_test.ts", ...SLOW_UNIT },
  { path: "test/sim/routing_test.ts", ...SLOW_UNIT },
  { path: "test/sim/handover_test.ts", ...SLOW_UNIT },
  { path: "test/wal/crash_test.ts", ...SLOW_UNIT },
  { path: "test/wal/damage_test.ts", ...SLOW_UNIT },
  { path: "test/store/envelope_test.ts", ...SLOW_UNIT },
  { path: "test/store/records_test.ts", ...SLOW_UNIT },
  { path: "test/store/cold", ...SLOW_UNIT },
  { path: "test/store/ordered_index_test.ts", ...SLOW_UNIT },
  { path: "test/transport/corruption_test.ts", ...SLOW_UNIT },
  { path: "test/backup/long_export_test.ts", ...SLOW_UNIT },
  { path: "test/faulty/faulty_disk_test.ts", ...SLOW_UNIT },
  { path: "test/sim/expiry_test.ts", ...UNIT },
  { path: "test/sim/metrics_test.ts", ...UNIT },
  { path: "test/sim/tiering_status_test.ts", ...UNIT },
  { path: "test/sim/clock_test.ts", ...UNIT },
  { path: "test/sim/network_test.ts", ...UNIT },
  { path: "test/sim/disk_test.ts", ...UNIT },
  { path: "test/sim/shrink_test.ts", ...UNIT },
  { path: "test/sim/check_history_test.ts", ...UNIT },
  { path: "test/partition", ...UNIT },
  { path: "test/store", ...UNIT },
  { path: "test/wal", ...UNIT },
  { path: "test/transport", ...UNIT },
  { path: "test/raft", ...UNIT },
  { path: "test/snapshot", ...UNIT },
  { path: "test/values", ...UNIT },
  { path: "test/http", ...UNIT },
  { path: "test/replica", ...UNIT },
  { path: "test/gossip", ...UNIT },
  { path: "test/client", ...UNIT },
  { path: "test/backup", ...UNIT },
  { path: "test/client/e2e", ...PROCESSES },
  { path: "test/kv_connect", ...UNIT },
  { path: "test/kv_connect/e2e", ...PROCESSES },
  { path: "test/conformance", ...UNIT },
  { path: "test/fuzz/fuzz_test.ts", ...LONG },
  { path: "test/backup/commands_test.ts", ...LONG, shares: true },
  { path: "test/backup/repository_test.ts", ...LONG, shares: true },
  { path: "test/gossip/gossip_test.ts", ...LONG },
  { path: "test/client/faults_test.ts", ...LONG },
  { path: "checker/test/transactions_fuzz_test.ts", ...LONG },
  { path: "test/platform", ...UNIT },
  { path: "test/base", ...UNIT },
  { path: "test/support", ...UNIT },
  { path: "test/faulty", ...UNIT },
  { path: "test/scripts/test", ...UNIT },
  { path: "test/scripts/bench_numbers_test.ts", ...UNIT },
  { path: "test/scripts/build_docs_test.ts", ...UNIT },
  { path: "test/scripts/cluster_parts_test.ts", ...UNIT },
  { path: "test/chaos", ...UNIT },
  { path: "test/redis", ...SLOW_UNIT },
  { path: "test/redis/e2e", ...PROCESSES },
  { path: "test/redis/against_redis_test.ts", ...PROCESSES },
  { path: "test/cli", ...LONG, shares: true },
  { path: "test/cli/migration", ...LONG },
  { path: "test/cli/recover_test.ts", ...LONG },
  { path: "test/auth", ...SLOW_UNIT },
  { path: "test/formats", ...SLOW_UNIT },
  { path: "test/formats/formats_test.ts", ...PROCESSES },
  { path: "test/scripts/alerts_test.ts", ...PATIENT },
  { path: "test/dashboard", ...UNIT },
  { path: "test/node", ...UNIT },
  { path: "test/mutants/catalogue_test.ts", ...UNIT },
  { path: "test/mutants/mechanical", ...UNIT },
  { path: "test/boundaries_test.ts", ...UNIT },
  { path: "test/links_test.ts", ...UNIT },
  { path: "test/file_paths_test.ts", ...UNIT },
  { path: "test/invariants_test.ts", ...UNIT },
  { path: "test/import_cycles_test.ts", ...UNIT },
  { path: "test/docs/page_steps_test.ts", ...UNIT },
  { path: "checker", ...UNIT },
  { path: "test", ...PROCESSES },
  { path: "chaos", ...PROCESSES },
];

const UNNAMED: Suite = { path: "", ...PROCESSES };

/** Returns the suite with the longest path that contains `path`. */
export function findSuite(path: string, suites: readonly Suite[] = SUITES): Suite {
  let found = UNNAMED;
  for (const suite of suites) {
    const holds = path === suite.path || path.startsWith(`${suite.path}/`);
    if (holds && suite.path.length > found.path.length) found = suite;
  }
  return found;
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
 * that run alone, each in the order of `SUITES`.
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
  const rank = (file: TestFile) =>
    SUITES.indexOf(file.suite) + (file.suite.alone ? SUITES.length : 0);
  return files.sort((a, b) => rank(a) - rank(b) || (a.path < b.path ? -1 : 1));
}
