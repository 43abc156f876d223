// Measures ordinary traffic with an open loop: requests arrive on a schedule, whether or not earlier
// requests have finished. A closed loop slows down with the cluster, and so hides a growing queue.
// One row has a closed loop nevertheless, because only that shows what a linger gains.

import { quantile } from "../../../scripts/bench/support/measure.ts";
import { sleep, withSdkCluster } from "../drivers/sdk_cluster.ts";
import { SeededRandom } from "../world/random.ts";
import { connectTo } from "./clients.ts";
import { Meter } from "./meter.ts";
import type { Clients } from "./operations.ts";
import { type Figures, type Row, TRAFFIC } from "./table.ts";
import { type Choices, TRAFFIC_SHAPES, type TrafficShape } from "./traffic_shapes.ts";

/** By default, three nodes gather their leaders, and five spread them. */
const NODE_COUNTS = [3, 5];
/** Number of application servers. Each has one Redis connection and one SDK client. */
const SERVERS = 6;
const SYNC_MS = 3;
/** Time in which the groups wake and the clients open their sessions. It is not measured. */
const WARM_UP_MS = 100;
const MEASURED_MS = 400;

async function measureShape(shape: TrafficShape, servers: readonly Clients[]): Promise<Figures> {
  const random = new SeededRandom(1).stream(shape.name);
  const choices: Choices = {
    pick: (count) => Math.floor(random.float() * count),
    zipf: () => Math.floor(10_000 ** random.float()),
  };
  await using watches = new AsyncDisposableStack();
  await Promise.all(Array.from(
    { length: shape.idleWatches ?? 0 },
    (_, i) => watches.use(servers[i % SERVERS].kv.watch({ key: `config/${i}` })).ready,
  ));
  const latenciesMs: number[] = [];
  let errors = 0;
  const startMs = performance.now();
  const serve = async (server: Clients) => {
    const sentMs = performance.now();
    await shape.serve(server, choices).catch(() => errors++);
    if (sentMs >= startMs + WARM_UP_MS) latenciesMs.push(performance.now() - sentMs);
  };
  const durationMs = WARM_UP_MS + MEASURED_MS;
  const { load } = shape;
  if ("tasks" in load) {
    await Promise.all(Array.from({ length: load.tasks }, async () => {
      while (performance.now() < startMs + durationMs) await serve(servers[0]);
    }));
  } else {
    const intervalMs = 1000 / load.perSecond;
    await Promise.all(Array.from({ length: durationMs / intervalMs }, async (_, i) => {
      await sleep(i * intervalMs);
      await serve(servers[choices.pick(SERVERS)]);
    }));
  }
  return { median: quantile(latenciesMs, 0.5), p99: quantile(latenciesMs, 0.99), errors };
}

export async function measureTraffic(): Promise<Row[]> {
  const rows = TRAFFIC_SHAPES.map(({ name, load }) => ({
    section: TRAFFIC,
    name: `${name}, ${"tasks" in load ? `${load.tasks} tasks` : `${load.perSecond}/s`}`,
    costs: [] as Figures[],
  }));
  for (const count of NODE_COUNTS) {
    await withSdkCluster({ nodes: count, partitions: 8, redis: true }, async (context) => {
      const { network, nodes } = context.cluster;
      using _constantDelays = new Meter(network, nodes);
      for (const { disk } of nodes) disk.syncDelay = () => SYNC_MS;
      // As on a real socket, one read returns all requests that have arrived during a commit.
      network.options.mergesWrites = true;
      for (const [row, shape] of TRAFFIC_SHAPES.entries()) {
        const servers = await Promise.all(
          Array.from({ length: SERVERS }, (_, i) => connectTo(context, nodes[i % count])),
        );
        rows[row].costs.push(await measureShape(shape, servers));
      }
    });
  }
  return rows;
}
