// Measures puts on slow volumes while every partition takes a snapshot, beside etcd on the same
// volumes. Both have default settings. It fails on an error, an election, or a p99 above twice
// etcd's. Needs root and cgroup v1.
//
// The data is loaded at the machine's speed. The volumes are then throttled, and the load runs until
// every replica has written a snapshot, which the growth of the log triggers. etcd then gets the
// same load for as long. `--against CHECKOUT` adds another version of Pontoon.

import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { benchDir, EtcdCluster, grpcBody } from "./support/etcd.ts";
import { readFlags } from "./support/flags.ts";
import { GrpcConnection } from "./support/grpc_connection.ts";
import { createHttpSender, createPool } from "./support/http_connection.ts";
import { quantile } from "./support/measure.ts";
import { sumMetric } from "./support/metrics.ts";
import { latencyRow, OpenLoop } from "./support/open_loop.ts";
import { needPrograms } from "./support/programs.ts";
import { printTable } from "./support/report.ts";
import { enterPrivateMounts, findVolumeObstacle, SlowVolume } from "./support/slow_volumes.ts";

const NODES = 3;
const PARTITIONS = 8;
/** The gRPC client sends a request as one frame, of at most 16 KiB. */
const FILL_VALUE_BYTES = 8 * 1024;
const FILL_CLIENTS = 64;
const WARM_UP_MS = 5000;
const P99_RATIO_MAX = 2;

const flags = readFlags({
  "data-mib": 200,
  "mb-per-second": 25,
  iops: 500,
  rate: 150,
  "value-bytes": 4096,
  /** Time after which the load ends even if some replica has taken no snapshot. */
  "seconds-max": 600,
  against: "",
});

/** A running cluster of either product. */
interface Subject extends AsyncDisposable {
  put(key: string, value: Uint8Array): Promise<boolean>;
  countElections(): Promise<number>;
  /** Lists the snapshot files of the data partitions. etcd has none. */
  listSnapshots(): string[];
}

async function startPontoon(dir: string, checkout: string | undefined): Promise<Subject> {
  const cluster = TestCluster.start({ nodes: NODES, partitions: PARTITIONS, dir, checkout });
  await cluster.ready();
  const hosts = cluster.nodes.map(({ http }) => http);
  const send = createHttpSender(hosts);
  return {
    put: (key, value) => send("PUT", `/key/${key}`, value),
    countElections: () => sumMetric(hosts.map((http) => ({ http })), "elections_won_total"),
    listSnapshots: () =>
      cluster.nodes.flatMap(({ dataDir }) =>
        Array.from(Deno.readDirSync(`${dataDir}/snapshots`), ({ name }) => name)
          .filter((name) => name.endsWith(".snap") && !name.startsWith("0-"))
          .map((name) => `${dataDir}/${name}`)
      ),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

async function startEtcd(dir: string): Promise<Subject> {
  const cluster = await EtcdCluster.start(NODES, [], (i) => `${dir}/n${i + 1}`);
  const lend = createPool(cluster.clients.map((url) => new URL(url).host), GrpcConnection.open);
  return {
    put(key, value) {
      const body = grpcBody(key, Buffer.from(value).toString("latin1"));
      return lend((connection) => connection.call("/etcdserverpb.KV/Put", body));
    },
    countElections: async () =>
      await sumMetric(
        cluster.clients.map((url) => ({ http: new URL(url).host })),
        "etcd_server_leader_changes_seen_total",
      ) / NODES,
    listSnapshots: () => [],
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

async function fill(subject: Subject): Promise<void> {
  let left = flags["data-mib"] * 2 ** 20 / FILL_VALUE_BYTES;
  await Promise.all(Array.from({ length: FILL_CLIENTS }, async () => {
    while (left > 0) {
      const key = `data${left--}`;
      for (let attempt = 1; !await subject.put(key, randomBytes(FILL_VALUE_BYTES)); attempt++) {
        if (attempt === 100) throw new Error(`Cannot store ${key}`);
        await sleep(100);
      }
    }
  }));
}

/** Runs the load for `durationMs`, or by default for one round of snapshots. */
async function measure(start: (dir: string) => Promise<Subject>, durationMs?: number) {
  await using stack = new AsyncDisposableStack();
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-disks-", dir: benchDir() });
  stack.defer(() => Deno.removeSync(dir, { recursive: true }));
  const volumes: SlowVolume[] = [];
  for (let i = 1; i <= NODES; i++) volumes.push(stack.use(await SlowVolume.mount(`${dir}/n${i}`)));
  const subject = stack.use(await start(dir));
  await fill(subject);
  await sleep(WARM_UP_MS);
  for (const volume of volumes) await volume.limit(flags["mb-per-second"] * 1e6, flags.iops);
  const send = (n: number) => subject.put(`small${n % 1000}`, randomBytes(flags["value-bytes"]));
  const load = new OpenLoop({ perSecond: flags.rate, send });
  await sleep(WARM_UP_MS);
  const elections = await subject.countElections();
  const before = new Set(subject.listSnapshots());
  const countSnapshots = () => subject.listSnapshots().filter((path) => !before.has(path)).length;
  const fromMs = load.nowMs();
  const endMs = fromMs + (durationMs ?? 1000 * flags["seconds-max"]);
  while (load.nowMs() < endMs && countSnapshots() < NODES * PARTITIONS) await sleep(1000);
  const ms = load.nowMs() - fromMs;
  await load.stop();
  const results = load.results(fromMs);
  const { retried: _, ...latencies } = latencyRow(results, ms);
  return {
    ms,
    p99Ms: quantile(results.map(({ latencyMs }) => latencyMs), 0.99),
    row: {
      seconds: Math.round(ms / 1000),
      snapshots: countSnapshots(),
      ...latencies,
      elections: await subject.countElections() - elections,
    },
  };
}

needPrograms("etcd-server", "etcd");
const obstacle = findVolumeObstacle();
if (obstacle !== undefined) {
  console.log(`skipped: ${obstacle}`);
  Deno.exit(0);
}
await enterPrivateMounts();

const own = await measure((dir) => startPontoon(dir, undefined));
console.log(`Pontoon took ${own.row.snapshots} snapshots in ${own.row.seconds} s; etcd is next.`);
const etcd = await measure(startEtcd, own.ms);
const rows = [{ system: "Pontoon", ...own.row }, { system: "etcd", ...etcd.row }];
const { against } = flags;
if (against !== undefined) {
  rows.push({ system: against, ...(await measure((dir) => startPontoon(dir, against))).row });
}
printTable(rows);
const p99Ratio = own.p99Ms / etcd.p99Ms;
console.log(`p99 is ${p99Ratio.toFixed(2)} times etcd's`);
if (own.row.snapshots < NODES * PARTITIONS) console.log("The round of snapshots did not end.");
Deno.exit(own.row.failed + own.row.elections === 0 && p99Ratio <= P99_RATIO_MAX ? 0 : 1);
