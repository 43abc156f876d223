// Compares Pontoon's default configuration (three nodes, eight partitions) with a three-node etcd.
//
// Both get the same closed-loop load from this process: uniformly random keys, 128-byte values,
// durable writes, linearizable reads, and requests spread over all nodes. Pontoon is loaded over
// plain HTTP/1.1 with one connection per request in flight. etcd is loaded over one multiplexed gRPC
// connection per node, as its own clients connect. Ratios are medians over alternating rounds.

import { cpuMs, TestCluster } from "../support/cluster.ts";
import { EtcdCluster, grpcBody, grpcTxnBody } from "./support/etcd.ts";
import { GrpcConnection } from "./support/grpc_connection.ts";
import { HttpConnection, type HttpRequest } from "./support/http_connection.ts";
import { alternateRounds, closedLoop, median, ratio } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";
import { needPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";

const flags = readFlags({ rounds: 5, seconds: 1, "warm-up": 20, "in-flight": [1, 64, 256] });
needPrograms("etcd-server", "etcd");

const KEY_COUNT = 20_000;
const DEFAULT_PARTITION_COUNT = 8;
const TEXT = "v".repeat(128);
const encoder = new TextEncoder();
const VALUE = encoder.encode(TEXT);

/** A system under load. Each operation resolves to whether it succeeded. */
interface Store {
  readonly pids: readonly number[];
  put(key: string): Promise<boolean>;
  get(key: string): Promise<boolean>;
  putAll(keys: readonly string[]): Promise<boolean>;
}

function pick(count: number): number {
  return Math.floor(Math.random() * count);
}

const randomKey = (): string => `k${pick(KEY_COUNT)}`;
const mix = (readShare: number) => (store: Store): Promise<boolean> =>
  Math.random() < readShare ? store.get(randomKey()) : store.put(randomKey());

function putThreeKeys(store: Store): Promise<boolean> {
  // etcd rejects a transaction that names a key twice.
  const keys = new Set<string>();
  while (keys.size < 3) keys.add(randomKey());
  return store.putAll([...keys]);
}

const WORKLOADS: Readonly<Record<string, (store: Store) => Promise<boolean>>> = {
  "put": mix(0),
  "get": mix(1),
  "50/50": mix(0.5),
  "95/5": mix(0.95),
  "3-key transaction": putThreeKeys,
};

function connectToPontoon({ nodes }: TestCluster): Store {
  const idle = nodes.map((): HttpConnection[] => []);
  const send = async (method: HttpRequest["method"], path: string, body?: Uint8Array) => {
    const node = pick(nodes.length);
    const host = nodes[node].http;
    const connection = idle[node].pop() ?? await HttpConnection.open(host);
    const status = await connection.send({ host, method, path, body });
    idle[node].push(connection);
    return status < 300;
  };
  return {
    pids: nodes.map(({ process }) => process!.pid),
    put: (key) => send("PUT", `/key/${key}`, VALUE),
    get: (key) => send("GET", `/key/${key}`),
    putAll(keys) {
      const then = keys.map((key) => ({ op: "put", key, value: TEXT }));
      return send("POST", "/txn", encoder.encode(JSON.stringify({ then })));
    },
  };
}

async function connectToEtcd(cluster: EtcdCluster): Promise<Store> {
  const hosts = cluster.clients.map((url) => new URL(url).host);
  const connections = await Promise.all(hosts.map(GrpcConnection.open));
  const call = (method: string, body: Uint8Array) =>
    connections[pick(connections.length)].call(`/etcdserverpb.KV/${method}`, body);
  return {
    pids: [...cluster.pids.values()],
    put: (key) => call("Put", grpcBody(encoder.encode(key), VALUE)),
    get: (key) => call("Range", grpcBody(encoder.encode(key))),
    putAll: (keys) => call("Txn", grpcTxnBody(keys.map((key) => encoder.encode(key)), VALUE)),
  };
}

interface Round {
  /** Successful operations per second. */
  readonly perSecond: number;
  /** CPU time of the busiest node per successful operation. */
  readonly busiestUs: number;
  readonly failed: number;
}

async function measure(
  store: Store,
  workload: string,
  inFlight: number,
  seconds: number,
): Promise<Round> {
  const beforeMs = store.pids.map(cpuMs);
  let failed = 0;
  const { count, perSecond } = await closedLoop(inFlight, seconds, async () => {
    if (!await WORKLOADS[workload](store)) failed++;
  });
  const busiestMs = Math.max(...store.pids.map((pid, i) => cpuMs(pid) - beforeMs[i]));
  const succeeded = count - failed;
  return {
    perSecond: perSecond * succeeded / count,
    busiestUs: 1000 * busiestMs / succeeded,
    failed,
  };
}

/** Writes every key, then runs each workload so that the JIT compiler has finished. */
async function warmUp(store: Store): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: 64 }, async () => {
    while (next < KEY_COUNT) {
      if (!await store.put(`k${next++}`)) throw new Error("Cannot load the keys: a put failed");
    }
  }));
  const workloads = Object.keys(WORKLOADS);
  for (const name of workloads) await measure(store, name, 64, flags["warm-up"] / workloads.length);
}

async function compare(): Promise<void> {
  await using pontoonCluster = TestCluster.start({ nodes: 3, partitions: DEFAULT_PARTITION_COUNT });
  await using etcdCluster = await EtcdCluster.start(3);
  await pontoonCluster.ready();
  const stores = {
    pontoon: connectToPontoon(pontoonCluster),
    etcd: await connectToEtcd(etcdCluster),
  };
  await warmUp(stores.etcd);
  await warmUp(stores.pontoon);

  const rows: Record<string, unknown>[] = [];
  const ratios: number[] = [];
  const column = (rounds: readonly Round[], name: keyof Round) =>
    rounds.map((round) => round[name]);
  for (const inFlight of flags["in-flight"]) {
    for (const workload of Object.keys(WORKLOADS)) {
      const { pontoon, etcd } = await alternateRounds(flags.rounds, {
        pontoon: () => measure(stores.pontoon, workload, inFlight, flags.seconds),
        etcd: () => measure(stores.etcd, workload, inFlight, flags.seconds),
      });
      ratios.push(ratio(column(pontoon, "perSecond"), column(etcd, "perSecond")));
      rows.push({
        workload,
        "in flight": inFlight,
        "Pontoon/s": Math.round(median(column(pontoon, "perSecond"))),
        "etcd/s": Math.round(median(column(etcd, "perSecond"))),
        "x etcd": ratios.at(-1)!.toFixed(2),
        "Pontoon µs": Math.round(median(column(pontoon, "busiestUs"))),
        "etcd µs": Math.round(median(column(etcd, "busiestUs"))),
        failed: column([...pontoon, ...etcd], "failed").reduce((sum, count) => sum + count),
      });
    }
  }
  printTable(rows);
  writeJson("default_configuration", rows);
  const mean = Math.exp(ratios.reduce((sum, value) => sum + Math.log(value), 0) / ratios.length);
  console.log(`\nµs: CPU time of the busiest node per operation`);
  console.log(`geometric mean of the ratios: ${mean.toFixed(2)}`);
}

await compare();
