// Runs a cache alongside durable keys and a job queue, until it has written a multiple of the
// memory limit, and kills a leader halfway. A Redis with `allkeys-lru` gets the same Zipf reads at
// the same time, and its `maxmemory` follows the number of keys that the cluster keeps.
//
// The memory available to the cache is what the cluster stores before it has a cache rule. The
// benchmark fails if a write gets OOM, a durable key or job is lost, the replicas differ, or the
// cache keeps or hits too little.
//
//   deno task bench cache [--memory MiB] [--value BYTES] [--times N] [--checkout DIR]

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { Redis } from "ioredis";
import { TestCluster } from "../support/cluster.ts";
import { seededRandom } from "../support/seeded_random.ts";
import { sleep } from "../support/wait.ts";
import { readFlags } from "./support/flags.ts";
import { RedisServer } from "./support/redis_server.ts";
import { printTable, writeJson } from "./support/report.ts";

const { memory, value: valueBytes, times, checkout } = readFlags({
  memory: 512,
  value: 65_536,
  times: 5,
  checkout: "",
});
const LIMIT_BYTES = memory * 1024 * 1024;
const WRITES = Math.ceil(times * LIMIT_BYTES / valueBytes);
const ZIPF_EXPONENT = 0.9;
const KEYS = 2 * WRITES;
const CLIENTS = 64;
/** Redis keeps as many keys as the cluster, so their size does not matter. */
const REDIS_VALUE = Buffer.alloc(1000);
const REDIS_KEY_BYTES = 1100;
const VALUE = randomBytes(valueBytes);
const SHARE_KEPT_MIN = 0.8;
/** Largest amount by which the hit rate may fall short of Redis's. */
const HIT_RATE_GAP_MAX = 0.03;

/** Returns a function that draws the keys of a Zipf distribution. */
function createZipf(): () => string {
  const random = seededRandom(1);
  const sums = new Float64Array(KEYS);
  for (let i = 0; i < KEYS; i++) sums[i] = (sums[i - 1] ?? 0) + (i + 1) ** -ZIPF_EXPONENT;
  return () => {
    const target = random() * sums[KEYS - 1];
    let [low, high] = [0, KEYS - 1];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (sums[middle] < target) low = middle + 1;
      else high = middle;
    }
    return `page:${low}`;
  };
}

function open(port: number, db = 0): Redis {
  return new Redis({ host: "127.0.0.1", port, db }).on("error", () => {});
}

const errors = { oom: 0, others: new Map<string, number>() };

/** Returns the reply, or undefined after counting the error. */
function attempt<Reply>(reply: Promise<Reply>): Promise<Reply | undefined> {
  return reply.catch(({ message }: Error) => {
    if (message.startsWith("OOM")) errors.oom++;
    else errors.others.set(message, (errors.others.get(message) ?? 0) + 1);
    return undefined;
  });
}

/** Writes entries until the cluster has been full for three seconds, and returns their number. */
async function measureCapacity(clients: readonly Redis[]): Promise<number> {
  let next = 0;
  for (let acceptedMs = performance.now(); performance.now() - acceptedMs < 3000;) {
    const replies = await Promise.allSettled(
      clients.map((client) => client.set(`filler:${next++}`, VALUE)),
    );
    if (replies.some(({ status }) => status === "fulfilled")) acceptedMs = performance.now();
    else await sleep(100);
  }
  return await clients[0].dbsize();
}

/** Returns whether all nodes report the same hashes at the same indexes within 30 s. */
async function haveEqualHashes(): Promise<boolean> {
  for (let tries = 0; tries < 30; tries++, await sleep(1000)) {
    const reports = await Promise.all(cluster.nodes.map(async ({ http }) => {
      const { partitions } = await (await fetch(`http://${http}/cluster/hash`)).json();
      return JSON.stringify(partitions ?? http);
    }));
    if (new Set(reports).size === 1) return true;
  }
  return false;
}

await using server = new RedisServer("no");
await using cluster = TestCluster.start({
  nodes: 3,
  partitions: 8,
  redis: true,
  checkout,
  flags: ["--memory-max", String(LIMIT_BYTES)],
});
await cluster.ready();
const victim = await cluster.leader();
const ports = cluster.nodes.filter((node) => node !== victim).map(({ redis }) => redis.plain);
const caches = Array.from({ length: CLIENTS }, (_, i) => open(ports[i % 2], 1));
const [durable, redis] = [open(ports[0]), open(server.port)];
await redis.config("SET", "appendonly", "no", "maxmemory-policy", "allkeys-lru");

const capacity = await measureCapacity(caches);
console.error(`${capacity} entries fit without a cache rule`);
await caches[0].config("SET", "maxmemory-policy", "allkeys-lru");
await sleep(2000);

const counts = { written: 0, reads: 0, hits: 0, redisHits: 0 };
const isRunning = () => counts.written < WRITES;
/** Whether the cache has turned over once. Only later reads are measured. */
const isWarm = () => counts.written > 2 * capacity;
const nextKey = createZipf();

async function useCache(client: Redis): Promise<void> {
  while (isRunning()) {
    const key = nextKey();
    const [found, inRedis] = await Promise.all([
      attempt(client.getBuffer(key)),
      redis.getBuffer(key),
    ]);
    if (isWarm()) {
      counts.reads++;
      if (found) counts.hits++;
      if (inRedis) counts.redisHits++;
    }
    if (!inRedis) await redis.set(key, REDIS_VALUE);
    if (!found && await attempt(client.set(key, VALUE))) counts.written++;
  }
}

const acknowledged = { keys: [] as string[], jobs: [] as string[] };

async function useDurableData(): Promise<void> {
  for (let i = 0; isRunning(); i++, await sleep(20)) {
    if (await attempt(durable.set(`user:${i}`, i))) acknowledged.keys.push(`user:${i}`);
    if (await attempt(durable.rpush("{jobs}:waiting", i))) acknowledged.jobs.push(String(i));
    if (i % 2 === 0) await attempt(durable.lmove("{jobs}:waiting", "{jobs}:done", "LEFT", "RIGHT"));
  }
}

const resident = { own: [] as number[], redis: [] as number[] };

async function matchSizes(): Promise<void> {
  for (let i = 0; isRunning(); i++, await sleep(500)) {
    const own = await attempt(caches[0].dbsize());
    if (own === undefined) continue;
    const other = await redis.dbsize();
    const usedBytes = Number(/used_memory:(\d+)/.exec(await redis.info("memory"))![1]);
    await redis.config("SET", "maxmemory", usedBytes + (own - other) * REDIS_KEY_BYTES);
    if (i % 10 === 0) {
      console.error(`${counts.written} of ${WRITES} written, ${own} resident, ${other} in Redis`);
    }
    if (!isWarm()) continue;
    resident.own.push(own);
    resident.redis.push(other);
  }
}

async function killLeader(): Promise<void> {
  while (counts.written < WRITES / 2) await sleep(100);
  await cluster.kill(victim);
  await sleep(3000);
  cluster.spawn(victim);
}

const startMs = performance.now();
await Promise.all([
  ...caches.map(useCache),
  useDurableData(),
  matchSizes(),
  killLeader(),
]);
const seconds = (performance.now() - startMs) / 1000;
await cluster.ready();

const jobs = new Set([
  ...await durable.lrange("{jobs}:waiting", 0, -1),
  ...await durable.lrange("{jobs}:done", 0, -1),
]);
const values = await Promise.all(acknowledged.keys.map((key) => durable.get(key)));
const lost = values.filter((value) => value === null).length +
  acknowledged.jobs.filter((job) => !jobs.has(job)).length;
const areEqual = await haveEqualHashes();
for (const client of [...caches, durable, redis]) client.disconnect();

const mean = (sizes: number[]) => Math.round(sizes.reduce((a, b) => a + b, 0) / sizes.length);
const percent = (part: number, whole: number) => `${(100 * part / whole).toFixed(1)} %`;
const rows = Object.entries({
  "entries written": `${counts.written} in ${seconds.toFixed(0)} s`,
  "hit rate": percent(counts.hits, counts.reads),
  "hit rate of Redis": percent(counts.redisHits, counts.reads),
  "resident keys, mean": mean(resident.own),
  "resident keys of Redis, mean": mean(resident.redis),
  "keys that fit without a rule": capacity,
  "share kept, mean": percent(mean(resident.own), capacity),
  "share kept, lowest": percent(Math.min(...resident.own), capacity),
  "values kept, share of the limit": percent(mean(resident.own) * valueBytes, LIMIT_BYTES),
  "OOM errors": errors.oom,
  ...Object.fromEntries(errors.others),
  "durable keys and jobs lost": `${lost} of ${values.length + acknowledged.jobs.length}`,
  "state hashes": areEqual ? "equal" : "differ",
}).map(([figure, value]) => ({ figure, value }));
printTable(rows);
writeJson("cache", rows);
const isEffective = mean(resident.own) >= SHARE_KEPT_MIN * capacity &&
  counts.redisHits - counts.hits <= HIT_RATE_GAP_MAX * counts.reads;
if (errors.oom > 0 || lost > 0 || !areEqual || !isEffective) Deno.exitCode = 1;
