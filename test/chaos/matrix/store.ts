// Small stores of four common shapes, each correct or with one bug. The fifth is `planted/raft.ts`.
//
//     deno run -A store.ts {port} {name} {data} SHAPE VARIANT {named-peers}
//
// - `single`: one node with a log.
// - `standby`: the nodes share a log, and only the holder of a file lock serves.
// - `sharded`: each node owns a share of the keys, and forwards requests for the others. With
//   `own-hashes` or `own-range`, it refuses them.
// - `gossip`: every node accepts writes and sends them to its peers. The last write wins.
//
// The stores survive a crash of their processes, but do not sync.

import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { type Handler, hashKey, withServiceBug } from "./service_bugs.ts";

/** Number of entries that a buffered log keeps in memory. */
const BUFFERED_ENTRIES = 10;
const CACHE_MS = 700;
const GOSSIP_MS = 100;
/** Longer than the runner's default recovery limit. */
const SLOW_REPAIR_MS = 25_000;
const SLOW_START_MS = 2000;
const PEER_TIMEOUT_MS = 1500;

const [port, self, dataDir, shape, variant, namedPeers = ""] = Deno.args;
const peers = new Map(
  namedPeers.split(",").filter(Boolean).map((pair) => pair.split("=") as [string, string]),
);
const names = [self, ...peers.keys()].sort();
const logFile = shape === "standby" ? `${dataDir}/../log` : `${dataDir}/log`;
const isFirstStart = !existsSync(logFile);
/** `fetch` repeats a request if a pooled connection is reset, although it may have been applied. */
const client = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });

type Entry = readonly [key: string, value: unknown, stamp: number];
const entries = new Map<string, Entry>();
const buffer: string[] = [];

const respond = (status: number, body: unknown = {}) => Response.json(body, { status });
const parseKey = ({ url }: Request) => new URL(url).pathname.slice("/key/".length);

function replayLog() {
  appendFileSync(logFile, "");
  entries.clear();
  for (const line of readFileSync(logFile, "utf8").split("\n").slice(0, -1)) {
    const entry: Entry = JSON.parse(line);
    entries.set(entry[0], entry);
  }
}

function save(entry: Entry) {
  entries.set(entry[0], entry);
  buffer.push(`${JSON.stringify(entry)}\n`);
  const kept = variant.endsWith("lost-write") ? BUFFERED_ENTRIES : 0;
  if (buffer.length > kept) appendFileSync(logFile, buffer.shift());
}

function serveLocally(key: string, body: string): Response {
  const old = entries.get(key);
  const value = variant === "text-later" && Number(old?.[1]) > 30 ? String(old![1]) : old?.[1];
  if (body === "") return old === undefined ? respond(404) : respond(200, { value });
  const now = Date.now() * 10 + names.indexOf(self);
  save([key, JSON.parse(body), Math.max(now, (old?.[2] ?? 0) + 10)]);
  return respond(200);
}

function send(peer: string, path: string, method: string, body: string): Promise<Response> {
  const signal = AbortSignal.timeout(PEER_TIMEOUT_MS);
  return fetch(`http://${peers.get(peer)}${path}`, { method, body: body || null, signal, client });
}

function startStandby(): Handler {
  const lock = Deno.openSync(`${dataDir}/../lock`, { create: true, write: true });
  let [isPrimary, writes] = [false, 0];
  const standBy = async () => {
    await lock.lock(true);
    replayLog();
    isPrimary = true;
  };
  standBy();
  return async (request) => {
    const body = await request.text();
    if (!isPrimary) return respond(503, { code: "not-primary" });
    const response = serveLocally(parseKey(request), body);
    if (variant === "handovers" && body !== "" && ++writes % 6 === 0) {
      isPrimary = false;
      lock.unlockSync();
      setTimeout(standBy, 50);
    }
    return response;
  };
}

function startSharded(): Handler {
  return async (request) => {
    const [key, body] = [parseKey(request), await request.text()];
    // The first range also has all keys of the runner's probes.
    const range = Number(/^r(\d+)/.exec(key)?.[1] ?? 0) % names.length;
    const owner = names[variant === "own-range" ? range : hashKey(key, names.length)];
    if (owner === self) return serveLocally(key, body);
    if (variant.startsWith("own-")) return respond(503, { code: "wrong-shard" });
    const response = await send(owner, `/key/${key}?forwarded`, request.method, body);
    return respond(response.status, await response.json());
  };
}

function startGossip(): Handler {
  const repairs = variant !== "no-repair";
  // Without repair, gossip ends at a restart or a cut. Later writes could otherwise hide the loss.
  for (const peer of repairs || entries.size === 0 ? peers.keys() : []) {
    const sent = new Set<Entry>();
    const spread = async () => {
      const news = [...entries.values()].filter((entry) => !sent.has(entry));
      const isSent = await send(peer, "/gossip", "POST", JSON.stringify(news))
        .then((response) => response.json().then(() => response.ok)).catch(() => false);
      if (isSent) news.forEach((entry) => sent.add(entry));
      else if (!repairs && sent.size > 10) return;
      const isSlow = variant === "slow-repair" && !isSent && sent.size > 10;
      setTimeout(spread, isSlow ? SLOW_REPAIR_MS : GOSSIP_MS);
    };
    spread();
  }
  return async (request) => {
    const body = await request.text();
    if (request.method !== "POST") return serveLocally(parseKey(request), body);
    const isNewer = ([key, , stamp]: Entry) => stamp > (entries.get(key)?.[2] ?? 0);
    JSON.parse(body).filter(isNewer).forEach(save);
    return respond(200);
  };
}

/** Answers reads from a cache that no write invalidates. */
function withCache(handler: Handler): Handler {
  const cache = new Map<string, Response>();
  return async (request) => {
    if (request.method !== "GET") return await handler(request);
    if (!cache.has(request.url)) {
      cache.set(request.url, await handler(request));
      setTimeout(() => cache.delete(request.url), CACHE_MS);
    }
    return cache.get(request.url).clone();
  };
}

replayLog();
const handler: Handler = {
  single: () => async (request) => serveLocally(parseKey(request), await request.text()),
  standby: startStandby,
  sharded: startSharded,
  gossip: startGossip,
}[shape]();
const isLast = self === names.at(-1);
const serve = withServiceBug(variant === "stale-read" ? withCache(handler) : handler, variant, {
  dataDir,
  isLast,
});
Deno.serve(
  { hostname: "127.0.0.1", port: Number(port), onError: () => respond(504) },
  (request) => {
    const { pathname } = new URL(request.url);
    if (pathname === "/ready") {
      return isFirstStart ? respond(200) : respond(503, { code: "diverged" });
    }
    if (!/^\/(key\/[^/]+|gossip)$/.test(pathname)) return respond(404);
    const isStarting = variant === "slow-start" && !isFirstStart &&
      performance.now() < SLOW_START_MS;
    return isStarting ? respond(503, { code: "starting" }) : serve(request);
  },
);
