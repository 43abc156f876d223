// Mutants of the Redis frontend.

import { killedBy, type Mutant } from "../types.ts";

const together = killedBy("test/redis/batching_test.ts");

export const REDIS_MUTANTS: readonly Mutant[] = [
  {
    name: "group-tried-again-while-its-fate-is-unknown",
    breaks: "a command is executed at most once",
    seenIn: "optimistic transactions that are retried after any error",
    recipe: together("outcome"),
    file: "src/redis/scheduling/batch_commit.ts",
    target: '    if (!outcome.ok) return { kind: "failed", count, failure: outcome, writers };',
    replacement: `    if (!outcome.ok && outcome.outcome === "unknown") {
      return { kind: "conflict", appliedIndex: 0, timeMs: 0 };
    }
    if (!outcome.ok) return { kind: "failed", count, failure: outcome, writers };`,
  },
  {
    name: "nothing-found-by-a-replaced-leader",
    breaks: "a read sees every write committed before it started",
    seenIn: "Raft dissertation §6.4: reads that bypass the log",
    recipe: together("deposed"),
    file: "src/redis/scheduling/reads.ts",
    target: "if (!isLocal || this.#plan.confirmed.has(partition)) return true;",
    replacement: "if (!isLocal || partition >= 0) return true;",
  },
  {
    name: "members-that-left-are-found",
    breaks: "a removed member is not found",
    seenIn: "secondary indexes that are cleaned up lazily",
    recipe: "deno test -A --no-check --filter removal test/redis/large_collections_test.ts",
    file: "src/redis_data/large_collections.ts",
    target: "    return this.isOrphan({ member, score }) ? undefined : score;",
    replacement: "    return score;",
  },
  {
    name: "kept-structure-of-another-revision",
    breaks: "a command sees the key's current value",
    seenIn: "caches that are keyed without a version",
    recipe: "deno test -A --no-check --filter another test/redis/collections_test.ts",
    file: "src/redis/collections/decoded_cache.ts",
    target: "entry?.revision === revision && entry.kind === kind",
    replacement: "entry?.kind === kind",
  },
  {
    name: "absent-taken-for-untouched",
    breaks: "EXEC does nothing if a watched key has changed",
    seenIn: "compare-and-swap on a value that changed and changed back (ABA)",
    recipe: "deno test -A --no-check test/redis/watch_test.ts",
    file: "src/store/reads.ts",
    target:
      "    return findLive(state, key) === undefined && !state.history.mayHavePut(key, revision);",
    replacement: "    return findLive(state, key) === undefined && revision >= 0;",
  },
  {
    name: "pipeline-planned-while-it-is-answered",
    breaks: "every pipelined command is executed and gets its reply",
    seenIn: "iterating over a list from which elements are being removed",
    theme: "whole-api",
    recipe: killedBy("test/redis/pipeline/pipeline_test.ts")("planned"),
    file: "src/redis/pipeline/partition_order.ts",
    target: "this.#executeInSlices([...items])",
    replacement: "this.#executeInSlices(items)",
  },
  {
    name: "omitted-record-taken-for-absent",
    breaks: "a read of an existing key returns its value",
    seenIn: "replayed results that do not retain the records that they read",
    theme: "whole-api",
    file: "src/node/routing/write_batcher.ts",
    target: "await restoreOmitted(request, this.#partition, operations, outcome)",
    replacement: `(void restoreOmitted, outcome.results).map((one) =>
        one.kind === "get" && one.omitted ? { kind: one.kind, revision: 0, record: undefined } : one
      )`,
  },
];
