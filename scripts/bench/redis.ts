// Compares SET and GET through the Redis frontend with Redis and with a three-node etcd (one key,
// over gRPC, at the same concurrency). All systems run throughout on the same machine and are
// loaded in turn.
//
//   deno task bench:redis [--rounds N] [--seconds N] [--pipelines 1,16,64] [--partitions 8]
//
// With a single partition, the load goes directly to the leader, because
// `redis-benchmark --cluster` rejects a cluster in which only one node has slots.

import { cpuMs, TestCluster } from "../support/cluster.ts";
import { until } from "../support/wait.ts";
import { EtcdCluster } from "./support/etcd.ts";
import { loadEtcd } from "./support/etcd_load.ts";
import { alternateRounds, median } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { hasPrograms, needPrograms } from "./support/programs.ts";
import { redisBenchmarkFor } from "./support/redis_benchmark.ts";
import { acceptsCommands, RedisServer } from "./support/redis_server.ts";
import { printTable, writeJson } from "./support/report.ts";

const CONNECTIONS = 64;
const VALUE_BYTES = 128;
const KEYS = 100_000;

interface Target {
  readonly name: string;
  /** Loads the system for approximately `seconds`. */
  load(test: Test, pipeline: number, seconds: number): Promise<Loaded>;
  /** Process IDs by name. */
  readonly pids: ReadonlyMap<string, number>;
}

type Test = "set" | "get";

interface Loaded {
  readonly requests: number;
  readonly perSecond: number;
}

interface Measured {
  readonly perSecond: number;
  /** CPU time of each process in microseconds per operation. */
  readonly cpuUs: ReadonlyMap<string, number>;
}

function redisTarget(
  name: string,
  pids: ReadonlyMap<string, number>,
  port: number,
  cluster = false,
): Target {
  const always = { port, connections: CONNECTIONS, valueBytes: VALUE_BYTES, keys: KEYS, cluster };
  return {
    name,
    pids,
    load: (test, pipeline, seconds) => redisBenchmarkFor({ ...always, test, pipeline }, seconds),
  };
}

async function measure(
  { pids, load }: Target,
  test: Test,
  pipeline: number,
  seconds: number,
): Promise<Measured> {
  const usedMs = () => new Map([...pids].map(([name, pid]) => [name, cpuMs(pid)]));
  const before = usedMs();
  const { perSecond, requests } = await load(test, pipeline, seconds);
  const cpuUs = new Map(
    [...usedMs()].map(([name, ms]) => [name, 1000 * (ms - before.get(name)!) / requests]),
  );
  return { perSecond, cpuUs };
}

async function main(): Promise<void> {
  const flags = readFlags({ rounds: 3, seconds: 4, pipelines: [1, 16, 64], partitions: 8 });
  const { partitions, seconds } = flags;
  needPrograms("redis", "redis-server", "redis-benchmark");
  await using cluster = TestCluster.start({ nodes: 3, partitions, redis: true });
  await using always = new RedisServer("always");
  await using everysec = new RedisServer("everysec");
  await cluster.ready(60_000);
  const pids = new Map(cluster.nodes.map(({ name, process }) => [name, process!.pid]));
  const [{ redis: door }] = cluster.nodes;
  const targets: Target[] = [
    redisTarget("Redis, always", new Map([["redis", always.pid]]), always.port),
    redisTarget("Redis, everysec", new Map([["redis", everysec.pid]]), everysec.port),
    ...(partitions === 1
      ? [
        redisTarget("Pontoon, via the leader", pids, (await cluster.leaderOf("any")).redis.plain),
      ]
      : [
        redisTarget("Pontoon, via one node", pids, door.plain),
        redisTarget("Pontoon, cluster mode", pids, door.cluster, true),
      ]),
  ];
  for (const port of [always.port, everysec.port, door.plain]) {
    await until(`port ${port} responds`, 20_000, () => acceptsCommands(port));
  }
  await using etcd = hasPrograms("etcd", "h2load") ? await EtcdCluster.start(3) : undefined;
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-bench-" });
  if (etcd !== undefined) {
    targets.push({
      name: "etcd, 3 nodes",
      pids: etcd.pids,
      load: (test, streams, seconds) => {
        const method = test === "set" ? "Put" : "Range";
        return loadEtcd(etcd, folder, { method, connections: CONNECTIONS, streams, seconds });
      },
    });
  }
  const rows: Record<string, unknown>[] = [];
  for (const test of ["set", "get"] as const) {
    for (const pipeline of flags.pipelines) {
      const all = await alternateRounds(
        flags.rounds,
        Object.fromEntries(targets.map((target) => {
          return [target.name, () => measure(target, test, pipeline, seconds)];
        })),
      );
      const rateOf = ({ name }: Target) => median(all[name].map(({ perSecond }) => perSecond));
      for (const target of targets) {
        const cpu = [...target.pids.keys()].map((name) => {
          const own = all[target.name].map(({ cpuUs }) => cpuUs.get(name)!);
          return `${name} ${median(own).toFixed(1)}`;
        });
        rows.push({
          test,
          pipeline,
          system: target.name,
          "a second": Math.round(rateOf(target)),
          "of Redis, always": (rateOf(target) / rateOf(targets[0])).toFixed(2),
          "CPU us an operation": cpu.join(", "),
        });
      }
    }
  }
  Deno.removeSync(folder, { recursive: true });
  printTable(rows);
  writeJson("redis", rows);
}

await main();
