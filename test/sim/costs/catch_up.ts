// Measures how a restarted follower catches up. The cost must follow what the follower has missed,
// unless a snapshot is cheaper, and another restart must not repeat what has arrived.

import { type SdkCluster, sleep, withSdkCluster } from "../drivers/sdk_cluster.ts";
import { commitIndexes, haveApplied } from "../world/cluster_state.ts";
import { SeededRandom } from "../world/random.ts";
import type { SimNode } from "../world/sim_node.ts";
import { connectTo } from "./clients.ts";
import { Meter } from "./meter.ts";
import { CATCH_UP, type Cost, LATE_CATCH_UP, type Row, scaleDifference } from "./table.ts";

/** Time in which the leader finishes its snapshots. */
const TAIL_MS = 10_000;
const LARGE_BYTES = 64 * 1024;

interface Absence {
  /** Number of the writes that the follower misses, and their size. */
  readonly count: number;
  readonly sizeBytes: number;
  /** Number of values of that size that the follower has already. */
  readonly storedCount?: number;
  /** Traffic after which the follower crashes once more. */
  readonly crashKb?: number;
}

const SHORT_ABSENCES: readonly Absence[] = [
  { count: 300, sizeBytes: 100 },
  { count: 50, sizeBytes: 16 * 1024 },
  { count: 60, sizeBytes: LARGE_BYTES },
];
const LONG_ABSENCES: readonly Absence[] = [
  { count: 8, sizeBytes: LARGE_BYTES, storedCount: 96 },
  { count: 240, sizeBytes: LARGE_BYTES, storedCount: 96 },
  { count: 240, sizeBytes: LARGE_BYTES, storedCount: 96, crashKb: 18_000 },
];

async function measureAbsence(context: SdkCluster, absence: Absence): Promise<Cost> {
  const { count, sizeBytes, storedCount = 0 } = absence;
  const { cluster, cluster: { network, nodes } } = context;
  using meter = new Meter(network, nodes);
  const leadsAny = (node: SimNode) =>
    cluster.replicas([node]).some(({ replica }) => replica.isLeader);
  const follower = nodes.find((node) => !leadsAny(node))!;
  const { redis } = await connectTo(context, nodes.find((node) => node !== follower)!);
  // The values differ, so that a compressed snapshot is as large as the data.
  const random = new SeededRandom(1);
  const write = (i: number) =>
    redis([["SET", `key${i}`, random.bytes(sizeBytes * 0.75).toBase64()]]);
  for (let i = 0; i < storedCount; i++) await write(i);
  follower.crash();
  for (let i = 0; i < count; i++) await write(i % 10);
  await sleep(TAIL_MS);
  const [before, indexes] = [meter.read(), commitIndexes(nodes)];
  let crashKb = before.kB + (absence.crashKb ?? Infinity);
  follower.start();
  while (cluster.replicas([follower]).length < 2 || !haveApplied([follower], indexes)) {
    await sleep(1);
    if (meter.read().kB < crashKb) continue;
    crashKb = Infinity;
    follower.crash();
    follower.start();
  }
  // The time depends on the phases of ticks and of redials, so it is not recorded.
  return { ...scaleDifference(before, meter.read(), 1), ms: 0 };
}

async function measureRow(
  section: string,
  absences: readonly Absence[],
  logWindowBytes?: number,
): Promise<Row> {
  const costs: Cost[] = [];
  const options = { nodes: 3, partitions: 1, redis: true, ...logWindowBytes && { logWindowBytes } };
  for (const absence of absences) {
    await withSdkCluster(options, async (context) => {
      costs.push(await measureAbsence(context, absence));
    });
  }
  return { section, name: "until it has applied them", costs };
}

export async function measureCatchUp(): Promise<Row[]> {
  return [
    await measureRow(CATCH_UP, SHORT_ABSENCES),
    await measureRow(LATE_CATCH_UP, LONG_ABSENCES, LARGE_BYTES),
  ];
}
