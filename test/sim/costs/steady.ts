// Measures one second of a load that has lasted for a while. Unlike the cost of a call, that includes
// the work of timers, and the work for a node that is away. The latency is the mean of its calls.

import { repeat, sleep, withSdkCluster } from "../drivers/sdk_cluster.ts";
import { connectTo } from "./clients.ts";
import { Meter } from "./meter.ts";
import { type Cost, type Row, scaleDifference, STEADY } from "./table.ts";

const PARTITIONS = 8;
/** Time in which the cluster notices a change of its nodes, and balances its leaders. */
const SETTLE_MS = 10_000;
/** Time after which every periodic task has met the load. */
const WARM_UP_MS = 1200;
/** Duration of a sync, at which a light load keeps the disks busy. */
const SYNC_MS = 20;
/** Interval between the calls of a client. It is fixed, so that a slower call does not look cheaper. */
const PERIOD_MS = 125;

/** Each partition has one client, which starts `staggerMs` after the client before it. */
const LOADS = [
  { name: "only PINGs", staggerMs: 0, toCommand: () => ["PING"] },
  { name: "64 SETs, one by one", staggerMs: 15, toCommand: (key: string) => ["SET", key, 1] },
  { name: "64 GETs, eight at once", staggerMs: 0, toCommand: (key: string) => ["GET", key] },
];

export async function measureSteady(): Promise<Row[]> {
  const rows = LOADS.map(({ name }) => ({ section: STEADY, name, costs: [] as Cost[] }));
  await withSdkCluster({ nodes: 3, partitions: PARTITIONS, redis: true }, async (context) => {
    const { cluster, cluster: { network, nodes } } = context;
    const candidates = Array.from({ length: 200 }, (_, i) => `key${i}`);
    const clients = await Promise.all(Array.from({ length: PARTITIONS }, async (_, i) => {
      const { kv, redis } = await connectTo(context, nodes[0]);
      return { redis, key: candidates.find((key) => kv.partitionOf(key) === i + 1)! };
    }));
    const readReplica = cluster.join("n3", "read-replica");
    using meter = new Meter(network, nodes);
    for (const { disk } of nodes) disk.syncDelay = () => SYNC_MS;
    for (const stopped of [undefined, readReplica, nodes[2]]) {
      stopped?.crash();
      await sleep(SETTLE_MS);
      for (const [row, { staggerMs, toCommand }] of LOADS.entries()) {
        await using loops = new AsyncDisposableStack();
        const latenciesMs: number[] = [];
        for (const { redis, key } of clients) {
          const call = async () => {
            const sentMs = performance.now();
            await redis([toCommand(key)]);
            latenciesMs.push(performance.now() - sentMs);
          };
          loops.use(repeat(() => Promise.all([call(), sleep(PERIOD_MS)])));
          if (staggerMs > 0) await sleep(staggerMs);
        }
        await sleep(WARM_UP_MS);
        const before = meter.read();
        latenciesMs.length = 0;
        await sleep(1000);
        const ms = latenciesMs.reduce((sum, one) => sum + one) / latenciesMs.length;
        rows[row].costs.push({ ...scaleDifference(before, meter.read(), 1), ms });
      }
    }
  });
  return rows;
}
