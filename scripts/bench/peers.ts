// Compares Pontoon's default configuration (three nodes, eight partitions) with a three-node etcd.
//
// All clients generate the same closed-loop load from this process: uniformly random keys, 128-byte
// values, durable writes, linearizable reads, and requests spread over all nodes. Ratios are medians
// over alternating rounds. Plain HTTP needs a connection per request in flight, like etcd's `separate`
// client, while the SDK and etcd's `multiplexed` client send many requests in one write.
//
// Usage: `deno task bench:peers [ROUNDS [SECONDS [CONNECTIONS,…]]]`.

import { cpuMs, TestCluster } from "../support/cluster.ts";
import { EtcdCluster } from "./support/etcd.ts";
import { readNumbers } from "./support/flags.ts";
import {
  alternateRounds,
  closedLoop,
  median,
  ownCpuMs,
  quantile,
  ratio,
} from "./support/measure.ts";
import { hasPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { connectByHttp, connectBySdk, connectToEtcd, pick, type Store } from "./support/stores.ts";

const [[ROUNDS], [SECONDS], IN_FLIGHT] = readNumbers(
  "deno task bench:peers [ROUNDS [SECONDS [CONNECTIONS,…]]]",
  "5",
  "1",
  "1,64,256",
);

const KEY_COUNT = 20_000;
const DEFAULT_PARTITION_COUNT = 8;
/**
 * Duration of each client's warm-up per workload. On two cores, V8 needs about a minute of load to
 * finish compiling three nodes, while etcd only has to open its connections.
 */
const WARM_UP_SECONDS = { pontoon: 8, etcd: 2 } as const;
const PONTOON_CLIENTS = ["HTTP", "SDK"] as const;
const ETCD_CLIENTS = ["multiplexed", "separate"] as const;

const isPontoon = (name: string): boolean => PONTOON_CLIENTS.some((client) => client === name);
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

interface Round {
  /** Successful operations per second. */
  readonly perSecond: number;
  readonly p99Ms: number;
  /** CPU time of the busiest node per successful operation. */
  readonly busiestUs: number;
  /** CPU time of this process per successful operation. It competes with the nodes for cores. */
  readonly clientUs: number;
  readonly failed: number;
}

async function measure(
  store: Store,
  workload: string,
  inFlight: number,
  seconds: number,
): Promise<Round> {
  const beforeMs = store.pids.map(cpuMs);
  const ownBeforeMs = ownCpuMs();
  const latenciesMs: number[] = [];
  const { count, perSecond } = await closedLoop(inFlight, seconds, async () => {
    const startedMs = performance.now();
    if (await WORKLOADS[workload](store)) latenciesMs.push(performance.now() - startedMs);
  });
  const clientMs = ownCpuMs() - ownBeforeMs;
  const busiestMs = Math.max(...store.pids.map((pid, i) => cpuMs(pid) - beforeMs[i]));
  const succeeded = latenciesMs.length;
  return {
    perSecond: perSecond * succeeded / count,
    p99Ms: quantile(latenciesMs, 0.99),
    busiestUs: 1000 * busiestMs / succeeded,
    clientUs: 1000 * clientMs / succeeded,
    failed: count - succeeded,
  };
}

/** Writes every key, then runs each workload so that the JIT compiler has finished. */
async function warmUp(store: Store, seconds: number): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: 64 }, async () => {
    while (next < KEY_COUNT) {
      if (!await store.put(`k${next++}`)) throw new Error("Cannot load the keys: a put failed");
    }
  }));
  for (const name of Object.keys(WORKLOADS)) await measure(store, name, 64, seconds);
}

function column(rounds: readonly Round[], name: keyof Round): number[] {
  return rounds.map((round) => round[name]);
}

function geometricMean(values: readonly number[]): number {
  return Math.exp(values.reduce((sum, value) => sum + Math.log(value), 0) / values.length);
}

async function compare(): Promise<void> {
  await using pontoon = TestCluster.start({ nodes: 3, partitions: DEFAULT_PARTITION_COUNT });
  await using etcd = hasPrograms("etcd") ? await EtcdCluster.start(3) : undefined;
  await pontoon.ready();
  using sdk = await connectBySdk(pontoon);
  const stores: Record<string, Store> = { HTTP: connectByHttp(pontoon), SDK: sdk };
  if (etcd === undefined) {
    console.log("skipped: needs etcd (apt-get install etcd-server): no comparison");
  } else for (const name of ETCD_CLIENTS) stores[name] = await connectToEtcd(etcd, name);
  for (const [name, store] of Object.entries(stores).reverse()) {
    await warmUp(store, WARM_UP_SECONDS[isPontoon(name) ? "pontoon" : "etcd"]);
  }

  const rows: Record<string, unknown>[] = [];
  /** The throughput ratio of every cell, by pair of clients. */
  const ratios: Record<string, number[]> = {};
  for (const inFlight of IN_FLIGHT) {
    for (const workload of Object.keys(WORKLOADS)) {
      const runs = Object.entries(stores).map(([name, store]) =>
        [name, () => measure(store, workload, inFlight, SECONDS)] as const
      );
      const results = await alternateRounds(ROUNDS, Object.fromEntries(runs));
      for (const [name, rounds] of Object.entries(results)) {
        const compared = ETCD_CLIENTS.map((other) => {
          if (!isPontoon(name) || etcd === undefined) return [`x ${other}`, ""];
          const value = ratio(column(rounds, "perSecond"), column(results[other], "perSecond"));
          (ratios[`${name} against ${other} connections`] ??= []).push(value);
          return [`x ${other}`, value.toFixed(2)];
        });
        rows.push({
          workload,
          "in flight": inFlight,
          client: `${isPontoon(name) ? "Pontoon" : "etcd"}, ${name}`,
          "per second": Math.round(median(column(rounds, "perSecond"))),
          ...Object.fromEntries(compared),
          "p99 ms": median(column(rounds, "p99Ms")).toFixed(1),
          "µs": Math.round(median(column(rounds, "busiestUs"))),
          "client µs": Math.round(median(column(rounds, "clientUs"))),
          failed: column(rounds, "failed").reduce((sum, count) => sum + count),
        });
      }
    }
  }
  printTable(rows);
  writeJson("peers", rows);
  console.log(
    `\nµs: CPU time of the busiest node per operation; client µs: that of the load generator`,
  );
  for (const [pair, values] of Object.entries(ratios)) {
    console.log(`geometric mean, ${pair}: ${geometricMean(values).toFixed(2)}`);
  }
}

await compare();
