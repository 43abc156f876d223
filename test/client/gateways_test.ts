// Checks the SDK's behavior behind a reverse proxy, and when a call may bypass `fetch`.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { isFetchDirect } from "../../src/client/calls/fetch_route.ts";
import { StreamProbe } from "../../src/client/calls/stream_probe.ts";
import { PontoonError } from "../../src/client/mod.ts";
import { FakeCluster, problemResponse, VALUES_BY_PATH } from "./fake_cluster.ts";

const PROXY = "http://proxy:1";

function behindProxy() {
  const cluster = new FakeCluster();
  cluster.entrances.set(PROXY, 0);
  for (const node of [0, 1, 2]) cluster.hidden.add(node);
  return cluster;
}

for (const [path, value] of VALUES_BY_PATH) {
  Deno.test(`a write outlasts gateway errors and is applied once ${path}`, async () => {
    const cluster = behindProxy();
    let statuses: number[] = [];
    await using kv = await cluster.connect({
      timeoutMs: 60_000,
      fetch: async (input, init) => {
        const response = await cluster.fetch(input, init);
        if (statuses.length === 0) return response;
        await response.text();
        return new Response("<html>", { status: init?.method === "GET" ? 502 : statuses.pop() });
      },
    }, [PROXY]);
    statuses = [502, 504, 522, 502];
    assertEquals((await kv.set("n", value, { ifRevision: 0 })).ok, true);
    assertEquals([statuses, (await kv.get("n")).value], [[], value]);
  });
}

Deno.test("a gateway error makes a write unknown, and an admin change is not retried", async () => {
  const cluster = behindProxy();
  await using kv = await cluster.connect({}, [PROXY]);
  cluster.fate = () => new Response("Bad Gateway", { status: 502 });
  const change = await assertRejects(() => kv.admin.drain("n1"), PontoonError);
  assertEquals([change.outcome, cluster.seen.length], ["unknown", 1]);
  const write = await assertRejects(() => kv.set("a", 1, { timeoutMs: 200 }), PontoonError);
  const read = await assertRejects(() => kv.get("a", { timeoutMs: 200 }), PontoonError);
  assertEquals([write.code, write.outcome, read.outcome], ["deadline", "unknown", "none"]);
});

Deno.test("a rejected PUT is unknown behind a proxy, which may have resent it", async () => {
  const cluster = behindProxy();
  await using kv = await cluster.connect({}, [PROXY]);
  cluster.fate = () => problemResponse(403, "forbidden");
  const put = () => kv.set("a", VALUES_BY_PATH.get("separately"));
  assertEquals((await assertRejects(put, PontoonError)).outcome, "unknown");
  assertEquals((await assertRejects(() => kv.increment("a"), PontoonError)).outcome, "none");
});

Deno.test("keys survive a proxy that strips a prefix and normalizes paths", async () => {
  const cluster = behindProxy();
  const fetch: typeof cluster.fetch = (input, init) => {
    const url = new URL(String(input));
    if (url.origin === PROXY) {
      assert(url.pathname.startsWith("/kv/"));
      url.pathname = decodeURIComponent(url.pathname.slice(3)).replace(/\/+/g, "/");
    }
    return cluster.fetch(url, init);
  };
  await using kv = await cluster.connect({ fetch }, [`${PROXY}/kv/`]);
  const keys = ["%41", "/a", "a//b/../c", "a/ttl", "a\\b", "é/"];
  for (const key of keys) {
    await kv.set(key, "1", { ttlMs: 60_000 });
    await kv.increment(key);
  }
  const entries = await Array.fromAsync(kv.list(), ({ key, value }) => [key, value]);
  assertEquals(entries, keys.map((key) => [key, "2"]));
});

Deno.test("the node tells proxies not to buffer the results of a batch", async () => {
  const response = await Object.assign(new FakeCluster(), { showsBatches: true }).fetch(
    "http://n1:1/calls",
    {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: '{"calls":[["GET","/health/live",1000]]}',
    },
  );
  await response.text();
  assertEquals([response.status, response.headers.get("x-accel-buffering")], [200, "no"]);
});

Deno.test("a socket may replace fetch only without a forward proxy and a wrapper", () => {
  const names = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"]
    .flatMap((name) => [name, name.toLowerCase()]);
  const [before, builtIn] = [Deno.env.toObject(), fetch];
  const isDirectWith = (variables: Record<string, string>, url = "http://a.b:1") => {
    for (const name of names) {
      if (name in variables) Deno.env.set(name, variables[name]);
      else Deno.env.delete(name);
    }
    return isFetchDirect(url);
  };
  try {
    const proxy = "http://127.0.0.1:1";
    assertEquals(isDirectWith({}), true);
    assertEquals(isDirectWith({ http_proxy: proxy }), false);
    assertEquals(isDirectWith({ ALL_PROXY: proxy, NO_PROXY: "b.b" }), false);
    assertEquals(isDirectWith({ HTTP_PROXY: proxy, NO_PROXY: "c, .b" }), true);
    assertEquals(isDirectWith({ HTTPS_PROXY: proxy }), true);
    assertEquals(isDirectWith({ HTTPS_PROXY: proxy }, "https://a.b"), false);
    globalThis.fetch = (input, init) => builtIn(input, init);
    assertEquals(isDirectWith({}), false);
    globalThis.fetch = new Proxy(builtIn, {});
    assertEquals(isDirectWith({}), false);
  } finally {
    globalThis.fetch = builtIn;
    isDirectWith(before);
  }
});

Deno.test("a stream fails its check if pings are much slower than fetch, or go unanswered", () => {
  let nowMs = 0;
  let pings = 0;
  const start = (fetchMs: number) => {
    const probe = new StreamProbe(() => pings++, () => fetchMs);
    probe.start(nowMs);
    return probe;
  };
  const after = (probe: StreamProbe, delays: number[]) => {
    for (const delayMs of delays) probe.onResponse(nowMs += delayMs);
    return [probe.hasPassed, probe.hasFailed(nowMs)];
  };
  assertEquals(after(start(1), [210, 210, 210, 210]), [false, true]);
  assertEquals(after(start(200), [210, 210, 210]), [true, false]);
  assertEquals(start(1).hasFailed(nowMs + 2500), true);
  const probe = start(1);
  assertEquals(after(probe, [1, 500, 1, 1, 1]), [true, false]);
  // A slow call starts another check.
  pings = 0;
  probe.recordWait(5, nowMs);
  assertEquals(pings, 0);
  probe.recordWait(420, nowMs);
  assertEquals([after(probe, [420, 420, 420, 420]), pings], [[true, true], 4]);
});
