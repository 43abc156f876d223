// Compares one Pontoon partition with etcd, with three nodes each. Measures durable puts and
// linearizable gets of one 128-byte value, sent to the leader over 1, 64 and 256 connections.
// Reports the median of alternating rounds.
//
// Additional rows:
//
// - Puts to 100,000 random keys. These are compared with etcd's single-key puts, because its load
//   generator repeats one request.
// - "One process": concurrent calls through the SDK, compared with as many gRPC streams on one
//   connection.
// - The no-consensus baseline (`no_consensus_baseline.ts`) and Deno KV.
//
// Usage: `deno task bench:leader [ROUNDS [SECONDS [CONNECTIONS,…]]]`.

import { fileURLToPath } from "node:url";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { TestCluster } from "../support/cluster.ts";
import { ClientLoader } from "./support/client_load.ts";
import { EtcdCluster } from "./support/etcd.ts";
import { loadEtcd } from "./support/etcd_load.ts";
import { h2load } from "./support/h2load.ts";
import { median, ratio } from "./support/measure.ts";
import { readNumbers } from "./support/flags.ts";
import { Background, hasPrograms, needPrograms } from "./support/programs.ts";
import { printTable, writeJson } from "./support/report.ts";
import { wrk } from "./support/wrk.ts";

const [[ROUNDS], [SECONDS], CONNECTIONS] = readNumbers(
  "deno task bench:leader [ROUNDS [SECONDS [CONNECTIONS,…]]]",
  "5",
  "4",
  "1,64,256",
);
const WARM_UP_CONNECTIONS = 64;
const VALUE = new TextEncoder().encode("v".repeat(128));
const RANDOM_KEYS = Array.from({ length: 100_000 }, (_, i) => `/key/r${i}`);

needPrograms("nghttp2-client", "h2load");

/** A system under test. Each method returns operations per second. */
interface Contender {
  readonly name: string;
  put(connections: number): Promise<number>;
  get(connections: number): Promise<number>;
  /** Measures puts to many random keys. */
  putRandom?(connections: number): Promise<number>;
  /** Measures concurrent puts from a single client process. */
  putFromOne?(inFlight: number): Promise<number>;
  getFromOne?(inFlight: number): Promise<number>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** SDK load generator. It runs on Node, the most common runtime for applications. */
const loader = hasPrograms("node") ? await ClientLoader.prepare(false) : undefined;
const files = Deno.makeTempDirSync({ prefix: "pontoon-bench-" });
const valueFile = `${files}/value`;
Deno.writeFileSync(valueFile, VALUE);

function httpContender(
  name: string,
  url: () => Promise<string>,
  dispose: () => Promise<void>,
): Contender {
  const load = async (connections: number, put: boolean): Promise<number> => {
    const target = await url();
    const result = await h2load({
      url: `${target}/key/bench`,
      connections,
      seconds: SECONDS,
      http1: true,
      ...(put ? { method: "PUT" as const, bodyFile: valueFile } : {}),
      headers: put ? ["content-type: text/plain"] : [],
    });
    if (result.failed > 0) throw new Error(`${name}: ${result.failed} requests failed`);
    // Leadership can move while a new cluster rebalances. Repeat the run then, because requests
    // were forwarded.
    return await url() === target ? result.perSecond : load(connections, put);
  };
  return {
    name,
    put: (connections) => load(connections, true),
    get: (connections) => load(connections, false),
    [Symbol.asyncDispose]: dispose,
  };
}

async function startPontoon(): Promise<Contender> {
  const cluster = TestCluster.start({ nodes: 3, flags: ["--log-level", "warn"] });
  await cluster.ready();
  const contender = httpContender(
    "pontoon",
    async () => `http://${(await cluster.leaderOf("bench")).http}`,
    () => cluster[Symbol.asyncDispose](),
  );
  const fromOne = async (operation: "get" | "set", inFlight: number) => {
    const load = { runtime: "node", kind: "sdk", operation, inFlight, seconds: SECONDS } as const;
    const pids = cluster.nodes.map(({ process }) => process!.pid);
    return (await loader!.load({ ...load, address: cluster.nodes[0].http, pids })).perSecond;
  };
  if (loader !== undefined) {
    contender.putFromOne = (inFlight) => fromOne("set", inFlight);
    contender.getFromOne = (inFlight) => fromOne("get", inFlight);
  }
  if (!hasPrograms("wrk")) return contender;
  const putRandom = async (connections: number) => {
    const { http: host } = await cluster.leaderOf("bench");
    const load = { host, paths: RANDOM_KEYS, method: "PUT", bodies: ["v".repeat(128)] } as const;
    const result = await wrk({ ...load, connections, seconds: SECONDS, seed: connections });
    if (result.failed > 0) throw new Error(`pontoon: ${result.failed} requests failed`);
    return result.perSecond;
  };
  return { ...contender, putRandom };
}

async function startEtcd(): Promise<Contender> {
  const cluster = await EtcdCluster.start(3);
  const load = async (connections: number, method: "Put" | "Range", streams = 1) =>
    (await loadEtcd(cluster, files, { method, connections, streams, seconds: SECONDS })).perSecond;
  return {
    name: "etcd",
    put: (connections) => load(connections, "Put"),
    get: (connections) => load(connections, "Range"),
    putFromOne: (inFlight) => load(1, "Put", inFlight),
    getFromOne: (inFlight) => load(1, "Range", inFlight),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

function script(name: string, ...args: string[]): Background {
  const path = fileURLToPath(new URL(`./support/${name}`, import.meta.url));
  return new Background(Deno.execPath(), ["run", "--quiet", "-A", "--unstable-kv", path, ...args]);
}

async function startScripts(
  name: string,
  port: number,
  children: readonly Background[],
): Promise<Contender> {
  await until(`${name} listens`, 60_000, async () => {
    const response = await fetch(`http://127.0.0.1:${port}/key/bench`, { method: "PUT", body: "x" })
      .catch(() => undefined);
    await response?.body?.cancel();
    return response?.ok;
  });
  return httpContender(name, () => Promise.resolve(`http://127.0.0.1:${port}`), async () => {
    await Promise.all(children.map((child) => child[Symbol.asyncDispose]()));
  });
}

async function startCeiling(): Promise<Contender> {
  const dir = Deno.makeTempDirSync({ dir: files });
  const [http, ...peers] = freePorts(3);
  const followers = peers.map((port, i) =>
    script("no_consensus_baseline.ts", "follower", String(port), `${dir}/f${i}`)
  );
  for (const port of peers) {
    await until("a follower listens", 60_000, async () => {
      const probe = await Deno.connect({ hostname: "127.0.0.1", port }).catch(() => undefined);
      probe?.close();
      return probe !== undefined;
    });
  }
  const leader = script(
    "no_consensus_baseline.ts",
    "leader",
    String(http),
    `${dir}/l`,
    ...peers.map(String),
  );
  return startScripts("ceiling", http, [leader, ...followers]);
}

function startDenoKv(name: string, path: string): Promise<Contender> {
  const [port] = freePorts(1);
  return startScripts(name, port, [script("deno_kv.ts", String(port), path)]);
}

const starters: (() => Promise<Contender>)[] = [startPontoon];
if (hasPrograms("etcd")) starters.push(startEtcd);
else console.log("skipped: needs etcd (apt-get install etcd-server): no comparison");
starters.push(startCeiling);
const baselines = [
  () => startDenoKv("Deno KV, file", `${files}/baseline.kv`),
  () => startDenoKv("Deno KV, memory", ":memory:"),
];

/** Rate of each round, keyed by "system|operation|connections". */
const rates = new Map<string, number[]>();

async function measure(start: () => Promise<Contender>): Promise<void> {
  await using contender = await start();
  // Warm up the JIT, so that the results represent a long-running server.
  for (const operation of ["put", "get"] as const) await contender[operation](WARM_UP_CONNECTIONS);
  for (const connections of CONNECTIONS) {
    for (const operation of ["put", "get", "putRandom", "putFromOne", "getFromOne"] as const) {
      const rate = await contender[operation]?.(connections);
      if (rate === undefined) continue;
      const key = `${contender.name}|${operation}|${connections}`;
      rates.set(key, [...rates.get(key) ?? [], rate]);
      console.log(`${contender.name} ${operation} x${connections}: ${Math.round(rate)}/s`);
    }
  }
}

for (let round = 1; round <= ROUNDS; round++) {
  console.log(`round ${round} of ${ROUNDS}`);
  for (const start of starters) await measure(start);
}
for (const start of baselines) await measure(start);

const NAMES: Readonly<Record<string, string>> = {
  putRandom: "put, random keys",
  putFromOne: "put, one process",
  getFromOne: "get, one process",
};
const BARS: Record<string, [floor: number, aim: number]> = {
  "put|1": [1.2, 1.5],
  "put|64": [3, 4],
  "put|256": [2, 2.5],
  "get|64": [3.5, 4],
};
const rows = [...rates].map(([key, values]) => {
  const [system, operation, connections] = key.split("|");
  const ratioTo = (other: string) => {
    const same = operation === "putRandom" ? "put" : operation;
    const theirs = rates.get(`${other}|${same}|${connections}`);
    if (theirs === undefined || system !== "pontoon") return "";
    return ratio(values, theirs).toFixed(2);
  };
  const bar = system === "pontoon" ? BARS[`${operation}|${connections}`] : undefined;
  return {
    system,
    operation: NAMES[operation] ?? operation,
    connections: Number(connections),
    "per second": Math.round(median(values)),
    "x etcd": ratioTo("etcd"),
    "floor/aim": bar === undefined ? "" : bar.join("/"),
    "x ceiling": ratioTo("ceiling"),
  };
});
printTable(rows);
writeJson("leader", rows);
Deno.removeSync(files, { recursive: true });
loader?.[Symbol.dispose]();
