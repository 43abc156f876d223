// Contended Redis requests in a simulated cluster. `redis_contention_test.ts` checks the results, and
// `scripts/bench/contention.ts` reports the rates.

import { Incarnation } from "../world/clock.ts";
import { type IdleCluster, withIdleCluster } from "../idle_cluster.ts";
import type { ContentionOptions, ContentionResult } from "./transfer_load.ts";

export interface Push {
  readonly node: number;
  readonly producer: number;
  readonly id: string;
  readonly outcome: "applied" | "none" | "unknown";
  readonly latencyMs: number;
}

export const push = (list: string) => (id: string) => [["RPUSH", list, id]];
export const enqueue = (list: string) => (id: string) => [
  ["MULTI"],
  ["HSET", `job:${list}:${id}`, "data", "x"],
  ["RPUSH", list, id],
  ["SADD", "queues", "default"],
  ["EXEC"],
];

/** Runs one producer at each of `nodes`. Each sends `depth` pushes at a time. */
export async function produce(
  cluster: IdleCluster,
  nodes: readonly number[],
  durationMs: number,
  build: (id: string, producer: number) => string[][],
  depth = 1,
): Promise<Push[]> {
  const { scheduler } = cluster;
  const process = new Incarnation(scheduler, "producers");
  const endMs = scheduler.nowMs + durationMs;
  const pushes: Push[] = [];
  let running = nodes.length;
  nodes.forEach((node, producer) =>
    process.run(async () => {
      const client = await cluster.dialRedis(cluster.nodes[node], 90, process);
      for (let round = 0; scheduler.nowMs < endMs; round++) {
        const ids = Array.from({ length: depth }, (_, i) => `${producer}:${round * depth + i}`);
        const startMs = scheduler.nowMs;
        const replies = await client.pipeline(ids.flatMap((id) => build(id, producer)));
        ids.forEach((id, i) => {
          const reply = replies[(i + 1) * replies.length / depth - 1];
          const error = reply instanceof Error ? reply.message : undefined;
          const outcome = !error ? "applied" : error.startsWith("UNKNOWN") ? "unknown" : "none";
          pushes.push({ node, producer, id, outcome, latencyMs: scheduler.nowMs - startMs });
        });
      }
      running--;
    })
  );
  await cluster.until("all producers have finished", 30_000, () => running === 0);
  return pushes;
}

const LIMIT = "if redis.call('INCR', KEYS[1]) == 1 then redis.call('EXPIRE', KEYS[1], 60) end";

/**
 * - `push`: all clients push to one list.
 * - `enqueue`: the same in a transaction across partitions, as Sidekiq enqueues a job.
 * - `limit`: a rate limiter's script, while every fourth client increments its key directly.
 */
export const REDIS_MODES: Record<string, (id: string, producer: number) => string[][]> = {
  push: push("list"),
  enqueue: enqueue("queue"),
  limit: (_, producer) => [producer % 4 === 0 ? ["INCR", "rate"] : ["EVAL", LIMIT, "1", "rate"]],
};

export async function runRedisContention(
  { mode, clients, durationMs, nodes = 3, seed = 1 }: Omit<ContentionOptions, "mode"> & {
    readonly mode: string;
  },
): Promise<ContentionResult> {
  let result!: ContentionResult;
  const shape = { nodes, partitions: 8, redis: true, seed, checksInvariants: true };
  await withIdleCluster(shape, async (cluster) => {
    const countEntries = () =>
      cluster.replicas().filter(({ replica }) => replica.isLeader)
        .reduce((sum, { replica }) => sum + replica.appliedIndex, 0);
    const entriesBefore = countEntries();
    const places = Array.from({ length: clients }, (_, i) => i % nodes);
    const pushes = await produce(cluster, places, durationMs, REDIS_MODES[mode]);
    const failed = pushes.filter(({ outcome }) => outcome !== "applied");
    result = {
      commits: pushes.length - failed.length,
      refusals: 0,
      entries: countEntries() - entriesBefore,
      latencies: new Map([["transfer", pushes.map(({ latencyMs }) => latencyMs)]]),
      errors: failed.map(({ id, outcome }) => `the outcome of request ${id} is ${outcome}`),
    };
  });
  return result;
}
