// Benchmarks multi-partition scans on three nodes: a page of ten keys, all keys, and a count. With
// `--against`, rounds alternate with a cluster from that checkout, and the table includes the
// ratios.
//
//   deno task bench:scans [--partitions 8,64,1024] [--against CHECKOUT]

import { cpuMs, type TestCluster } from "../support/cluster.ts";
import { fill } from "./support/fill.ts";
import { alternateRounds, closedLoop, median, ratio, timeMs } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";
import { startVersions } from "./support/versions.ts";

const KEYS = 5_000;
const ROUNDS = 6;
const VALUE = "v".repeat(100);
const CONNECTIONS = 8;
/** Duration of each round. */
const SECONDS = 0.7;
const LISTS = {
  "10 keys": "limit=10&start=k02",
  "5,000 keys": "limit=5000",
  "a count": "countOnly",
};

async function measure({ nodes }: TestCluster, query: string) {
  const list = async () => {
    const response = await fetch(`http://${nodes[0].http}/keys?${query}`);
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    await response.arrayBuffer();
  };
  /** Returns the total CPU time of all nodes. */
  const used = () => nodes.reduce((sum, { process }) => sum + cpuMs(process!.pid), 0);
  const times: number[] = [];
  for (let i = 0; i < 10; i++) times.push(await timeMs(list));
  const usedBefore = used();
  const { count, perSecond } = await closedLoop(CONNECTIONS, SECONDS, list);
  return { perSecond, singleMs: median(times), cpuMs: (used() - usedBefore) / count };
}

const flags = readFlags({ partitions: [8, 64, 1024], against: "" });
const rows: Record<string, unknown>[] = [];
for (const partitions of flags.partitions) {
  await using versions = await startVersions(flags.against, () => {
    return { nodes: 3, partitions, flags: ["--log-level", "error"] };
  });
  const clusters = Object.entries(versions.clusters);
  const putOf = (i: number) => ({ key: `k${String(i).padStart(5, "0")}`, value: VALUE });
  for (const [, { nodes }] of clusters) await fill(nodes[0].http, KEYS, putOf);
  for (const [list, query] of Object.entries(LISTS)) {
    const measured = await alternateRounds(
      ROUNDS,
      Object.fromEntries(clusters.map(([name, one]) => [name, () => measure(one, query)])),
    );
    const row: Record<string, unknown> = { partitions, list };
    for (const field of ["perSecond", "singleMs", "cpuMs"] as const) {
      const [own, other] = [measured.this, measured.other].map((all) =>
        all?.map((one) => one[field])
      );
      row[field] = median(own).toPrecision(3);
      if (other !== undefined) row[`${field} ratio`] = ratio(own, other).toFixed(2);
    }
    rows.push(row);
  }
}
printTable(rows);
writeJson("scans", rows);
