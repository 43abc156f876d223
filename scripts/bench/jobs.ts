// Measures how long BullMQ takes to process a batch of jobs through the Redis frontend, compared
// with Redis with `appendfsync always`. The first round runs on nodes that have not executed any
// script yet.
//
//   deno task bench:jobs [--jobs N] [--rounds N]

import { TestCluster } from "../support/cluster.ts";
import { until } from "../support/wait.ts";
import { alternateRounds, median, ratio, timeMs } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { needPrograms } from "./support/programs.ts";
import { acceptsCommands, RedisServer } from "./support/redis_server.ts";
import { printTable, writeJson } from "./support/report.ts";

/**
 * The subset of BullMQ's API used here. The package is imported at run time because nothing else
 * needs it.
 */
interface BullMQ {
  readonly Queue: new (name: string, options: Options) => Part & {
    add(name: string, data: unknown, options: { readonly removeOnComplete: number }): Promise<Job>;
  };
  readonly Worker: new (
    name: string,
    work: (job: Job) => Promise<unknown>,
    options: Options & { readonly concurrency: number },
  ) => Part & {
    on(event: "error", listener: (error: Error) => void): void;
    on(event: "completed", listener: (job: Job) => void): void;
  };
}

interface Options {
  readonly connection: {
    readonly host: string;
    readonly port: number;
    readonly maxRetriesPerRequest: null;
  };
  readonly prefix: string;
}

interface Part {
  waitUntilReady(): Promise<unknown>;
  close(): Promise<void>;
}

interface Job {
  readonly id: string;
}

const PACKAGE = "npm:bullmq@5.81.6";
const { Queue, Worker }: BullMQ = await import(PACKAGE);
const CONCURRENCY = 50;

let queues = 0;

/** Adds all jobs concurrently and returns the time until one worker has completed them. */
async function runJobs(port: number, jobs: number): Promise<number> {
  const name = `queue-${queues++}`;
  const options = {
    connection: { host: "127.0.0.1", port, maxRetriesPerRequest: null },
    prefix: "{jobs}",
  };
  const queue = new Queue(name, options);
  const done = new Set<string>();
  const worker = new Worker(name, ({ id }) => Promise.resolve(id), {
    ...options,
    concurrency: CONCURRENCY,
  });
  const all = new Promise<void>((resolve, reject) => {
    worker.on("error", reject);
    worker.on("completed", ({ id }) => {
      done.add(id);
      if (done.size === jobs) resolve();
    });
  });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  const tookMs = await timeMs(async () => {
    const added = Array.from({ length: jobs }, (_, i) => {
      return queue.add("job", { i }, { removeOnComplete: 1000 });
    });
    await Promise.all([all, ...added]);
  });
  await worker.close();
  await queue.close();
  return tookMs;
}

const { jobs, rounds } = readFlags({ jobs: 500, rounds: 5 });
needPrograms("redis", "redis-server", "redis-cli");
await using cluster = TestCluster.start({ nodes: 3, partitions: 1, redis: true });
await using redis = new RedisServer("always");
await cluster.ready(60_000);
const leader = await cluster.leaderOf("any");
const other = cluster.nodes.find((node) => node !== leader)!;
await until("Redis responds", 20_000, () => acceptsCommands(redis.port));
const times = await alternateRounds(rounds, {
  "Redis, always": () => runJobs(redis.port, jobs),
  "the leader": () => runJobs(leader.redis.plain, jobs),
  "another node": () => runJobs(other.redis.plain, jobs),
});
const besides = times["Redis, always"];
const rows = Object.entries(times).map(([asked, own]) => ({
  asked,
  "median, ms": Math.round(median(own)),
  "times Redis": ratio(own, besides).toFixed(1),
  "in the first round": (own[0] / besides[0]).toFixed(1),
}));
printTable(rows);
writeJson("jobs", rows);
