// Counts the subrequests of a client in a runtime that looks like Cloudflare's workerd.

import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { FakeCluster } from "./fake_cluster.ts";

const KEYS = Array.from({ length: 40 }, (_, i) => `k${i}`);
const STALE = { consistency: "stale" };

/** Connects as the top level of a Worker does. A request fails if `fails` returns true. */
async function startIsolate(fails = (_path) => false) {
  const cluster = Object.assign(new FakeCluster(1), { showsBatches: true });
  await (await cluster.connect()).close();
  const paths = [];
  const fetch = (url, init) => {
    paths.push(new URL(url).pathname);
    return fails(paths.at(-1)) ? Promise.reject(new TypeError("reset")) : cluster.fetch(url, init);
  };
  globalThis.WebSocketPair = {};
  crypto.getRandomValues = () => {
    throw new Error("Disallowed operation called within global scope");
  };
  const connecting = connect(cluster.urls, { fetch, timeoutMs: 60_000, hooks: { log() {} } });
  delete crypto.getRandomValues;
  const kv = await connecting;
  const count = (path) => paths.filter((one) => one === path).length;
  const dispose = () => kv.close().finally(() => delete globalThis.WebSocketPair);
  return { kv, paths, count, [Symbol.asyncDispose]: dispose };
}

const readTogether = (kv) =>
  Promise.all([
    kv.getMany(KEYS),
    ...KEYS.map((key) => kv.get(key, { signal: new AbortController().signal })),
    ...KEYS.map(async (key) => await kv.get(await key)),
  ]);

// Each deadline has a timer of its own there, which outlives the call.
const OPTIONS = { sanitizeOps: false, sanitizeResources: false };

Deno.test("the first calls of an isolate share one map and one batch", OPTIONS, async () => {
  await using isolate = await startIsolate();
  await readTogether(isolate.kv);
  assertEquals(isolate.paths, ["/cluster", "/calls"]);
});

Deno.test("calls that fail together are retried together", OPTIONS, async () => {
  const failed = new Set();
  await using isolate = await startIsolate((path) => !failed.has(path) && failed.add(path));
  await readTogether(isolate.kv);
  assertEquals([isolate.paths.indexOf("/calls"), isolate.count("/calls")], [2, 2]);
});

Deno.test("an abort of the call that fetches the map ends no other call", OPTIONS, async () => {
  await using isolate = await startIsolate();
  const stop = new AbortController();
  const calls = [isolate.kv.get("a", { signal: stop.signal }), isolate.kv.get("b")];
  stop.abort();
  const [first, second] = await Promise.allSettled(calls);
  assertEquals([first.reason.code, second.value.revision], ["aborted", 0]);
});

Deno.test("a cache without a polling loop serves through an outage", OPTIONS, async () => {
  let isDown = false;
  await using isolate = await startIsolate(() => isDown);
  const { kv } = isolate;
  await kv.set("prices/tea", 1);
  await kv.cache("prices/");
  await kv.set("sales/1", 1);
  isDown = true;
  const [entry, entries] = await Promise.all([
    kv.get("prices/tea", STALE),
    Array.fromAsync(kv.list("prices/", STALE)),
  ]);
  assertEquals([entry.value, entries.length], [1, 1]);
  // The failed refreshes end with the outage.
  isDown = false;
});
