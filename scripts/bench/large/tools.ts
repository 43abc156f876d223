// Times `kv import`, `kv backup`, `kv export` and `kv restore` on one node with 300,000 and with 3
// million keys, beside what etcd and Redis offer in their place. It also compares the memory per key
// with that of Redis.

import { residentBytes, TestCluster } from "../../support/cluster.ts";
import { runKv } from "../support/kv_command.ts";
import { hasPrograms } from "../support/programs.ts";
import { measureEtcd, measureRedis } from "./peer_tools.ts";
import { type Outcome, VALUE, writeLines } from "./small_keys.ts";
import { type Cost, type Costs, JOBS, measureCost } from "./tool_costs.ts";

const KEY_COUNTS: readonly number[] = [300_000, 3_000_000];
/** Factor by which a tool may take longer for ten times the keys. */
const GROWTH_MAX = 11;
const NODE = { nodes: 1, partitions: 8 };

/** Also returns the resident memory of the loaded node. */
async function measurePontoon(count: number, dir: string) {
  const measure = ({ nodes: [{ http, process }] }: TestCluster, job: string, file: string) =>
    measureCost([process!.pid], () => runKv(job, `${dir}/${file}`, "-e", http));
  writeLines(`${dir}/keys.ndjson`, count, (key) => `${JSON.stringify({ key, value: VALUE })}\n`);
  await using source = TestCluster.start(NODE);
  await source.ready();
  const costs: Costs = { import: await measure(source, "import", "keys.ndjson") };
  const sizeBytes = residentBytes(source.nodes[0].process!.pid);
  costs.backup = await measure(source, "backup", "keys.kvb");
  costs.export = await measure(source, "export", "export.ndjson");
  await using target = TestCluster.start(NODE);
  await target.ready();
  costs.restore = await measure(target, "restore", "keys.kvb");
  return { costs, sizeBytes };
}

async function inNewDirectory<T>(work: (dir: string) => Promise<T>): Promise<T> {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-tools-" });
  return await work(dir).finally(() => Deno.removeSync(dir, { recursive: true }));
}

function formatCost(cost: Cost | undefined): string {
  if (cost === undefined) return "-";
  return `${(cost.durationMs / 1000).toFixed(1)} s (CPU ${(cost.cpuMs / 1000).toFixed(1)} s)`;
}

export async function measureTools(scale: number): Promise<Outcome> {
  const counts = KEY_COUNTS.map((count) => Math.ceil(scale * count));
  const hasRedis = hasPrograms("redis-server", "redis-cli");
  const [pontoon, redis] = [[], []] as { costs: Costs; sizeBytes: number }[][];
  for (const count of counts) {
    pontoon.push(await inNewDirectory((dir) => measurePontoon(count, dir)));
    if (hasRedis) redis.push(await inNewDirectory((dir) => measureRedis(count, dir)));
  }
  const etcd = hasPrograms("etcd")
    ? await inNewDirectory((dir) => measureEtcd(counts[1], dir))
    : {};
  const [small, large] = pontoon.map(({ costs }) => costs);
  const growths = JOBS.map((job) => large[job]!.durationMs / small[job]!.durationMs);
  const createMemoryRow = (name: string, [small, large]: typeof pontoon) => ({
    figure: `resident MiB of ${name}`,
    [`${counts[0]} keys`]: (small.sizeBytes / 2 ** 20).toFixed(1),
    [`${counts[1]} keys`]: (large.sizeBytes / 2 ** 20).toFixed(1),
    growth: `${
      Math.round((large.sizeBytes - small.sizeBytes) / (counts[1] - counts[0]))
    } B per key`,
  });
  const rows = [
    ...JOBS.map((job, i) => ({
      figure: `kv ${job}`,
      [`${counts[0]} keys`]: formatCost(small[job]),
      [`${counts[1]} keys`]: formatCost(large[job]),
      growth: growths[i].toFixed(1),
      [`etcd, ${counts[1]} keys`]: formatCost(etcd[job]),
      [`Redis, ${counts[1]} keys`]: formatCost(redis[1]?.costs[job]),
    })),
    createMemoryRow("Pontoon", pontoon),
    ...hasRedis ? [createMemoryRow("Redis", redis)] : [],
  ];
  return { rows, holds: growths.every((growth) => growth <= GROWTH_MAX) };
}
