// Times `kv backup`, `kv export` and `kv restore` on one node with 300,000 and with 3 million keys,
// and compares the memory per key with that of Redis.

import { residentBytes, TestCluster } from "../../support/cluster.ts";
import { until } from "../../support/wait.ts";
import { runKv } from "../support/kv_command.ts";
import { timeMs } from "../support/measure.ts";
import { hasPrograms } from "../support/programs.ts";
import { acceptsCommands, RedisServer } from "../support/redis_server.ts";
import { loadKeys, type Outcome } from "./small_keys.ts";

const KEY_COUNTS: readonly number[] = [300_000, 3_000_000];
/** Factor by which a tool may take longer for ten times the keys. */
const GROWTH_MAX = 12;
const NODE = { nodes: 1, partitions: 8, redis: true };

async function timeRestore(file: string): Promise<number> {
  await using target = TestCluster.start(NODE);
  await target.ready();
  return await timeMs(() => runKv("restore", file, "-e", target.nodes[0].http));
}

/** Returns the resident memory of a Redis server with each number of keys. */
async function measureRedis(counts: readonly number[]): Promise<number[]> {
  await using redis = new RedisServer("no");
  await until("Redis responds", 10_000, () => acceptsCommands(redis.port));
  const sizesBytes = [];
  for (const [i, count] of counts.entries()) {
    await loadKeys(redis.port, counts[i - 1] ?? 0, count);
    sizesBytes.push(residentBytes(redis.pid));
  }
  return sizesBytes;
}

export async function measureTools(scale: number): Promise<Outcome> {
  const counts = KEY_COUNTS.map((count) => Math.ceil(scale * count));
  await using source = TestCluster.start(NODE);
  await source.ready();
  const [{ http, process, redis }] = source.nodes;
  const durationsMs: Record<string, number[]> = { backup: [], export: [], restore: [] };
  const sizesBytes: number[] = [];
  for (const [i, count] of counts.entries()) {
    await loadKeys(redis.plain, counts[i - 1] ?? 0, count);
    sizesBytes.push(residentBytes(process!.pid));
    const file = `${source.dir}/${count}`;
    durationsMs.backup.push(await timeMs(() => runKv("backup", `${file}.kvb`, "-e", http)));
    durationsMs.export.push(await timeMs(() => runKv("export", `${file}.ndjson`, "-e", http)));
    durationsMs.restore.push(await timeRestore(`${file}.kvb`));
  }
  const createRow = (figure: string, [small, large]: readonly number[], unit: number) => ({
    figure,
    [`${counts[0]} keys`]: (small / unit).toFixed(1),
    [`${counts[1]} keys`]: (large / unit).toFixed(1),
  });
  const createMemoryRow = (name: string, sizes: readonly number[]) => ({
    ...createRow(`resident MiB of ${name}`, sizes, 2 ** 20),
    "bytes per further key": Math.round((sizes[1] - sizes[0]) / (counts[1] - counts[0])),
  });
  const rows = [
    ...Object.entries(durationsMs).map(([tool, timesMs]) => ({
      ...createRow(`kv ${tool}, s`, timesMs, 1000),
      growth: (timesMs[1] / timesMs[0]).toFixed(1),
    })),
    createMemoryRow("Pontoon", sizesBytes),
    ...hasPrograms("redis-server", "redis-cli")
      ? [createMemoryRow("Redis", await measureRedis(counts))]
      : [],
  ];
  const holds = Object.values(durationsMs).every(([small, large]) => large <= GROWTH_MAX * small);
  return { rows, holds };
}
