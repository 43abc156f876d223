// The throughput benchmarks. Each row parses its task's arguments, and returns the comparisons that
// `runner.ts` measures. `../peers.ts` and `../scale.ts` use the same runner with more options.

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { TestNode } from "../../support/cluster.ts";
import { readFlags, readNumbers } from "../support/flags.ts";
import { needPrograms } from "../support/programs.ts";
import { writeJson } from "../support/report.ts";
import { connectByDenoKv, connectByRedisBenchmark, nameRedisWorkload } from "./clients.ts";
import { APPLICATION_WORKLOADS, connectAsApplications } from "./redis_applications.ts";
import { type Comparison, type Row, runComparison } from "./runner.ts";
import {
  denoKvFile,
  denoKvServer,
  describePartitions,
  etcd,
  ETCD_CLIENTS,
  noConsensus,
  pontoon,
  type PontoonOptions,
  redis,
  redisFloor,
  versions,
} from "./systems.ts";
import { observed, withCounter, withDocuments } from "./variants.ts";

const AT_LEADER = { isAtLeader: true } as const;
const NODE_VARIANTS = fileURLToPath(new URL("../support/node_variants.ts", import.meta.url));
const OPEN_LOOP_ROUNDS = 4;

/** Reads the positional arguments `[ROUNDS [SECONDS]]`. */
function readTiming(task: string, ...defaults: [rounds: string, seconds: string]) {
  const usage = `deno task bench ${task} [ROUNDS [SECONDS]]`;
  const [[rounds], [seconds]] = readNumbers(usage, ...defaults);
  return { rounds, seconds };
}

const TABLE = {
  /** When zstd pays off, by value size. The column of peak memory shows the saving. */
  "compression": () => {
    const { sizes, seconds, nodes } = readFlags({
      sizes: [1024, 4096, 16_384, 65_536],
      seconds: 2,
      nodes: 3,
    });
    return sizes.map((size) => {
      const systems = ["zstd", "off"].map((kind) => withDocuments(kind, size, nodes));
      const workloads = ["put", "get", "get-zstd"];
      const timing = { rounds: 1, seconds, warmUpSeconds: 1 };
      return { systems, baselines: [systems[1].name], workloads, inFlight: [16], ...timing };
    });
  },

  /** CPU time per request on the leader, which is the busiest node, and on the followers. */
  "cost": () => {
    const { connections, only, against, "warm-up": warmUpSeconds, ...timing } = readFlags({
      "rounds": 3,
      "seconds": 4,
      "warm-up": 4,
      "connections": [1, 64, 256],
      "only": "",
      "against": "",
    });
    const workloads = only?.split(",") ??
      ["put", "get", "batch", "txn", "redis-set", "redis-set-16", "redis-get-16"];
    // The first release has no Redis frontend.
    const hasRedis = workloads.some((name) => name.startsWith("redis")) &&
      (against === undefined || existsSync(`${against}/src/redis`));
    if (hasRedis) needPrograms("redis-tools", "redis-benchmark");
    const connect = ([leader]: readonly TestNode[]) => ({
      redis: hasRedis ? connectByRedisBenchmark({ port: leader.redis.plain }, [1, 16]) : {},
    });
    const systems = versions(against, { ...AT_LEADER, redis: hasRedis, connect });
    const inFlight = connections;
    return [{ systems, baselines: ["other"], workloads, inFlight, warmUpSeconds, ...timing }];
  },

  /** Operations that are evaluated when the log is applied, against puts to random keys. */
  "counters": () => {
    const timing = readFlags({ seconds: 3, rounds: 4 });
    return [
      { systems: [withCounter()], workloads: [["put", "increment"]], inFlight: [64], ...timing },
      {
        systems: [pontoon("Pontoon", AT_LEADER)],
        workloads: [["put", "txn-1000"]],
        inFlight: [1],
        ...timing,
      },
    ];
  },

  /** The Deno KV frontend against Deno's file backend. */
  "deno-kv": () => {
    const { against, ...timing } = readFlags({ rounds: 3, seconds: 3, against: "" });
    Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
    const connect = async ([{ http }]: readonly TestNode[], stack: AsyncDisposableStack) => ({
      remote: await connectByDenoKv(`http://${http}/kv/bench`, stack),
    });
    const options = { ...AT_LEADER, keyCount: 0, clients: [], connect };
    return [{
      systems: [...versions(against, options), denoKvFile()],
      baselines: ["Deno KV", "other"],
      workloads: ["put", "get", "check-and-set"],
      inFlight: [1, 64],
      warmUpSeconds: 2,
      ...timing,
    }];
  },

  /** Open-loop latency at the leader of one partition, against etcd's leader at the same rate. */
  "latency": () => {
    const { seconds, share, against } = readFlags({ seconds: 60, share: 0.3, against: "" });
    const systems = [...versions(against, AT_LEADER), ...etcd(["multiplexed"], AT_LEADER)];
    return [{
      systems,
      baselines: ["other", "etcd"],
      workloads: ["put", "get"],
      inFlight: [],
      openLoopShare: share,
      rounds: OPEN_LOOP_ROUNDS,
      seconds: seconds / systems.length / OPEN_LOOP_ROUNDS,
    }];
  },

  /** One partition at its leader, against etcd's leader and servers that do less. */
  "leader": () => {
    const usage = "deno task bench leader [ROUNDS [SECONDS [CONNECTIONS,…]]]";
    const [[rounds], [seconds], inFlight] = readNumbers(usage, "5", "4", "1,64,256");
    const systems = [
      pontoon("Pontoon", { ...AT_LEADER, clients: ["http", "sdk"] }),
      ...etcd(ETCD_CLIENTS, AT_LEADER),
      noConsensus(),
      denoKvServer("file"),
      denoKvServer("memory"),
    ];
    return [{ systems, baselines: ["etcd"], workloads: ["put", "get"], inFlight, rounds, seconds }];
  },

  /** The cost of authentication and observability. */
  "overhead": () => [{
    systems: [
      pontoon("bare", { flags: ["--log-level", "error", "--slow-ms", "0"], keyCount: 0 }),
      observed("tokens, logs and metrics", { hasTracing: false }),
      observed("also OpenTelemetry", { hasTracing: true }),
    ],
    baselines: ["bare"],
    workloads: ["put"],
    inFlight: [64],
    ...readTiming("overhead", "6", "4"),
  }],

  /** The cost of syncing the log, and of writing it at all. */
  "persistence": () => {
    const timing = readTiming("persistence", "3", "3");
    return [1, 3].map((nodes) => {
      const systems = [undefined, "no-sync", "memory"].map((variant) => {
        const main = variant === undefined ? undefined : [NODE_VARIANTS, variant];
        return pontoon(`${nodes} nodes, ${variant ?? "synced"}`, { ...AT_LEADER, nodes, main });
      });
      const baselines = [systems[0].name];
      return { systems, baselines, workloads: ["put"], inFlight: [1, 64], ...timing };
    });
  },

  /** The Redis frontend against one Redis server, and against the floor that Deno allows. */
  "redis": () => {
    const flags = readFlags({
      "rounds": 3,
      // In cluster mode, `redis-benchmark` notices the end of a run only every 250 ms.
      "seconds": 1.5,
      "warm-up": 5,
      "pipelines": [1, 64],
      // Each further number adds a cluster.
      "partitions": [8],
      "leaders": "",
      // Which of `follower`, `cluster` and `everysec` also run, or `none`. Default: all.
      "clients": "",
      "only": "",
      "against": "",
    });
    const { pipelines, partitions: [count, ...further], leaders, only, against, rounds, seconds } =
      flags;
    const isSelected = (client: string) => flags.clients?.split(",").includes(client) ?? true;
    needPrograms("redis", "redis-server", "redis-benchmark");
    const connectTo = (port: number, stack: AsyncDisposableStack) => ({
      ...connectByRedisBenchmark({ port }, pipelines),
      ...connectAsApplications(port, stack),
    });
    const toOptions = (partitions: number): PontoonOptions => ({
      partitions,
      isAtLeader: partitions === 1,
      redis: true,
      keyCount: 0,
      clients: [],
      connect: ([{ redis: ports }, second], stack) => ({
        // Gathered leaders are at the first node.
        "one node": connectTo(ports.plain, stack),
        ...second && isSelected("follower") && { follower: connectTo(second.redis.plain, stack) },
        // `redis-benchmark --cluster` rejects a cluster in which only one node has slots.
        ...partitions > 1 && isSelected("cluster") &&
          { cluster: connectByRedisBenchmark({ port: ports.cluster, cluster: true }, pipelines) },
      }),
    });
    return [{
      systems: [
        ...versions(against, { ...toOptions(count), leaders }),
        ...further.map((count) => pontoon(describePartitions(count), toOptions(count))),
        redisFloor((port) => connectByRedisBenchmark({ port }, pipelines)),
        ...["always", ...["everysec"].filter(isSelected)].map((appendfsync) =>
          redis(appendfsync, (port, stack) => ({ [appendfsync]: connectTo(port, stack) }))
        ),
      ],
      baselines: ["Redis", "floor", "other"],
      workloads: only?.split(",") ?? [
        ...(["set", "get"] as const).flatMap((test) =>
          pipelines.map((pipeline) => nameRedisWorkload(test, pipeline))
        ),
        ...APPLICATION_WORKLOADS,
      ],
      inFlight: [64],
      warmUpSeconds: flags["warm-up"],
      rounds,
      seconds,
    }];
  },

  /** Scans of 5,000 keys, by number of partitions. */
  "scans": () => {
    const { partitions: counts, against } = readFlags({ partitions: [8, 64, 1024], against: "" });
    return counts.map((partitions) => ({
      systems: versions(against, { partitions, keyCount: 5000 }).map((system) =>
        system.name === "other" ? system : { ...system, name: `${partitions} partitions` }
      ),
      baselines: ["other"],
      workloads: ["scan-10", "scan-5000", "count"],
      inFlight: [1, 8],
      rounds: 6,
      seconds: 0.7,
      warmUpSeconds: 1,
    }));
  },

  /** Three-key transactions across partitions, against those in one partition, puts and etcd. */
  "transactions-across": () => [{
    systems: [pontoon("Pontoon", { partitions: 8 }), ...etcd(["multiplexed"])],
    baselines: ["etcd"],
    workloads: [["put", "txn-local", "txn"]],
    inFlight: [1, 64],
    ...readFlags({ seconds: 3, rounds: 5 }),
  }],
} satisfies Record<string, () => Comparison[]>;

/** Runs the benchmark `name` with the command line's arguments, and saves its report. */
export async function runTask(name: keyof typeof TABLE): Promise<void> {
  const rows: Row[] = [];
  for (const comparison of TABLE[name]()) rows.push(...await runComparison(comparison));
  writeJson(name, rows);
}
