// The catalogue of mutants: deliberate bugs that the tests, the simulator or the chaos runner must
// detect.

import { ADMISSION_MUTANTS } from "./catalogue/admission.ts";
import { ANY_NODE_MUTANTS } from "./catalogue/any_node.ts";
import { CALL_MUTANTS } from "./catalogue/calls.ts";
import { CHECKPOINT_MUTANTS } from "./catalogue/checkpoints.ts";
import { CLIENT_MUTANTS } from "./catalogue/clients.ts";
import { CLOCK_MUTANTS } from "./catalogue/clocks.ts";
import { COLD_TIER_MUTANTS } from "./catalogue/cold_tier.ts";
import { REPAIR_MUTANTS } from "./catalogue/repair.ts";
import { COLOCATION_MUTANTS } from "./catalogue/colocation.ts";
import { CONFIGURATION_MUTANTS } from "./catalogue/configuration.ts";
import { CLIENT_CACHE_MUTANTS } from "./catalogue/client_cache.ts";
import { DATA_MUTANTS } from "./catalogue/data.ts";
import { EDGE_MUTANTS } from "./catalogue/edge.ts";
import { ELECTION_MUTANTS } from "./catalogue/election.ts";
import { GUARANTEE_MUTANTS } from "./catalogue/guarantees.ts";
import { IDENTITY_MUTANTS } from "./catalogue/identity.ts";
import { HARMFUL_REPAIR_MUTANTS } from "./catalogue/harmful_repairs.ts";
import { INPUT_MUTANTS } from "./catalogue/inputs.ts";
import { INSTALLATION_MUTANTS } from "./catalogue/installation.ts";
import { LEASE_MUTANTS } from "./catalogue/leases.ts";
import { LEVEL_MUTANTS } from "./catalogue/levels.ts";
import { LINGER_MUTANTS } from "./catalogue/lingers.ts";
import { LOCK_MUTANTS } from "./catalogue/locks.ts";
import { LOG_MUTANTS } from "./catalogue/log.ts";
import { COLLECTION_MUTANTS } from "./catalogue/collections.ts";
import { PARTITION_MUTANTS } from "./catalogue/partitions.ts";
import { READ_REPLICA_MUTANTS } from "./catalogue/read_replicas.ts";
import { FOLLOWER_READ_MUTANTS } from "./catalogue/follower_reads.ts";
import { READ_MUTANTS } from "./catalogue/reads.ts";
import { REDIS_MUTANTS } from "./catalogue/redis.ts";
import { REDIS_COMMAND_MUTANTS } from "./catalogue/redis_commands.ts";
import { REDIS_CONTENTION_MUTANTS } from "./catalogue/redis_contention.ts";
import { REDIS_DATA_MUTANTS } from "./catalogue/redis_data.ts";
import { REDIS_ORDER_MUTANTS } from "./catalogue/redis_order.ts";
import { REDIS_PROGRESS_MUTANTS } from "./catalogue/redis_progress.ts";
import { REGRESSION_MUTANTS } from "./catalogue/regressions.ts";
import { REPLICA_MUTANTS } from "./catalogue/replica.ts";
import { RESERVATION_MUTANTS } from "./catalogue/reservations.ts";
import { SAME_RESULT_MUTANTS } from "./catalogue/same_result.ts";
import { SNAPSHOT_MUTANTS } from "./catalogue/snapshot.ts";
import { STORAGE_MUTANTS } from "./catalogue/storage.ts";
import { DISK_SPACE_MUTANTS } from "./catalogue/disk_space.ts";
import { CROSS_PARTITION_MUTANTS } from "./catalogue/cross_partition.ts";
import { EVICTION_MUTANTS } from "./catalogue/eviction.ts";
import { TXN_BATCH_MUTANTS } from "./catalogue/txn_batches.ts";
import { MAINTENANCE_MUTANTS } from "./catalogue/maintenance.ts";
import { MEMORY_MUTANTS } from "./catalogue/memory.ts";
import { PARTIAL_FAILURE_MUTANTS } from "./catalogue/partial_failures.ts";
import { TRANSACT_MUTANTS } from "./catalogue/transact.ts";
import { TIERING_MUTANTS } from "./catalogue/tiering.ts";
import { TILL_MUTANTS } from "./catalogue/tills.ts";
import { TOOL_MUTANTS } from "./catalogue/tools.ts";
import type { Mutant } from "./types.ts";

export const MUTANTS: readonly Mutant[] = [
  ...LOG_MUTANTS,
  ...ELECTION_MUTANTS,
  ...CONFIGURATION_MUTANTS,
  ...READ_MUTANTS,
  ...FOLLOWER_READ_MUTANTS,
  ...READ_REPLICA_MUTANTS,
  ...EDGE_MUTANTS,
  ...TILL_MUTANTS,
  ...REPLICA_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...CHECKPOINT_MUTANTS,
  ...STORAGE_MUTANTS,
  ...DISK_SPACE_MUTANTS,
  ...PARTITION_MUTANTS,
  ...IDENTITY_MUTANTS,
  ...DATA_MUTANTS,
  ...COLD_TIER_MUTANTS,
  ...REPAIR_MUTANTS,
  ...TIERING_MUTANTS,
  ...LEVEL_MUTANTS,
  ...LEASE_MUTANTS,
  ...CLOCK_MUTANTS,
  ...LINGER_MUTANTS,
  ...LOCK_MUTANTS,
  ...CALL_MUTANTS,
  ...CLIENT_CACHE_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...CROSS_PARTITION_MUTANTS,
  ...TXN_BATCH_MUTANTS,
  ...EVICTION_MUTANTS,
  ...MEMORY_MUTANTS,
  ...RESERVATION_MUTANTS,
  ...COLOCATION_MUTANTS,
  ...TRANSACT_MUTANTS,
  ...CLIENT_MUTANTS,
  ...REDIS_MUTANTS,
  ...REDIS_DATA_MUTANTS,
  ...REDIS_COMMAND_MUTANTS,
  ...REDIS_CONTENTION_MUTANTS,
  ...REDIS_ORDER_MUTANTS,
  ...REDIS_PROGRESS_MUTANTS,
  ...MAINTENANCE_MUTANTS,
  ...PARTIAL_FAILURE_MUTANTS,
  ...HARMFUL_REPAIR_MUTANTS,
  ...TOOL_MUTANTS,
  ...GUARANTEE_MUTANTS,
  ...INPUT_MUTANTS,
  ...INSTALLATION_MUTANTS,
  ...REGRESSION_MUTANTS,
  ...ANY_NODE_MUTANTS,
  ...SAME_RESULT_MUTANTS,
  ...ADMISSION_MUTANTS,
];
