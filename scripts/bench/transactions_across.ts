// Measures the cost of cross-partition transactions. Compares their latency with a put, and their
// throughput over 64 connections with single-partition transactions and with a three-node etcd. The
// Pontoon workloads alternate, so their ratios hold on a busy machine.
//
//   deno task bench:transactions-across [--seconds 3] [--rounds 5]

import { TestCluster } from "../support/cluster.ts";
import { EtcdCluster } from "./support/etcd.ts";
import { loadEtcd } from "./support/etcd_load.ts";
import { alternateRounds, median, ratio, timeMs } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { hasPrograms, needPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { wrk } from "./support/wrk.ts";

const CONNECTIONS = 64;
const PARTITIONS = 8;
const DOCUMENTS = 4000;
const LATENCIES = 200;
const VALUE = "v".repeat(128);
/** Maximum ratio of a three-partition transaction's latency to that of a put. */
const LATENCY_MAX = 2.5;
/** Minimum ratio of cross-partition to single-partition throughput. */
const RATE_MIN = 1 / 3;

function put(key: string) {
  return { op: "put", key, value: VALUE };
}

/**
 * Builds transaction bodies with three keys each. Keys without a hash tag usually fall in three
 * partitions.
 */
function documents(keysOf: (number: number) => readonly string[]): string[] {
  return Array.from({ length: DOCUMENTS }, (_, i) => JSON.stringify({ then: keysOf(i).map(put) }));
}

const BODIES = {
  "single-partition": documents((i) => [`{t${i}}a`, `{t${i}}b`, `{t${i}}c`]),
  "cross-partition": documents((i) => [`a${i}`, `b${i}`, `c${i}`]),
} as const;

async function send(url: string, method: string, body: string): Promise<void> {
  const headers = { "content-type": method === "PUT" ? "text/plain" : "application/json" };
  const response = await fetch(url, { method, headers, body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${text}`);
}

const { seconds, rounds } = readFlags({ seconds: 3, rounds: 5 });
needPrograms("wrk", "wrk");
await using cluster = TestCluster.start({ nodes: 3, partitions: PARTITIONS });
await cluster.ready(120_000);
const [{ http: host }] = cluster.nodes;
// The first transaction makes the node load its schemas, which can stall it long enough to lose
// leadership.
await send(`http://${host}/txn`, "POST", BODIES["cross-partition"][0]);
await cluster.ready(120_000);

let sent = 0;
const latencies = () =>
  alternateRounds(LATENCIES, {
    puts: () => timeMs(() => send(`http://${host}/key/p${sent++}`, "PUT", VALUE)),
    spans: () =>
      timeMs(() => send(`http://${host}/txn`, "POST", BODIES["cross-partition"][sent++])),
  });
// Warm up the JIT.
for (let i = 0; i < 3; i++) await latencies();
const { puts, spans } = await latencies();
const latencyRatio = median(spans) / median(puts);

const load = async (bodies: readonly string[], forSeconds: number) => {
  const json = { method: "POST", contentType: "application/json", seed: 1 } as const;
  const where = { host, paths: ["/txn"], connections: CONNECTIONS, seconds: forSeconds };
  const { perSecond, failed, requests } = await wrk({ ...json, ...where, bodies });
  if (failed > requests / 100) throw new Error(`${failed} of ${requests} requests failed`);
  return perSecond;
};
for (const bodies of Object.values(BODIES)) await load(bodies, seconds);
const rates = await alternateRounds(rounds, {
  "single-partition": () => load(BODIES["single-partition"], seconds),
  "cross-partition": () => load(BODIES["cross-partition"], seconds),
});
const rateRatio = ratio(rates["cross-partition"], rates["single-partition"]);
const rows: Record<string, unknown>[] = Object.entries(rates).map(([kind, own]) => ({
  transactions: kind,
  "a second": Math.round(median(own)),
}));
if (hasPrograms("etcd", "h2load")) {
  await using etcd = await EtcdCluster.start(3);
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-bench-" });
  try {
    const load = { method: "Txn", connections: CONNECTIONS, seconds } as const;
    const { perSecond } = await loadEtcd(etcd, folder, load);
    rows.push({ transactions: "etcd", "a second": Math.round(perSecond) });
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
} else console.log("skipped: needs etcd and h2load (apt-get install etcd-server nghttp2-client)");
printTable(rows);
writeJson("transactions-across", { rows, latencyRatio, rateRatio });
console.log(
  `a cross-partition transaction takes ${
    latencyRatio.toFixed(2)
  } times as long as a put; target at most ` +
    `${LATENCY_MAX}. Throughput is ${rateRatio.toFixed(2)} of single-partition; target at least ${
      RATE_MIN.toFixed(2)
    }`,
);
if (latencyRatio > LATENCY_MAX || rateRatio < RATE_MIN) Deno.exitCode = 1;
