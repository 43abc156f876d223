// Measures the costs of many clients on the default cluster: three nodes and eight partitions.

import { sleep, withSdkCluster } from "../drivers/sdk_cluster.ts";
import { connectTo } from "./clients.ts";
import { Meter } from "./meter.ts";
import type { Clients } from "./operations.ts";
import { CONCURRENT, type Cost, type Row, scaleDifference } from "./table.ts";

const PARTITIONS = 8;
/** The clients are spread evenly over the nodes, and their calls over the partitions. */
const CLIENT_COUNTS = [3, 12, 48];
const CALLS_PER_CLIENT = [24, 16, 8];
const TAIL_MS = 20;
const SMALL = "v".repeat(100);

/** Sends one call. `key` and `far` are the client's own keys, in two partitions. */
type Call = (clients: Clients, key: string, far: string) => Promise<unknown>;

const CALLS: Readonly<Record<string, Call>> = {
  "SET": ({ redis }, key) => redis([["SET", key, SMALL]]),
  "GET": ({ redis }, key) => redis([["GET", key]]),
  "HSET": ({ redis }, key) => redis([["HSET", `${key}h`, "f", SMALL]]),
  "INCR of one key": ({ redis }) => redis([["INCR", "hot"]]),
  "MULTI, two partitions": ({ redis }, key, far) =>
    redis([["MULTI"], ["INCR", `${key}n`], ["INCR", `${far}n`], ["EXEC"]]),
  "HTTP PUT": ({ http }, key) => http("PUT", `/key/${encodeURIComponent(key)}`, SMALL),
  "SDK set": ({ kv }, key) => kv.set(key, SMALL),
  "SDK get": ({ kv }, key) => kv.get(key),
};

export async function measureConcurrent(): Promise<Row[]> {
  const rows: Row[] = [];
  await withSdkCluster({ nodes: 3, partitions: PARTITIONS, redis: true }, async (context) => {
    const { network, nodes } = context.cluster;
    using meter = new Meter(network, nodes);
    const all = await Promise.all(
      Array.from({ length: CLIENT_COUNTS.at(-1)! }, (_, i) => connectTo(context, nodes[i % 3])),
    );
    const candidates = Array.from({ length: 200 }, (_, i) => `{${i}}`);
    const tags = Array.from(
      { length: PARTITIONS },
      (_, i) => candidates.find((tag) => all[0].kv.partitionOf(tag) === i + 1),
    );
    const run = (call: Call, clientCount: number, callCount: number) =>
      Promise.all(
        all.slice(0, clientCount).map(async (clients, i) => {
          const toKey = (step: number) => `${tags[(i + step) % PARTITIONS]}${i}`;
          for (let step = 0; step < callCount; step++) {
            await call(clients, toKey(step), toKey(step + 1));
          }
        }),
      ).then(() => sleep(TAIL_MS));
    for (const [name, call] of Object.entries(CALLS)) {
      const costs: Cost[] = [];
      for (const [column, clientCount] of CLIENT_COUNTS.entries()) {
        // The first calls wake the groups and open sessions.
        await run(call, clientCount, column === 0 ? PARTITIONS : 1);
        const before = meter.read();
        await run(call, clientCount, CALLS_PER_CLIENT[column]);
        const after = meter.read();
        const scale = 100 / (clientCount * CALLS_PER_CLIENT[column]);
        const ms = (after.ms - TAIL_MS - before.ms) / CALLS_PER_CLIENT[column];
        costs.push({ ...scaleDifference(before, after, scale), ms });
      }
      rows.push({ section: CONCURRENT, name, costs });
    }
  });
  return rows;
}
