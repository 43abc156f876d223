// Mutants that leave old data after a flush, spread a partition's outage, reorder a pipeline, or
// make a command's result or cost depend on whether its node has a replica.

import { killedBy, type Mutant } from "../types.ts";

const inStore = killedBy("test/store/range_deletions_test.ts");
const inFlush = killedBy("test/sim/scenarios/redis/flush_writers_long_test.ts");
const inOutage = killedBy("test/sim/scenarios/redis/failed_partition_long_test.ts");
const withoutReplica = killedBy("test/sim/scenarios/redis/without_replica_long_test.ts");

export const SAME_RESULT_MUTANTS: readonly Mutant[] = [
  {
    name: "flush-keeps-a-touched-key",
    breaks: "deleted-data-stays-deleted",
    recipe: inStore("doomed"),
    file: "src/store/apply.ts",
    target: "removeDoomed(state, listAccesses(command));",
    replacement: "removeDoomed(state, []);",
  },
  {
    name: "flush-keeps-a-prepared-key",
    breaks: "deleted-data-stays-deleted",
    recipe: inStore("doomed"),
    file: "src/store/txn/participant.ts",
    target: "removeDoomed(state, accesses);",
    replacement: "removeDoomed(state, []);",
  },
  {
    name: "flush-starts-under-a-lock",
    breaks: "deleted-data-stays-deleted",
    recipe: inStore("starts"),
    file: "src/store/txn/conflicts.ts",
    target: "findLockedKeys(state, listLockedAccesses(command, state.level));",
    replacement: "findLockedKeys(state, []);",
  },
  {
    name: "flush-keeps-data-that-moves-between-partitions",
    breaks: "deleted-data-stays-deleted",
    recipe: inFlush("FLUSHALL"),
    file: "src/node/api/joint_deletion.ts",
    target: "return targets.length > 1 &&",
    replacement: "return targets.length < 0 &&",
  },
  {
    name: "flush-below-level-27-keeps-a-trimmed-sorted-set",
    breaks: "a flush deletes the keys that only the node itself writes",
    recipe: inFlush("garbage"),
    file: "src/redis/flush.ts",
    target: "return level < Level.Progress ?",
    replacement: "return level < Level.First ?",
  },
  {
    name: "held-deletion-outlives-its-sender",
    breaks: "incremental-range-deletion",
    recipe: inFlush("leaders"),
    file: "src/node/serving/range_deleter.ts",
    target: "if (nowMs < atMs) this",
    replacement: "if (nowMs < atMs + Infinity) this",
  },
  {
    name: "del-locks-keys-of-healthy-partitions",
    breaks: "no-prepare-without-leaders",
    recipe: inOutage("crashed"),
    file: "src/node/txn/participant_check.ts",
    target: "if (doubted.length === 0) return undefined;",
    replacement: "if (doubted.length >= 0) return undefined;",
  },
  {
    name: "later-segment-overtakes-a-failed-command",
    breaks: "connection-order",
    recipe: inOutage("successor"),
    file: "src/redis/connection.ts",
    target: "return this.#receivedBytes > 0 || this.#parser.hasInput;",
    replacement: "return this.#hasMore;",
  },
  {
    name: "retries-prolong-the-failure-of-a-shared-connection",
    breaks: "connection-order",
    recipe: inOutage("share"),
    file: "src/redis/connection.ts",
    target: "if (this.#receivedBytes === 0 || this.#isFinishing) return false;",
    replacement: "if (this.#receivedBytes >= 0 || this.#isFinishing) return false;",
  },
  {
    name: "redirect-waits-for-a-quiet-connection",
    breaks: "connection-order",
    recipe: inOutage("redirect"),
    file: "src/redis/pipeline/connection_order.ts",
    target: 'code === "not-leader"',
    replacement: 'code === "no-leader"',
  },
  {
    name: "blocking-command-overtakes-a-failed-command",
    breaks: "connection-order",
    recipe: inOutage("successor"),
    file: "src/redis/blocking/blocking_call.ts",
    target: "listPartitions(call, edit.keys)",
    replacement: "listPartitions(call, [])",
  },
  {
    name: "script-takes-a-round-trip-per-field",
    breaks: "a request that keeps missing items stops reading excerpts",
    recipe: withoutReplica("300"),
    file: "src/redis/collections/remote_collection.ts",
    target: "if (!isLacking) this.#lackingCount++;",
    replacement: "if (!isLacking) this.#lackingCount = 1;",
  },
  {
    name: "failover-loses-popped-members",
    breaks: "dry-runs-have-no-effect",
    recipe: withoutReplica("crashes"),
    file: "src/redis/scheduling/dry_run.ts",
    target: "levelOf(partition) < Level.Progress",
    replacement: "levelOf(partition) >= Level.First",
  },
  {
    name: "dry-run-publishes-its-messages",
    breaks: "dry-runs-have-no-effect",
    recipe: withoutReplica("crashes"),
    file: "src/redis/commands/pubsub.ts",
    target: "else dryRun.messages.push(",
    replacement: "else publish(call), dryRun.messages.push(",
  },
  {
    name: "collections-need-the-leaders-redis-port",
    breaks: "every node executes forwarded commands",
    recipe: withoutReplica("port"),
    file: "src/run.ts",
    target: "serveForwardedCommands(redisOptions);",
    replacement: "config.redis && serveForwardedCommands(redisOptions);",
  },
  {
    name: "trim-copies-the-sorted-set-many-times",
    breaks: "only a node that stores a sorted set collects its garbage",
    recipe: withoutReplica("port"),
    file: "src/redis/speculation/sorted_set_gc.ts",
    target: "if (!this.#isStored(key)) {",
    replacement: "if (!this.#isStored(key) && isTidy) {",
  },
  {
    name: "random-members-favour-the-ends",
    breaks: "choices-are-drawn-once",
    recipe: withoutReplica("evenly"),
    file: "src/redis/commands/random_choice.ts",
    target: "return call.seed ??= parent",
    replacement: "return call.seed = parent",
  },
];
