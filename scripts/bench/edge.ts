// Measures an edge proxy of three nodes with TLS: what it costs its cluster and its line, and how
// fast it loads, follows and serves. An SDK cache is measured beside it, and
// `bench read-replicas` measures the other alternative. The parts for the outbox are in `edge/`.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { pathToFileURL } from "node:url";
import { EDGE_REPORT_HEADER } from "../../src/base/edge_report.ts";
import { ROOT } from "../support/bundle.ts";
import { cpuMs, peakResidentBytes, residentBytes, TestCluster } from "../support/cluster.ts";
import { EdgeProcess } from "../support/edge_process.ts";
import { ProxyLinks } from "../support/link_proxy/proxy_links.ts";
import type { Site as LineSite } from "../support/link_proxy/types.ts";
import { freePorts } from "../support/ports.ts";
import { sleep, until } from "../support/wait.ts";
import { OUTBOX_PARTS, type OutboxBench } from "./edge/outbox_parts.ts";
import { partsAndFlags } from "./support/flags.ts";
import { alternateRounds, closedLoop, median, ratio, timeMs } from "./support/measure.ts";
import { printTable, writeJson } from "./support/report.ts";

const USAGE = `usage: deno task bench edge [PART...] [--seconds 60] [--proxies 200] [--mib 30]
                            [--against CHECKOUT] [--sales 100000] [--outbox-mib 128]

  idle     traffic of an idle site
  crowd    the nodes' CPU time for --proxies sites, idle and per change
  change   time until a lone change is readable
  hot      the same beside a key that changes faster than a line of 1 Mbit/s carries it
  gets     CPU time of a stale get, at the proxy and at a node
  load     time to load --mib at 2 Mbit/s, with a reset each minute
  memory   resident memory with --mib of values of 1 KiB

With --against, an SDK cache of that checkout is measured too, except in hot, gets and memory.

These parts measure the outbox, behind a line of 150 ms and 10 Mbit/s:

  tills        sales that 64 tills submit, against a server that commits each to SQLite
  lone         time of a lone submission, against the same server
  backlog      delivery of --sales that were submitted offline
  rejected     the same if 1% have a used voucher
  bad-counter  the same if 1% change a stock figure that is no integer
  outbox-idle  traffic of an idle site, with and without an outbox
  outbox-full  start time and memory with --outbox-mib of entries, and with a tenth of that`;
const ROUND_TRIP_MS = 40;
const SITE = { name: "shop", roundTripMs: ROUND_TRIP_MS };
const NARROW_BYTES_PER_SECOND = 250_000;
const HOT_BYTES_PER_SECOND = 125_000;
const RESET_INTERVAL_MS = 60_000;
const MONTH_SECONDS = 30 * 86_400;
const WAIT_MS_MAX = 900_000;
const MIB = 2 ** 20;

const PARTS = { idle, crowd, change, hot, gets, load, memory };
const DEFAULTS = {
  seconds: 60,
  proxies: 200,
  mib: 30,
  against: "",
  sales: 100_000,
  "outbox-mib": 128,
} as const;
const flags = partsAndFlags(USAGE, Object.keys({ ...PARTS, ...OUTBOX_PARTS }), DEFAULTS);
const rows: { figure: string; target: string; proxy?: string; cache?: string }[] = [];

/** A copy of one prefix, behind a line of its own. */
interface Site extends AsyncDisposable {
  readonly line: ProxyLinks;
  /** Resolves once the copy is whole. */
  load(): Promise<unknown>;
  read(key: string): Promise<string | undefined>;
}

/** A way to keep a copy at a site. */
interface Kind {
  readonly name: "proxy" | "cache";
  start(prefix: string, bytesPerSecond?: number): Promise<Site>;
  /** Follows `crowd/` as site number `i`, without a line, until `signal` aborts. */
  follow(i: number, signal: AbortSignal): Promise<void>;
}

const PROXY: Kind = { name: "proxy", start: startProxy, follow: imitateProxy };
const CACHE: Kind = { name: "cache", start: startCache, follow: keepCache };
const kinds = flags.against === undefined ? [PROXY] : [PROXY, CACHE];

await using resources = new AsyncDisposableStack();
const dir = Deno.makeTempDirSync({ prefix: "pontoon-edge-" });
resources.defer(() => Deno.removeSync(dir, { recursive: true }));
const args = [`${ROOT}scripts/deploy/certificate.sh`, "node", "DNS:node.example"];
if (!new Deno.Command("sh", { args, cwd: dir }).outputSync().success) {
  throw new Error("Cannot create a certificate, which needs openssl");
}
const TLS = ["--cert", `${dir}/node/node.pem`, "--key", `${dir}/node/node.key`];
const caCerts = [Deno.readTextFileSync(`${dir}/node/ca.pem`)];
const client = resources.use(Deno.createHttpClient({ caCerts, http2: false }));
const { nodes } = resources.use(TestCluster.start({ nodes: 3, partitions: 8, flags: TLS }));
const home = nodes[0].http;

async function send(
  http: string,
  path: string,
  init: RequestInit & { client?: Deno.HttpClient } = {},
): Promise<string> {
  const response = await fetch(`https://${http}${path}`, { client, ...init });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path} returned ${response.status}: ${text}`);
  return text;
}

function put(key: string, body: string): Promise<string> {
  return send(home, `/key/${key}`, { method: "PUT", body });
}

function awaitReady(http: string): Promise<unknown> {
  const isReady = () => send(http, "/health/ready").then(() => true, () => false);
  return until(`${http} is ready`, WAIT_MS_MAX, isReady);
}

function record({ name }: Kind, figure: string, value: number, target = ""): void {
  if (name === "proxy") rows.push({ figure, target });
  rows.findLast((row) => row.figure === figure)![name] = value.toFixed(2);
}

/** Writes `--mib` of values of 1 KiB, which compress as little as text can. */
async function fill(prefix: string): Promise<void> {
  for (let first = 0; first < flags.mib * 1024; first += 512) {
    const operations = Array.from({ length: 512 }, (_, i) => (
      { op: "put", key: prefix + (first + i), value: randomBytes(768).toString("base64") }
    ));
    const headers = { "content-type": "application/json" };
    await send(home, "/batch", { method: "POST", headers, body: JSON.stringify({ operations }) });
  }
}

/** Starts a site's line, and returns it with the address at which it leads to each node. */
async function startLine(stack: AsyncDisposableStack, from: LineSite) {
  const addresses = freePorts(nodes.length).map((port) => `127.0.0.1:${port}`);
  const links = nodes.map(({ http: target }, i) => (
    { from: "shop", to: "home", listen: addresses[i], target, framed: false, sites: { from } }
  ));
  return { line: stack.adopt(await ProxyLinks.start(links, 1), (line) => line.close()), addresses };
}

async function startProxy(prefix: string, bytesPerSecond?: number) {
  const stack = new AsyncDisposableStack();
  const { line, addresses: [upstream] } = await startLine(stack, { ...SITE, bytesPerSecond });
  const http = `127.0.0.1:${freePorts(1)[0]}`;
  const edge = stack.use(
    new EdgeProcess(Deno.makeTempDirSync({ dir }), [
      ...["--upstream", `https://${upstream}`, "--ca", `${dir}/node/ca.pem`, "--prefix", prefix],
      ...["--http", http, "--memory-max", `${2 * flags.mib + 16}MiB`, ...TLS],
    ]),
  );
  return Object.assign(stack, {
    http,
    line,
    pid: edge.process!.pid,
    load: () => awaitReady(http),
    read: (key: string) => send(http, `/key/${key}?raw&consistency=stale`),
  });
}

/** Connects the SDK of `--against`, which reaches each node at its entry of `addresses`. */
async function connectSdk(stack: AsyncDisposableStack, addresses: readonly string[]) {
  const { connect }: typeof import("../../src/client/mod.ts") = await import(
    pathToFileURL(`${flags.against}/src/client/mod.ts`).href
  );
  const own = stack.use(Deno.createHttpClient({ caCerts }));
  const fetchOverLine: typeof fetch = (input, init) => {
    const url = new URL(input as string);
    url.host = addresses[nodes.findIndex(({ http }) => http === url.host)];
    return fetch(url, { ...init, client: own });
  };
  const urls = nodes.map(({ http }) => `https://${http}`);
  return stack.use(await connect(urls, { fetch: fetchOverLine }));
}

async function startCache(prefix: string, bytesPerSecond?: number): Promise<Site> {
  const stack = new AsyncDisposableStack();
  const { line, addresses } = await startLine(stack, { ...SITE, bytesPerSecond });
  const kv = await connectSdk(stack, addresses);
  return Object.assign(stack, {
    line,
    load: () => kv.cache({ prefix }, { signal: AbortSignal.timeout(WAIT_MS_MAX) }),
    read: async (key: string) => String((await kv.get(key, { consistency: "stale" }))?.value),
  });
}

/** Returns the CPU time of all nodes during `work`, and the time that it takes. */
async function measureNodes(work: () => Promise<unknown>) {
  const sum = () => nodes.reduce((ms, { process }) => ms + cpuMs(process!.pid), 0);
  const beforeMs = sum();
  const tookMs = await timeMs(work);
  return { usedMs: sum() - beforeMs, tookMs };
}

async function idle(kind: Kind): Promise<void> {
  await using site = await kind.start("idle/");
  await site.load();
  await sleep(2000);
  const count = async () => (await site.line.counters(site.line.all)).forwardedBytes;
  const before = await count();
  await sleep(1000 * flags.seconds);
  const monthly = (await count() - before) * MONTH_SECONDS / flags.seconds;
  record(kind, "idle traffic without TCP's headers, MB a month", monthly / 1e6, "< 100");
}

/** Polls as a proxy does, on its own connection, because the machine has no room for a crowd. */
async function imitateProxy(i: number, signal: AbortSignal): Promise<void> {
  using own = Deno.createHttpClient({ caCerts });
  const headers = {
    accept: "text/event-stream;exact=true;max-bytes=65536",
    [EDGE_REPORT_HEADER]: `shop-${i} 0.0.0 40 1 -`,
  };
  for (let after = ""; !signal.aborted;) {
    const path = `/watch?prefix=crowd/&until=now&wait=${after === "" ? 0 : 20}${after}`;
    const text = await send(nodes[i % nodes.length].http, path, { client: own, headers, signal })
      .catch((error) => signal.aborted ? "" : Promise.reject(error));
    after = `&after=${text.match(/(?<=^id: ).*/gm)?.at(-1)}`;
  }
}

async function keepCache(_: number, signal: AbortSignal): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const kv = await connectSdk(stack, nodes.map(({ http }) => http));
  await kv.cache({ prefix: "crowd/" });
  if (!signal.aborted) await once(signal, "abort");
}

async function crowd(kind: Kind): Promise<void> {
  const { proxies, seconds } = flags;
  const changes = 20;
  const measure = async () => {
    const quiet = await measureNodes(() => sleep(1000 * seconds));
    const busy = await measureNodes(async () => {
      for (let i = 0; i < changes; i++) await Promise.all([put("crowd/a", `${i}`), sleep(1500)]);
    });
    // The polls for changes replace the idle ones, so the idle cost is not deducted.
    return { share: quiet.usedMs / quiet.tookMs, changeMs: busy.usedMs / changes };
  };
  const without = await measure();
  const stop = new AbortController();
  const polling: Promise<void>[] = [];
  for (let i = 0; i < proxies; i++) {
    polling.push(kind.follow(i, stop.signal));
    await sleep(20_000 / proxies);
  }
  await sleep(5000);
  const among = await measure();
  stop.abort();
  await Promise.all(polling);
  const target = proxies === 200 ? "< 5" : "";
  record(kind, `${proxies} idle sites, % of a core`, 100 * (among.share - without.share), target);
  record(kind, "CPU ms per change and site", (among.changeMs - without.changeMs) / proxies, "< 1");
}

/** Changes a key twenty times, and returns the times until the site has served each change. */
async function timeChanges(site: Site, key: string): Promise<number[]> {
  const times: number[] = [];
  for (let i = 0; i < 20; i++) {
    // The pauses differ, so that the changes fall on all phases of the polls.
    await sleep(1500 + 50 * i);
    await put(key, `${i}`);
    times.push(
      await timeMs(async () => {
        while (await site.read(key) !== `${i}`) await sleep(1);
      }),
    );
  }
  return times;
}

async function change(kind: Kind): Promise<void> {
  await put("change/a", "");
  await using site = await kind.start("change/");
  await site.load();
  const times = await timeChanges(site, "change/a");
  record(kind, "a lone change, median ms", median(times), `< ${ROUND_TRIP_MS + 100}`);
  record(kind, "a lone change, longest ms", Math.max(...times));
}

/** Rewrites a value of 50 kB five times a second, which is twice what the line carries. */
async function hot(kind: Kind): Promise<void> {
  if (kind !== PROXY) return;
  await put("hot/price", "");
  await using site = await kind.start("hot/", HOT_BYTES_PER_SECOND);
  await site.load();
  let isOver = false;
  const writing = (async () => {
    while (!isOver) {
      await Promise.all([put("hot/status", randomBytes(37_500).toString("base64")), sleep(200)]);
    }
  })();
  const times = await timeChanges(site, "hot/price").finally(() => isOver = true);
  await writing;
  record(kind, "a change beside a hot key on 1 Mbit/s, median ms", median(times));
  record(kind, "a change beside a hot key on 1 Mbit/s, longest ms", Math.max(...times), "< 3000");
}

async function gets(kind: Kind): Promise<void> {
  if (kind !== PROXY) return;
  const keyCount = 100;
  for (let i = 0; i < keyCount; i++) await put(`gets/${i}`, "x".repeat(100));
  await using proxy = await startProxy("gets/");
  await proxy.load();
  // The client is slower than either server, so their CPU time gives their rates.
  const measureRate = (http: string, pid: number) => async () => {
    const beforeMs = cpuMs(pid);
    const get = (n: number) => send(http, `/key/gets/${n % keyCount}?consistency=stale`);
    const { count } = await closedLoop(32, flags.seconds / 10, get);
    return 1000 * count / (cpuMs(pid) - beforeMs);
  };
  const rates = await alternateRounds(5, {
    proxy: measureRate(proxy.http, proxy.pid),
    node: measureRate(home, nodes[0].process!.pid),
  });
  record(kind, "stale gets per CPU second at the proxy", median(rates.proxy));
  record(kind, "the same, as a share of a node's", ratio(rates.proxy, rates.node), "> 0.8");
}

async function load(kind: Kind): Promise<void> {
  await fill("load/");
  await using site = await kind.start("load/", NARROW_BYTES_PER_SECOND);
  const { line } = site;
  const reset = () => line.set(line.all, { kind: "reset" }).then(() => line.heal());
  const resets = setInterval(reset, RESET_INTERVAL_MS);
  const tookMs = await timeMs(site.load).finally(() => clearInterval(resets));
  const plainMs = 1000 * flags.mib * MIB / NARROW_BYTES_PER_SECOND;
  record(kind, `load of ${flags.mib} MiB, times the line's least`, tookMs / plainMs, "< 1.5");
}

async function memory(kind: Kind): Promise<void> {
  if (kind !== PROXY) return;
  await fill("memory/");
  await using proxy = await startProxy("memory/");
  await proxy.load();
  await sleep(1000 * flags.seconds / 2);
  const target = `< ${150 + 2 * flags.mib}`;
  record(kind, `resident MiB with ${flags.mib} MiB`, residentBytes(proxy.pid) / MIB, target);
  record(kind, "the same at its peak", peakResidentBytes(proxy.pid) / MIB);
}

const outboxBench: OutboxBench = {
  dir,
  caFile: `${dir}/node/ca.pem`,
  flags,
  startLine,
  put,
  get: (path) => send(home, path),
  measureNodes,
  record: (figure, value, target) => record(PROXY, figure, value, target),
};

for (const { http } of nodes) await awaitReady(http);
for (const part of flags.parts) {
  if (part in OUTBOX_PARTS) await OUTBOX_PARTS[part](outboxBench);
  else for (const kind of kinds) await PARTS[part as keyof typeof PARTS](kind);
}
printTable(rows);
writeJson("edge", rows);
