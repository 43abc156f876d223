// Measures the CPU time per operation on the leader and the followers, by protocol and number of
// connections. CPU time is largely independent of other load on the machine, so use this benchmark
// to evaluate changes.
//
//   deno task bench:cost [--rounds N] [--seconds N] [--connections 1,64,256] [--only NAME,…] [--against CHECKOUT]
//
// With `--against`, rounds alternate with a cluster from that checkout, and the last columns show
// the ratios.

import { existsSync } from "node:fs";
import { cpuMs, type TestCluster, type TestNode } from "../support/cluster.ts";
import { fill } from "./support/fill.ts";
import { alternateRounds, type Loop, median, ratio } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { needPrograms } from "./support/programs.ts";
import { redisBenchmarkFor } from "./support/redis_benchmark.ts";
import { printTable, writeJson } from "./support/report.ts";
import { startVersions } from "./support/versions.ts";
import { wrk, type WrkLoad } from "./support/wrk.ts";

const KEYS = 100_000;
const VALUE = "v".repeat(128);
const BATCH_SIZE = 16;
const BATCHES = 2000;
/** Duration of the JIT warm-up before each workload is measured. */
const WARM_UP_SECONDS = 4;

/** A workload that runs against a cluster's leader. */
interface Load {
  readonly name: string;
  /** Number of operations per request. */
  readonly size: number;
  /** Whether the workload uses the Redis frontend, which older versions lack. */
  readonly isRedis?: true;
  run(
    node: TestNode,
    connections: number,
    seconds: number,
  ): Promise<Pick<Loop, "perSecond"> & { readonly requests: number }>;
}

/** Generates deterministic request bodies with `size` keys each. */
function bodies(size: number, bodyOf: (keys: readonly string[]) => unknown): string[] {
  let state = size;
  const next = () => `r${(state = state * 48271 % 2147483647) % KEYS}`;
  return Array.from(
    { length: BATCHES },
    () => JSON.stringify(bodyOf(Array.from({ length: size }, next))),
  );
}

const put = (key: string) => ({ op: "put", key, value: VALUE });

/**
 * Defines an HTTP workload. It throws if any request fails, because cheap rejections would skew the
 * result.
 */
function http(
  name: string,
  size: number,
  what: Omit<WrkLoad, "host" | "connections" | "seconds" | "seed">,
): Load {
  return {
    name,
    size,
    run: async ({ http: host }, connections, seconds) => {
      const result = await wrk({ ...what, host, connections, seconds, seed: connections });
      if (result.failed === 0) return result;
      throw new Error(`${result.failed} of ${result.requests} requests failed`);
    },
  };
}

function redis(name: string, test: "set" | "get", pipeline: number): Load {
  const load = { test, pipeline, valueBytes: VALUE.length, keys: KEYS };
  return {
    name,
    size: 1,
    isRedis: true,
    run: ({ redis: { plain: port } }, connections, seconds) =>
      redisBenchmarkFor({ ...load, port, connections }, seconds),
  };
}

const paths = Array.from({ length: KEYS }, (_, i) => `/key/r${i}`);
const json = { method: "POST", contentType: "application/json" } as const;
const LOADS: readonly Load[] = [
  http("put", 1, { method: "PUT", paths, bodies: [VALUE] }),
  http("get", 1, { method: "GET", paths }),
  http("batch", BATCH_SIZE, {
    ...json,
    paths: ["/batch"],
    bodies: bodies(BATCH_SIZE, (keys) => ({ operations: keys.map(put) })),
  }),
  http("txn", 1, {
    ...json,
    paths: ["/txn"],
    // The hash tag puts all three keys in one partition.
    bodies: bodies(1, ([tag]) => ({ then: ["a", "b", "c"].map((name) => put(`{${tag}}${name}`)) })),
  }),
  redis("redis-set", "set", 1),
  redis("redis-set-16", "set", 16),
  redis("redis-get-16", "get", 16),
];

interface Cost {
  readonly perSecond: number;
  readonly leaderUs: number;
  /** Mean CPU time per operation across the followers. */
  readonly followerUs: number;
}

async function measure(
  cluster: TestCluster,
  load: Load,
  connections: number,
  seconds: number,
): Promise<Cost> {
  const leader = await cluster.leader();
  const before = cluster.nodes.map(({ process }) => cpuMs(process!.pid));
  const loaded = await load.run(leader, connections, seconds);
  const done = loaded.requests * load.size;
  const usOf = (node: TestNode, i: number) => 1000 * (cpuMs(node.process!.pid) - before[i]) / done;
  const us = cluster.nodes.map(usOf);
  const leaderUs = us[cluster.nodes.indexOf(leader)];
  const followers = us.length - 1;
  const followerUs = (us.reduce((sum, one) => sum + one, 0) - leaderUs) / followers;
  return { perSecond: loaded.perSecond * load.size, leaderUs, followerUs };
}

const flags = readFlags({
  rounds: 3,
  seconds: 4,
  connections: [1, 64, 256],
  only: "",
  against: "",
});
needPrograms("wrk redis-tools", "wrk", "redis-benchmark");
const only = flags.only?.split(",");
const hasRedis = (checkout?: string) =>
  checkout === undefined || existsSync(`${checkout}/src/redis`);
await using versions = await startVersions(flags.against, (checkout) => {
  return { nodes: 3, flags: ["--log-level", "warn"], redis: hasRedis(checkout) };
});
const { clusters } = versions;
for (const cluster of Object.values(clusters)) {
  // Create all keys first, because reading a missing key is cheaper.
  await fill((await cluster.leader()).http, KEYS, (i) => ({ key: `r${i}`, value: VALUE }));
}
const rows: Record<string, unknown>[] = [];
for (const load of LOADS.filter(({ name }) => only?.includes(name) ?? true)) {
  const able = Object.entries(clusters).filter(([name]) => {
    return !load.isRedis || name === "this" || hasRedis(flags.against);
  });
  for (const [, cluster] of able) await measure(cluster, load, 64, WARM_UP_SECONDS);
  for (const connections of flags.connections) {
    const costs = await alternateRounds(
      flags.rounds,
      Object.fromEntries(able.map(([name, cluster]) => {
        return [name, () => measure(cluster, load, connections, flags.seconds)];
      })),
    );
    for (const [cluster, measured] of Object.entries(costs)) {
      const all = (figure: keyof Cost, of = measured) => of.map((cost) => cost[figure]);
      const compared = (figure: keyof Cost) =>
        ratio(all(figure), all(figure, costs.other)).toFixed(2);
      rows.push({
        cluster,
        load: load.name,
        connections,
        "a second": Math.round(median(all("perSecond"))),
        "leader us": median(all("leaderUs")).toFixed(1),
        "follower us": median(all("followerUs")).toFixed(1),
        ...(cluster === "other" || costs.other === undefined ? {} : {
          "of the other's rate": compared("perSecond"),
          "of its leader's time": compared("leaderUs"),
        }),
      });
    }
  }
}
printTable(rows);
writeJson("cost", rows);
