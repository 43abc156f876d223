// Measures write amplification and group commit on a disk that is always busy. The bytes include
// snapshots, and must not grow with the size of the data.

import { sleep, withSdkCluster } from "../drivers/sdk_cluster.ts";
import { connectTo } from "./clients.ts";
import { Meter } from "./meter.ts";
import { createNoise } from "./operations.ts";
import { type Cost, OVERWRITES, type Row, scaleDifference } from "./table.ts";

const KEY_COUNTS = [8, 64, 256];
const VALUE_BYTES = 24 * 1024;
const CLIENTS = 4;
/** Number of measured writes. They replace the largest data twice. */
const WRITES = 512;
const SYNC_MS = 20;

export async function measureOverwrites(): Promise<Row[]> {
  const costs: Cost[] = [];
  const value = createNoise(VALUE_BYTES);
  await withSdkCluster({ nodes: 1, partitions: 2, redis: true }, async (context) => {
    const { network, nodes, nodes: [{ disk }] } = context.cluster;
    using meter = new Meter(network, nodes);
    disk.syncDelay = () => SYNC_MS;
    const read = (): Cost => ({ ...meter.read(), kB: disk.writtenBytes / 1000 });
    const clients = await Promise.all(
      Array.from({ length: CLIENTS }, () => connectTo(context, nodes[0])),
    );
    for (const keyCount of KEY_COUNTS) {
      const write = (count: number) =>
        Promise.all(clients.map(async ({ redis }, client) => {
          await sleep(client * SYNC_MS / CLIENTS);
          for (let i = client; i < count; i += CLIENTS) {
            await redis([["SET", `key${i % keyCount}`, value]]);
          }
        }));
      await write(keyCount);
      const before = read();
      await write(WRITES);
      costs.push(scaleDifference(before, read(), 100 / WRITES));
    }
  });
  return [{ section: OVERWRITES, name: "four clients, 24 KiB", costs }];
}
