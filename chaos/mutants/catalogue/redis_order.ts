// Mutants that let a Redis client notice the partitions, or the restart of another node.

import { killedBy, type Mutant } from "../types.ts";

const order = killedBy("test/sim/scenarios/redis/connection_order_long_test.ts");
const oneRound = killedBy("test/sim/scenarios/redis/one_round_reads_long_test.ts");
const otherNodes = killedBy("test/sim/scenarios/redis/other_nodes_long_test.ts");

export const REDIS_ORDER_MUTANTS: readonly Mutant[] = [
  {
    name: "pipeline-overtakes-across-partitions",
    breaks: "connection-order",
    recipe: order("unlock"),
    file: "src/redis/pipeline/pipeline_executor.ts",
    target: "(items.length > 1 || !context.dispatcher.lanes.isIdle())",
    replacement: "items.length < 0",
  },
  {
    name: "pipelined-reads-are-not-validated",
    breaks: "ordered-reads",
    recipe: order("keep"),
    file: "src/redis/pipeline/ordered_reads.ts",
    target: "if (recent.length === 0) return",
    replacement: "if (recent.length >= 0) return",
  },
  {
    name: "reads-always-skip-validation",
    breaks: "one-round-reads",
    theme: "racing-reads",
    recipe: oneRound("updates"),
    file: "src/redis/keyspace/read_floors.ts",
    target: "if (appliedIndex <= floor) return keys.length;",
    replacement: "if (appliedIndex >= 0) return keys.length;",
  },
  {
    name: "absent-keys-skip-validation",
    breaks: "one-round-reads",
    theme: "racing-reads",
    recipe: oneRound("deleted"),
    file: "src/redis/keyspace/read_floors.ts",
    target: "if (absent.size === 0) return older.length;",
    replacement: "if (absent.size >= 0) return older.length;",
  },
  {
    name: "expired-key-counts-as-long-absent",
    breaks: "one-round-reads",
    recipe: killedBy("test/redis/keyspace/read_floors_test.ts")("reaped"),
    file: "src/store/reads.ts",
    target: "if (state.records.get(key) !== undefined) return false;",
    replacement: "if (findVisible(state, key) !== undefined) return false;",
  },
  {
    name: "mset-is-divided",
    breaks: "multi-key-is-atomic",
    recipe: order("mixture"),
    file: "src/redis/pipeline/multi_key.ts",
    target: "work.dividesByPartition && isDivisible",
    replacement: "work.dividesByPartition",
  },
  {
    name: "voided-command-commits",
    breaks: "forwarded-exactly-once",
    recipe: killedBy("test/redis/leader_offload_long_test.ts")("whether"),
    file: "src/redis/forwarding/execution.ts",
    target: 'txn.demand([{ target: "unanswered", key, request }]);',
    replacement: "txn.demand([]);",
  },
  {
    name: "messages-are-delivered-on-arrival",
    breaks: "messages-in-commit-order",
    recipe: otherNodes("messages"),
    file: "src/store/receipts.ts",
    target: "const follows = last > 0 &&",
    replacement: "const follows = last < 0 &&",
  },
];
