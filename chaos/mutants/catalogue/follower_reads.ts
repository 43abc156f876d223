// Mutants of the reads that followers serve, and of the reads that wait for an expiry.

import { killedBy, type Mutant } from "../types.ts";

const BREAKS = "a read sees every write committed before it started";
const FOLLOWER_READS = "src/node/routing/follower_reads.ts";
const scenario = killedBy("test/sim/scenarios/cluster/follower_reads_long_test.ts");

export const FOLLOWER_READ_MUTANTS: readonly Mutant[] = [
  {
    name: "follower-read-without-confirmation",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4: a follower must ask its leader for the read index",
    recipe: scenario("acknowledged"),
    file: FOLLOWER_READS,
    target: "if (vote === undefined) this.#finish(batch, false);",
    replacement: "if (vote === undefined || replica.serving) this.#finish(batch, replica.serving);",
  },
  {
    name: "follower-read-below-its-index",
    breaks: BREAKS,
    seenIn: "Raft dissertation §6.4, step 4",
    recipe: scenario("lacks"),
    file: FOLLOWER_READS,
    target: "replica.serving && replica.appliedIndex >= found.index;",
    replacement: "replica.serving;",
  },
  {
    name: "follower-read-with-its-own-time",
    breaks: "a read reports the remaining TTL",
    recipe: scenario("restarted"),
    file: FOLLOWER_READS,
    target: "if (isConfirmed) data.noteLeaderTime(found.timeMs);",
    replacement: "void data;",
  },
  {
    name: "read-overtakes-an-overdue-expiry",
    breaks: "a key is absent after its deadline",
    recipe: scenario("election"),
    file: "src/node/serving/expiry_barrier.ts",
    target: "if (nextMs > nowMs || store.timeMs >= nowMs) return false;",
    replacement: "if (nowMs > 0) return false;",
  },
  {
    name: "overdue-key-holds-up-a-shared-read",
    breaks: "failure-isolation",
    recipe: killedBy("test/sim/scenarios/redis/overdue_reads_long_test.ts")("delays"),
    file: "src/node/serving/partition_reads.ts",
    target: "query.failsFast ? { keys: NO_KEYS, ranges, usesTime } : query;",
    replacement: "query;",
  },
];
