// Measures put and get latency at a fraction of peak throughput. The load is open-loop, which
// avoids coordinated omission.
//
//   deno task bench:latency [--seconds N] [--share 0.3] [--against CHECKOUT]
//
// With `--against`, a cluster from that checkout gets half of the time, at the same rate. The
// task's V8 flags prevent old-generation collections in this process, because those pauses exceeded
// the nodes' latency.

import type { TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { fill } from "./support/fill.ts";
import { alternateRounds } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { latencyRow, OpenLoop } from "./support/open_loop.ts";
import { printTable, writeJson } from "./support/report.ts";
import { startVersions } from "./support/versions.ts";
import { wrk } from "./support/wrk.ts";

const KEYS = 10_000;
const VALUE = "v".repeat(128);
const SLOTS = 4;
const { seconds, share, against } = readFlags({ seconds: 60, share: 0.3, against: "" });
await using versions = await startVersions(against, () => {
  return { nodes: 3, flags: ["--log-level", "warn"] };
});
const clusters = Object.entries(versions.clusters);
for (const [, cluster] of clusters) {
  // Create all keys first, so that no get returns 404.
  await fill((await cluster.leader()).http, KEYS, (i) => ({ key: `k${i}`, value: VALUE }));
}
/** Time for which each cluster is under load. */
const ownMs = 1000 * seconds / clusters.length;
const rows: Record<string, unknown>[] = [];
const paths = Array.from({ length: KEYS }, (_, i) => `/key/k${i}`);
for (const method of ["PUT", "GET"] as const) {
  const bodies = method === "PUT" ? [VALUE] : [];
  const rates: number[] = [];
  for (const [, cluster] of clusters) {
    const { http: host } = await cluster.leader();
    const load = { host, paths, method, bodies, connections: 64, seconds: 3, seed: 1 };
    rates.push((await wrk(load)).perSecond);
  }
  const perSecond = Math.min(...rates) * share;
  const body = method === "PUT" ? new TextEncoder().encode(VALUE) : undefined;
  const run = async (cluster: TestCluster) => {
    const { http: host } = await cluster.leader();
    const shot = (n: number) => ({ host, method, path: paths[n * 7919 % KEYS], body });
    const loop = new OpenLoop({ perSecond, shot, retryMs: 5000 });
    await sleep(ownMs / SLOTS);
    await loop.stop();
    return loop.results;
  };
  const runs = clusters.map(([name, cluster]) => [name, () => run(cluster)] as const);
  for (
    const [cluster, results] of Object.entries(
      await alternateRounds(SLOTS, Object.fromEntries(runs)),
    )
  ) {
    rows.push({ cluster, method, ...latencyRow(results.flat(), ownMs) });
  }
}
printTable(rows);
writeJson("latency", rows);
