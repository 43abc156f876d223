// Divides the test files into the short suite (`deno task test`) and the long suite (`test:long`).
//
// The short suite must finish within four minutes on two cores, need nothing but Node, and pass on
// a loaded machine. It covers every source folder, and includes a real three-node cluster, a short
// simulation and a short chaos run.

import type { TestFile } from "./suites.ts";

/** The set of files that a run covers. The gate is a subset of the short suite. */
export type Selection = "gate" | "short" | "long" | "all";

/** Files and folders of the long suite. All other files are in the short suite. */
export const LONG_PATHS: readonly string[] = [
  // These need other programs, the network, the git history or data outside the repository.
  "test/client/e2e",
  "test/dashboard/e2e",
  "test/redis/e2e",
  "test/conformance/conformance_test.ts",
  "test/platform/tls_material_test.ts",
  "test/redis/against_redis_test.ts",
  "test/docs/examples_test.ts",
  "test/docs/how_to_test.ts",
  "test/docs/tutorials_test.ts",
  "test/scripts/alerts_test.ts",
  "test/scripts/deno_versions_test.ts",
  "test/scripts/npm_package_test.ts",
  "test/scripts/packaging_test.ts",
  "test/scripts/release_checker_test.ts",
  "test/scripts/release_client_test.ts",
  "checker/test/page_test.ts",
  "checker/test/verdict_test.ts",
  // These start many processes, or depend on their timing.
  "test/e2e",
  "test/chaos/api_workload_test.ts",
  "test/chaos/transact_workloads_test.ts",
  "test/chaos/campaign_test.ts",
  "test/chaos/external_systems_test.ts",
  "test/chaos/maelstrom_test.ts",
  "test/chaos/maelstrom_python_test.ts",
  "test/chaos/nats_test.ts",
  "test/chaos/nemeses_test.ts",
  "test/chaos/netns_test.ts",
  "test/chaos/page_test.ts",
  "test/chaos/power_cut_test.ts",
  "test/chaos/program_test.ts",
  "test/chaos/signals_test.ts",
  "test/chaos/systems_test.ts",
  "test/chaos/tiering_test.ts",
  "test/chaos/tmpfs_disks_test.ts",
  "test/scripts/cluster_run_test.ts",
  "test/scripts/cluster_signals_test.ts",
  "test/scripts/hung_node_test.ts",
  "test/local",
  "test/fuzz/node_test.ts",
  "test/cli/migration",
  "test/cli/cluster_test.ts",
  "test/cli/recover_test.ts",
  "test/cli/follow_test.ts",
  "test/cli/output_test.ts",
  "test/cli/readme_examples_test.ts",
  "test/formats/formats_test.ts",
  "test/kv_connect/e2e",
  // These take many seconds of CPU time.
  "checker/test/fuzz_test.ts",
  "checker/test/transactions_fuzz_test.ts",
  "test/backup/commands_test.ts",
  "test/backup/credentials_test.ts",
  "test/backup/long_export_test.ts",
  "test/backup/recording_test.ts",
  "test/backup/repository_test.ts",
  "test/backup/restore_test.ts",
  "test/backup/upkeep_test.ts",
  "test/faulty/faulty_disk_test.ts",
  "test/http/property_test.ts",
  "test/partition/placement_test.ts",
  "test/redis/budget_test.ts",
  "test/redis/long_requests_test.ts",
  "test/redis/script_limits_test.ts",
  "test/redis/scripts_test.ts",
  "test/store/records_test.ts",
  "test/store/cold",
  "test/values/model_test.ts",
  "test/wal/crash_test.ts",
  "test/sim/api/against_redis_test.ts",
  "test/sim/api/redis/coverage_test.ts",
  "test/sim/api/redis/transcripts_test.ts",
  "test/sim/addresses_test.ts",
  "test/sim/any_node",
  "test/sim/batch_test.ts",
  "test/sim/bootstrap_test.ts",
  "test/sim/cache_eviction_test.ts",
  "test/sim/catch_up_test.ts",
  "test/sim/removal_pacing_test.ts",
  "test/sim/commit_results_test.ts",
  "test/sim/consistent_cut_test.ts",
  "test/sim/damage_test.ts",
  "test/sim/dead_members_test.ts",
  "test/sim/early_requests_test.ts",
  "test/sim/full_memory_test.ts",
  "test/sim/join_cost_test.ts",
  "test/sim/leader_placement_test.ts",
  "test/sim/locks/queue_test.ts",
  "test/sim/locks/scenes_test.ts",
  "test/sim/membership_test.ts",
  "test/sim/memory_fit_test.ts",
  "test/sim/partial/scenario_test.ts",
  "test/sim/partition_count_test.ts",
  "test/sim/reach/reach_test.ts",
  "test/sim/read_replicas_test.ts",
  "test/sim/redis_contention_test.ts",
  "test/sim/redis_edit_cost_test.ts",
  "test/sim/redis_large_collections_test.ts",
  "test/sim/redis_partition_count_test.ts",
  "test/sim/replace_test.ts",
  "test/sim/replication_factor_test.ts",
  "test/sim/snapshot_recovery_test.ts",
  "test/sim/themes_test.ts",
  "test/sim/tiering_limits_test.ts",
  "test/sim/tiering_repair_test.ts",
  "test/sim/cold_reads_test.ts",
  "test/sim/tiering_test.ts",
  "test/sim/txn_contention_test.ts",
  "test/sim/worker_pool_test.ts",
  "test/mutants/catalogue_types_test.ts",
  "test/mutants/kills_test.ts",
  "test/mutants/own_tests_test.ts",
];

/** Files that are in the short suite although their folder is in the long suite. */
export const SHORT_PATHS: readonly string[] = ["test/e2e/durability_test.ts"];

/** Returns whether `selection` includes the file. */
export function isSelected({ path, suite }: TestFile, selection: Selection): boolean {
  if (selection === "all") return true;
  const isLong = !SHORT_PATHS.includes(path) &&
    LONG_PATHS.some((long) => path === long || path.startsWith(`${long}/`));
  if (selection === "long") return isLong;
  return !isLong && (selection === "short" || suite.gate);
}
