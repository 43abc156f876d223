// Measures how adding a node affects latency under open-loop load. The control starts an unrelated
// node instead, because on a small machine any new process affects latency.

import { sleep, until } from "../../support/wait.ts";
import { clusterView, TestCluster } from "../../support/cluster.ts";
import { fill } from "./fill.ts";
import { createHttpSender } from "./http_connection.ts";
import { closedLoop, median } from "./measure.ts";
import { latencyRow, OpenLoop } from "./open_loop.ts";
import { printTable } from "./report.ts";
import { startEven, viewOf } from "./scale_cluster.ts";

const PARTITIONS = 16;
const KEYS = 40_000;
const VALUE = "v".repeat(128);
const FILL_VALUE = "v".repeat(1024);
const STEADY_MS = 10_000;
const LOAD_SHARE = 0.3;
const RETRY_MS = 1000;
const SETTLE_TIMEOUT_MS = 120_000;
/** Interval between polls of the cluster view. Each poll makes every node build a report. */
const POLL_INTERVAL_MS = 250;
const PEAK_CONNECTIONS = 66;
const PEAK_SECONDS = 4;

/**
 * Returns the number and total size of completed snapshot transfers, according to the nodes' logs.
 */
function snapshotsSent(cluster: TestCluster): { bytes: number; count: number } {
  let bytes = 0;
  let count = 0;
  for (const { logFile } of cluster.nodes) {
    for (const line of Deno.readTextFileSync(logFile).split("\n")) {
      if (!line.includes('"snapshot sent"')) continue;
      bytes += JSON.parse(line).sizeBytes;
      count++;
    }
  }
  return { bytes, count };
}

/** Waits until the node has at least `replicas` replicas and no move is in progress. */
function settled(cluster: TestCluster, name: string, replicas: number): Promise<true> {
  return until(`${name} has its share`, SETTLE_TIMEOUT_MS, async () => {
    await sleep(POLL_INTERVAL_MS);
    const view = await clusterView(cluster.nodes[0].http);
    const member = view?.members.find((one) => one.name === name);
    return member !== undefined && member.replicas >= replicas && view!.moves.length === 0;
  });
}

/** Latencies of an open-loop load before, during and after a disturbance. */
interface Disturbed {
  readonly rows: readonly Record<string, unknown>[];
  /** Ratio of the p99 latency during the disturbance to the p99 before it. */
  readonly p99Ratio: number;
  /** Duration of the disturbance. */
  readonly duringMs: number;
}

/** Returns a function that alternates puts and gets through the first three nodes. */
function createMixedLoad({ nodes }: TestCluster): (n: number) => Promise<boolean> {
  const [large, small] = [FILL_VALUE, VALUE].map((text) => new TextEncoder().encode(text));
  const send = createHttpSender(nodes.map(({ http }) => http));
  return (n) => {
    // Use only half of the keys, so that the partitions keep most of their size.
    const path = `/key/g${(n * 7919) % (KEYS / 2)}`;
    return n % 2 === 0 ? send("PUT", path, n % 64 === 0 ? large : small) : send("GET", path);
  };
}

async function disturbed(
  cluster: TestCluster,
  perSecond: number,
  disturb: () => Promise<unknown>,
): Promise<Disturbed> {
  const load = new OpenLoop({ perSecond, retryMs: RETRY_MS, send: createMixedLoad(cluster) });
  await sleep(2000);
  const beforeMs = load.nowMs();
  await sleep(STEADY_MS);
  const fromMs = load.nowMs();
  await disturb();
  const toMs = load.nowMs();
  await sleep(STEADY_MS);
  const endMs = load.nowMs();
  await load.stop();
  const phase = (name: string, fromMs: number, toMs: number) => ({
    phase: name,
    seconds: ((toMs - fromMs) / 1000).toFixed(1),
    ...latencyRow(load.results(fromMs, toMs), toMs - fromMs),
  });
  const rows = [
    phase("before", beforeMs, fromMs),
    phase("during", fromMs, toMs),
    phase("after", toMs, endMs),
  ];
  const p99Ratio = Number(rows[1]["p99 ms"]) / Number(rows[0]["p99 ms"]);
  return { rows, p99Ratio, duringMs: toMs - fromMs };
}

interface Growth extends Disturbed {
  readonly perSecond: number;
  /** Total size of the snapshots sent. */
  readonly sentBytes: number;
  /** Total snapshot size of the new node's replicas, which is the minimum that must be sent. */
  readonly leastBytes: number;
}

async function measureGrowth(): Promise<Growth> {
  await using cluster = await startEven(PARTITIONS);
  await fill(cluster.nodes[0].http, KEYS, (i) => ({ key: `g${i}`, value: FILL_VALUE }));
  const mixedLoad = createMixedLoad(cluster);
  const { perSecond: peak } = await closedLoop(PEAK_CONNECTIONS, PEAK_SECONDS, mixedLoad);
  const perSecond = Math.round(peak * LOAD_SHARE);
  console.log(`peak ${Math.round(peak)}/s to any node; load ${perSecond}/s`);
  const sentBefore = snapshotsSent(cluster);
  const growth = await disturbed(cluster, perSecond, () => {
    cluster.join("n4", cluster.nodes[0]);
    return settled(cluster, "n4", Math.floor(PARTITIONS * 3 / 4));
  });
  const sent = snapshotsSent(cluster);
  const view = await viewOf(cluster.nodes[3]);
  const held = view.partitions.filter(({ partition }) => partition !== 0);
  const leastBytes = held.reduce((sum, { snapshotBytes }) => sum + snapshotBytes, 0);
  const sentBytes = sent.bytes - sentBefore.bytes;
  printTable([...growth.rows]);
  console.log(
    `p99 during / before: ${growth.p99Ratio.toFixed(2)}; ${
      sent.count - sentBefore.count
    } snapshots sent, ${(sentBytes / 1e6).toFixed(1)} MB for ${held.length} replicas of ${
      (leastBytes / 1e6).toFixed(1)
    } MB`,
  );
  return { ...growth, perSecond, sentBytes, leastBytes };
}

/** Measures the control: the effect of starting a fourth node that does not join the cluster. */
async function measureControl(perSecond: number, forMs: number): Promise<Disturbed> {
  await using cluster = await startEven(PARTITIONS);
  await fill(cluster.nodes[0].http, KEYS, (i) => ({ key: `g${i}`, value: FILL_VALUE }));
  await using strangers = new AsyncDisposableStack();
  const control = await disturbed(cluster, perSecond, () => {
    strangers.use(TestCluster.start({ nodes: 1, partitions: PARTITIONS }));
    return sleep(forMs);
  });
  printTable([...control.rows]);
  console.log(
    `control with an unrelated node, p99 during / before: ${control.p99Ratio.toFixed(2)}`,
  );
  return control;
}

/** Alternates the growth and control measurements for `rounds` rounds. */
export async function measureGrowths(rounds: number) {
  const growths: Growth[] = [];
  const controls: Disturbed[] = [];
  for (let round = 1; round <= rounds; round++) {
    console.log(`growth, round ${round} of ${rounds}`);
    const growth = await measureGrowth();
    growths.push(growth);
    controls.push(await measureControl(growth.perSecond, growth.duringMs));
  }
  const ratios = (all: readonly Disturbed[]) => all.map(({ p99Ratio }) => p99Ratio);
  const bytes = median(growths.map(({ sentBytes, leastBytes }) => sentBytes / leastBytes));
  const summary = {
    "p99 during / before": median(ratios(growths)).toFixed(2),
    bar: 2,
    rounds: ratios(growths).map((ratio) => ratio.toFixed(2)).join(" "),
    "with a stranger instead": median(ratios(controls)).toFixed(2),
    "bytes / least": bytes.toFixed(2),
    "bar of bytes": 1.2,
  };
  printTable([summary]);
  return { summary, growths, controls };
}
