// Checks request batching: which calls share a request, and that each keeps its own deadline and
// result.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type ConnectOptions, PontoonError } from "../../src/client/mod.ts";
import { FakeCluster, Gate, problemResponse } from "./fake_cluster.ts";

function newCluster(): FakeCluster {
  const cluster = new FakeCluster();
  cluster.showsBatches = true;
  return cluster;
}

/** Returns a cluster, a client, and the calls of each batch as `METHOD TARGET`. */
async function start(options: ConnectOptions = {}) {
  const cluster = newCluster();
  const lines: string[][] = [];
  const fetcher: typeof fetch = (input, init) => {
    if (String(input).endsWith("/calls")) {
      const { calls } = JSON.parse(String(init?.body));
      lines.push(calls.map(([method, target]: string[]) => `${method} ${target}`));
    }
    return cluster.fetch(input, init);
  };
  return { cluster, lines, kv: await cluster.connect({ fetch: fetcher, ...options }) };
}

const puts = (count: number) => Array.from({ length: count }, (_, i) => `PUT /key/k${i}`);

Deno.test("concurrent calls share a request, with reads and writes in separate batches", async () => {
  const { cluster, lines, kv } = await start();
  const sets = Array.from({ length: 20 }, (_, i) => kv.set(`k${i}`, i));
  const [entry] = await Promise.all([kv.get("other"), ...sets]);
  assertEquals(entry.revision, 0);
  assertEquals(lines.toSorted((a, b) => a.length - b.length), [["GET /key/other"], puts(20)]);
  assertEquals(cluster.seen.length, 2);
  await kv.close();
});

Deno.test("getMany() sends one request per node, and batch() keeps the order of operations on a key", async () => {
  const { cluster, lines, kv } = await start({ maxInFlight: 1 });
  // The node starts a large batch over several turns, so its simulated clock must run.
  const tick = setInterval(() => cluster.api.scheduler.runFor(5), 1);
  await kv.batch(Array.from({ length: 400 }, (_, i) => ({ op: "put", key: `k${i}`, value: i })));
  lines.length = 0;
  const entries = await kv.getMany(Array.from({ length: 400 }, (_, i) => `k${i}`));
  assertEquals(entries.map(({ value }) => value), Array.from({ length: 400 }, (_, i) => i));
  assertEquals(lines.length, 1);
  const results = await kv.batch([
    { op: "put", key: "a", value: 1 },
    { op: "get", key: "a" },
    { op: "delete", key: "a" },
    { op: "get", key: "a" },
  ]);
  const values = results.map((result) => result.op === "get" && result.entry.value);
  assertEquals(values, [false, 1, false, null]);
  await kv.close();
  clearInterval(tick);
});

Deno.test("a batch whose response was lost is resent, and each write is applied once", async () => {
  const { cluster, lines, kv } = await start();
  let lost = 0;
  cluster.fate = ({ target }) => target === "/calls" && lost++ < 2 ? "after" : undefined;
  const results = await Promise.all(
    Array.from({ length: 10 }, (_, i) => kv.set(`k${i}`, i, { ifRevision: 0 })),
  );
  assert(results.every(({ ok }) => ok), "a retry conflicted with its first attempt");
  assertEquals(lines[0], puts(10));
  assertEquals(new Set(lines.slice(1).flat()), new Set(puts(10)));
  await kv.close();
});

Deno.test("a batched write that is retried as a separate request is deduplicated", async () => {
  const { cluster, kv } = await start();
  const seen: string[] = [];
  // Lose the response to the first batch.
  cluster.fate = ({ target }) => {
    seen.push(target);
    return seen.length === 1 ? "after" : undefined;
  };
  const { calls } = await withSessionOf(cluster, () => kv.set("a", "x", { ifRevision: 0 }));
  const [[, , , sequence, acknowledged, body]] = calls;
  const response = await cluster.api.call("PUT", "/key/a", {
    headers: {
      "content-type": "text/plain; charset=utf-8",
      "if-none-match": "*",
      "pontoon-session": `${calls.session};seq=${sequence};ack=${acknowledged};quick`,
    },
    body,
  });
  assertEquals([response.status, response.headers.get("pontoon-replayed")], [201, "true"]);
  await kv.close();
});

/** Runs `work`, and returns the calls and the session of the last batch. */
async function withSessionOf(cluster: FakeCluster, work: () => Promise<unknown>) {
  const { fetch } = cluster.api.app;
  let last = { calls: [] as unknown[][], session: "" };
  cluster.api.app.fetch = async (request, ...rest) => {
    if (request.url.endsWith("/calls")) last = await request.clone().json();
    return fetch(request, ...rest);
  };
  await work();
  // deno-lint-ignore no-explicit-any
  return { calls: Object.assign(last.calls as any[], { session: last.session }) };
}

Deno.test("an abort or a deadline ends only its own call, and an unsent call has outcome none", async () => {
  const { cluster, lines, kv } = await start();
  const gate = new Gate();
  cluster.fate = ({ target }) => target === "/calls" ? gate.pass() : undefined;
  const controller = new AbortController();
  const others = [kv.set("a", 1), kv.set("b", 1)];
  const aborted = kv.set("c", 1, { signal: controller.signal });
  const late = kv.set("d", 1, { timeoutMs: 30 });
  const unsent = new AbortController();
  const never = kv.set("e", 1, { signal: unsent.signal });
  unsent.abort();
  const statuses = [aborted, late, never].map((call) =>
    call.then(() => "", ({ code, outcome }) => `${code} ${outcome}`)
  );
  await new Promise((resolve) => setTimeout(resolve, 5));
  controller.abort();
  assertEquals(await Promise.all(statuses), [
    "aborted unknown",
    "deadline unknown",
    "aborted none",
  ]);
  gate.open();
  assert((await Promise.all(others)).every(({ ok }) => ok));
  assertEquals(lines, [["PUT /key/a", "PUT /key/b", "PUT /key/c", "PUT /key/d"]]);
  assertEquals((await kv.get("e")).revision, 0);
  await kv.close();
});

Deno.test("large values bypass batching in both directions", async () => {
  const { cluster, lines, kv } = await start();
  const long = "x".repeat(70_000);
  await Promise.all([kv.set("long", long), kv.set("short", "x")]);
  assertEquals(lines, [["PUT /key/short"]]);
  const [entry, other] = await Promise.all([kv.get("long"), kv.get("short")]);
  assertEquals([entry.value === long, other.value], [true, "x"]);
  // The node left the large value out of the batch, so the client fetched it separately.
  assertEquals(cluster.seen.filter(({ method }) => method === "GET").length, 1);
  await kv.close();
});

Deno.test("slow batched calls give their in-flight permits to other calls", async () => {
  const { cluster, kv } = await start({ maxInFlight: 4 });
  const { node } = cluster.api;
  const read = node.read.bind(node);
  const gate = new Gate();
  node.read = async (key, options) => {
    if (key.startsWith("slow")) await gate.pass();
    return await read(key, options);
  };
  const tick = setInterval(() => cluster.api.scheduler.runFor(5), 1);
  const ended: string[] = [];
  const get = async (key: string) => ended.push((await kv.get(key)).key as string);
  const slow = Array.from({ length: 12 }, (_, i) => get(`slow ${i}`));
  await get("neighbour");
  assertEquals(ended, ["neighbour"]);
  gate.open();
  await Promise.all(slow);
  assertEquals(ended.length, 13);
  await kv.close();
  clearInterval(tick);
});

Deno.test("a slow call blocks neither its own batch nor later batches", async () => {
  const { cluster, kv } = await start();
  const { node } = cluster.api;
  const read = node.read.bind(node);
  const gate = new Gate();
  node.read = async (key, options) => {
    if (key === "slow") await gate.pass();
    return await read(key, options);
  };
  await kv.batch(["a", "b", "c"].map((key) => ({ op: "put", key, value: `of ${key}` })));
  const tick = setInterval(() => cluster.api.scheduler.runFor(5), 1);
  const reported: string[] = [];
  const get = async (key: string) => reported.push(`${key} ${(await kv.get(key)).value}`);
  const all = [get("slow"), get("a"), get("b")];
  for (let i = 0; i < 1000 && reported.length < 2; i++) {
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  assertEquals(reported.toSorted(), ["a of a", "b of b"]);
  await get("c");
  gate.open();
  await Promise.all(all);
  assertEquals(reported.slice(2), ["c of c", "slow null"]);
  clearInterval(tick);
  await kv.close();
});

Deno.test("a rejected batch fails its calls with the rejection", async () => {
  const { cluster, kv } = await start();
  cluster.fate = ({ target }) =>
    target === "/calls" ? problemResponse(401, "unauthorized") : undefined;
  const error = await assertRejects(() => Promise.all([kv.get("a"), kv.get("b")]));
  assertEquals((error as { code?: string }).code, "unauthorized");
  await kv.close();
});

Deno.test("a token callback runs for each batch", async () => {
  let requested = 0;
  const { cluster, kv } = await start({ token: () => `t${++requested}` });
  await kv.get("a");
  await kv.get("b");
  const tokens = cluster.seen.map(({ headers }) => headers.get("authorization"));
  assertEquals(new Set(tokens).size, 2);
  await kv.close();
});

Deno.test("a call that is aborted before it is sent leaves no timer running", {
  sanitizeOps: true,
}, async () => {
  const kv = await newCluster().connect();
  await kv.get("a");
  const stop = new AbortController();
  const call = kv.get("a", { signal: stop.signal });
  stop.abort();
  await assertRejects(() => call, PontoonError, "aborted");
  // The client stays open, so the sanitizer fails the test if a timer is still pending.
  await new Promise((resolve) => setTimeout(resolve, 150));
});
