// Benchmarks the SDK from this process against a real three-node cluster: overhead compared with a
// bare `fetch` loop, sustained load, transactions, scans and watches.
//
//   deno task bench client [PART…] [--seconds N]

import { connect, type Kv } from "../../src/client/mod.ts";
import { clusterView, residentBytes, TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { compareBehindProxies } from "./support/sdk_behind_proxies.ts";
import { compareWithIoredis } from "./support/sdk_vs_ioredis.ts";
import {
  alternateRounds,
  closedLoop as loop,
  type Loop,
  median,
  ownCpuMs,
  quantile,
  ratio,
} from "./support/measure.ts";
import { fill } from "./support/fill.ts";
import { partsAndFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";

const HELP = `Usage: deno task bench client [PART…] [options]

  overhead   puts and gets with 64 in flight: the SDK compared with a bare fetch loop
  steady     puts at full rate: memory use and errors (for 10 minutes: --seconds 600)
  txn        transactions of 4 keys compared with puts
  scan       keys per second, with 128-byte values
  watch      a watcher under full load, and its lag at 30% of that load
  redis      gets and sets compared with ioredis, from Node and Deno
  proxies    sequential calls through nginx and HAProxy, compared with a plain fetch
By default, all parts run.

  --seconds N      duration of one measurement [4]
  --rounds N       rounds per comparison [5]
  --keys N         number of keys to scan [200000]
  --against DIR    checkout whose cluster ioredis uses
  --in-flight N,…  concurrency levels for the redis part [1,16,64,256]`;

const IN_FLIGHT = 64;
const KEYS = 1000;
const VALUE = "v".repeat(128);
const OPEN_LOOP_SHARE = 0.3;

const flags = partsAndFlags(HELP, [
  "overhead",
  "steady",
  "txn",
  "scan",
  "watch",
  "redis",
  "proxies",
], {
  ...{ seconds: 4, rounds: 5, keys: 200_000, against: "", "in-flight": [1, 16, 64, 256] },
});
const { parts, seconds, rounds, keys: scanKeys } = flags;

/** Result of one closed-loop measurement. */
interface Run extends Loop {
  /** User and system CPU time of this process per operation. */
  readonly cpuMicros: number;
}

/** Runs `operation` in a closed loop with `IN_FLIGHT` concurrent calls. */
async function closedLoop(
  operation: (i: number) => Promise<unknown>,
  forSeconds = seconds,
): Promise<Run> {
  const beforeMs = ownCpuMs();
  const run = await loop(IN_FLIGHT, forSeconds, operation);
  return { ...run, cpuMicros: 1000 * (ownCpuMs() - beforeMs) / run.count };
}

const rows: Record<string, unknown>[] = [];

function row(part: string, what: string, figure: string, more = ""): void {
  rows.push({ part, what, figure, more });
  console.log(`${part.padEnd(9)} ${what.padEnd(34)} ${figure.padEnd(18)} ${more}`);
}

const perSecond = (rate: number) => `${Math.round(rate).toLocaleString("en")}/s`;

// -------------------------------------------------------------------------------------------- overhead

/** Returns a baseline client that sends the same requests as the SDK with plain `fetch`. */
function bareLoop(first: string) {
  let leader = first;
  const session = "ab".repeat(16);
  let sequence = 0;
  const send = async (
    method: string,
    key: string,
    headers: Record<string, string>,
    body?: string,
  ) => {
    const controller = new AbortController();
    const response = await fetch(`${leader}/key/${key}`, {
      method,
      headers: { "pontoon-timeout-ms": "2500", "pontoon-forward": "never", ...headers },
      body,
      signal: controller.signal,
    });
    const text = await response.text();
    if (response.status === 421) {
      // Leadership moved. If that happens during a measurement, it shows as variance between
      // rounds.
      leader = JSON.parse(text).leader ?? leader;
      return;
    }
    if (!response.ok) throw new Error(`the bare loop got ${response.status}: ${text}`);
  };
  return {
    put: (key: string) => {
      const place = `${session};seq=${++sequence};ack=${Math.max(0, sequence - IN_FLIGHT)}`;
      const headers = { "content-type": "text/plain; charset=utf-8", "pontoon-session": place };
      return send("PUT", key, headers, VALUE);
    },
    get: (key: string) => send("GET", key, {}),
  };
}

async function overhead(kv: Kv, cluster: TestCluster): Promise<void> {
  const bare = bareLoop(`http://${(await cluster.leader(1)).http}`);
  const key = (i: number) => `k${i % KEYS}`;
  const operations = {
    put: { bare: (i: number) => bare.put(key(i)), sdk: (i: number) => kv.set(key(i), VALUE) },
    get: { bare: (i: number) => bare.get(key(i)), sdk: (i: number) => kv.get(key(i)) },
  };
  await kv.batch(
    Array.from({ length: KEYS }, (_, i) => ({ op: "put", key: key(i), value: VALUE })),
  );
  for (const [name, { bare, sdk }] of Object.entries(operations)) {
    await closedLoop(bare, 1);
    await closedLoop(sdk, 1);
    const runs = await alternateRounds(rounds, {
      bare: () => closedLoop(bare),
      sdk: () => closedLoop(sdk),
    });
    const all = (of: readonly Run[], figure: "perSecond" | "cpuMicros") =>
      of.map((run) => run[figure]);
    const costs = ratio(all(runs.bare, "perSecond"), all(runs.sdk, "perSecond")) - 1;
    const cpu = ratio(all(runs.sdk, "cpuMicros"), all(runs.bare, "cpuMicros")) - 1;
    for (const [way, loops] of [["bare loop", runs.bare], ["SDK", runs.sdk]] as const) {
      row(
        "overhead",
        `${name}, ${way}`,
        perSecond(median(all(loops, "perSecond"))),
        `${median(all(loops, "cpuMicros")).toFixed(0)} us CPU per call`,
      );
    }
    row(
      "overhead",
      `${name}, SDK over bare`,
      `${(costs * 100).toFixed(1)}% time`,
      `${(cpu * 100).toFixed(1)}% CPU; target 15%`,
    );
  }
}

// -------------------------------------------------------------------------------------------- steady

async function steady(cluster: TestCluster): Promise<void> {
  const rejections = new Map<number, number>();
  await using kv = await connect(cluster.nodes.map(({ http }) => http), {
    hooks: {
      onAttempt: ({ status }) => {
        if (status === 0 || status >= 400) {
          rejections.set(status, (rejections.get(status) ?? 0) + 1);
        }
      },
    },
  });
  const megabytes = (bytes: number) => Math.round(bytes / 1e6);
  const samples: { client: number; nodes: number }[] = [];
  const sample = () =>
    samples.push({
      client: megabytes(Deno.memoryUsage().rss),
      nodes: megabytes(
        Math.max(...cluster.nodes.map(({ process }) => residentBytes(process!.pid))),
      ),
    });
  const stretches = Math.max(2, Math.ceil(seconds / 4));
  // Warm up caches and connection pools.
  await closedLoop((i) => kv.set(`k${i % KEYS}`, VALUE), seconds / stretches);
  let count = 0;
  const startedMs = performance.now();
  for (let stretch = 0; stretch < stretches; stretch++) {
    sample();
    count += (await closedLoop((i) => kv.set(`k${i % KEYS}`, VALUE), seconds / stretches)).count;
  }
  sample();
  const elapsedMs = performance.now() - startedMs;
  const said = [...rejections].map(([status, times]) => `${times} x ${status}`).join(", ");
  row(
    "steady",
    `puts for ${Math.round(elapsedMs / 1000)} s`,
    perSecond(count / elapsedMs * 1000),
    `rejected or lost: ${said || "none"}`,
  );
  const curve = (who: "client" | "nodes") => {
    const stats = samples.map((one) => one[who]);
    return `${stats[0]} -> ${stats.at(-1)} MB`;
  };
  row(
    "steady",
    "resident, client",
    curve("client"),
    `highest ${Math.max(...samples.map((s) => s.client))} MB`,
  );
  row(
    "steady",
    "resident, largest node",
    curve("nodes"),
    `highest ${Math.max(...samples.map((s) => s.nodes))} MB`,
  );
}

// -------------------------------------------------------------------------------------------- txn

async function txn(kv: Kv): Promise<void> {
  const put = (i: number) => kv.set(`k${i % KEYS}`, VALUE);
  const commit = (i: number) => {
    const tag = `{t${i % KEYS}}`;
    const operation = kv.atomic();
    for (let part = 0; part < 4; part++) operation.set(`${tag}${part}`, VALUE);
    return operation.commit();
  };
  await closedLoop(put, 1);
  await closedLoop(commit, 1);
  const runs = await alternateRounds(rounds, {
    puts: () => closedLoop(put),
    commits: () => closedLoop(commit),
  });
  const [puts, commits] = [runs.puts, runs.commits].map((all) => all.map((run) => run.perSecond));
  row(
    "txn",
    "transactions of 4 keys",
    perSecond(median(commits)),
    `${ratio(commits, puts).toFixed(2)} of the put rate; target 0.70`,
  );
}

// -------------------------------------------------------------------------------------------- scan

async function scan(kv: Kv, cluster: TestCluster): Promise<void> {
  const putOf = (i: number) => ({ key: `scan/${String(i).padStart(8, "0")}`, value: VALUE });
  // Fill without idempotency keys. A partition caches at most 200,000 results, and earlier parts
  // used some.
  await fill((await cluster.leader(1)).http, scanKeys, putOf);
  const rates: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const startedMs = performance.now();
    let count = 0;
    let bytes = 0;
    for await (const { value } of kv.list<string>({ prefix: "scan/" }, { pageSize: 5000 })) {
      count++;
      bytes += value.length;
    }
    if (count !== scanKeys || bytes !== scanKeys * VALUE.length) {
      throw new Error(`the scan returned ${count} of ${scanKeys} keys`);
    }
    rates.push(count / (performance.now() - startedMs) * 1000);
  }
  row(
    "scan",
    `${scanKeys.toLocaleString("en")} keys of 128 bytes`,
    perSecond(median(rates)),
    `best ${perSecond(Math.max(...rates))}; target 200,000/s`,
  );
}

// -------------------------------------------------------------------------------------------- watch

/**
 * Watches a prefix and records when each put arrives. Each value must start with the put's number.
 */
function follow(kv: Kv, prefix: string) {
  const watch = kv.watch<string>({ prefix });
  const arrivedMs: number[] = [];
  let seen = 0;
  let waiting: { count: number; resolve: () => void } | undefined;
  const done = (async () => {
    for await (const event of watch) {
      if (event.type !== "put") continue;
      const number = Number.parseInt(event.value);
      if (arrivedMs[number] !== undefined) throw new Error(`put ${number} was delivered twice`);
      arrivedMs[number] = performance.now();
      if (waiting !== undefined && ++seen >= waiting.count) waiting.resolve();
      else if (waiting === undefined) seen++;
    }
  })();
  return {
    watch,
    arrivedMs,
    all: (count: number) =>
      Promise.race([
        done,
        new Promise<void>((resolve) => {
          waiting = { count, resolve };
          if (seen >= count) resolve();
        }),
      ]),
  };
}

async function watch(kv: Kv): Promise<void> {
  const value = (i: number) => `${i} ${VALUE}`.slice(0, 128);
  const full = follow(kv, "full/");
  await full.watch.ready;
  const load = await closedLoop((i) => kv.set(`full/${i % KEYS}`, value(i)));
  const endedMs = performance.now();
  await full.all(load.count);
  const behindMs = performance.now() - endedMs;
  await full.watch.return();
  row(
    "watch",
    "puts at full rate, all seen once",
    perSecond(load.perSecond),
    `last event ${behindMs.toFixed(0)} ms after the load ended`,
  );
  const paced = follow(kv, "paced/");
  await paced.watch.ready;
  const rate = load.perSecond * OPEN_LOOP_SHARE;
  const sentMs: number[] = [];
  const ackedMs: number[] = [];
  const startedMs = performance.now();
  const open: Promise<unknown>[] = [];
  for (let i = 0; i < rate * seconds; i++) {
    const dueMs = startedMs + i * 1000 / rate;
    const waitMs = dueMs - performance.now();
    if (waitMs > 1) await sleep(waitMs);
    sentMs[i] = performance.now();
    open.push(kv.set(`paced/${i % KEYS}`, value(i)).then(() => ackedMs[i] = performance.now()));
  }
  await Promise.all(open);
  await paced.all(open.length);
  await paced.watch.return();
  const since = (sinceMs: readonly number[]) =>
    paced.arrivedMs.map((atMs, i) => Math.max(0, atMs - sinceMs[i]));
  const at = (lags: readonly number[], share: number) => `${quantile(lags, share).toFixed(1)} ms`;
  const [lags, ages] = [since(ackedMs), since(sentMs)];
  row(
    "watch",
    `lag at ${perSecond(rate)}, open loop`,
    `p99 ${at(lags, 0.99)}`,
    `after the put's response, max ${at(lags, 1)}; after its request p50 ${at(ages, 0.5)}, p99 ${
      at(ages, 0.99)
    }; target 50 ms`,
  );
}

// -------------------------------------------------------------------------------------------- main

/**
 * Runs the `redis` part. It starts its own clusters, so it must not overlap with the shared one.
 */
async function redis(): Promise<void> {
  for await (
    const stats of compareWithIoredis(rounds, seconds, flags.against, flags["in-flight"])
  ) {
    const { runtime, operation, inFlight, perSecond: rate, ...ratios } = stats;
    const reported = Object.entries(ratios).map(([name, ratio]) => `${name} ${ratio}`).join(", ");
    row(
      "redis",
      `${operation}, ${inFlight} in flight, ${runtime}`,
      perSecond(Number(rate)),
      reported,
    );
  }
}

async function proxies(): Promise<void> {
  for await (const { proxy, operation, sdkMs, fetchMs } of compareBehindProxies()) {
    const more = `${(sdkMs / fetchMs).toFixed(2)} of fetch (${fetchMs.toFixed(2)} ms); target 2`;
    row("proxies", `${operation} through ${proxy}`, `${sdkMs.toFixed(2)} ms`, more);
  }
}

async function onOneCluster(names: readonly string[]): Promise<void> {
  await using cluster = TestCluster.start({ nodes: 3, flags: ["--partitions", "1"] });
  await cluster.ready();
  if (await clusterView(cluster.nodes[0].http) === undefined) {
    throw new Error("the cluster is unreachable");
  }
  {
    await using kv = await connect(cluster.nodes.map(({ http }) => http));
    const run: Record<string, () => Promise<void>> = {
      overhead: () => overhead(kv, cluster),
      steady: () => steady(cluster),
      txn: () => txn(kv),
      scan: () => scan(kv, cluster),
      watch: () => watch(kv),
    };
    for (const part of names) await run[part]();
  }
}

const others = parts.filter((part) => part !== "redis" && part !== "proxies");
if (others.length > 0) await onOneCluster(others);
if (parts.includes("redis")) await redis();
if (parts.includes("proxies")) await proxies();
console.log();
printTable(rows);
writeJson("client", rows);
