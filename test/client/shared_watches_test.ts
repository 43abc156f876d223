// Checks that a client's watches share one connection per node, and the fallback to separate
// streams.

import { assert, assertEquals } from "@std/assert";
import type { Kv, KvWatch } from "../../src/client/mod.ts";
import { Api } from "../http/harness.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { largeTest } from "../support/scale.ts";
import { FakeCluster, problemResponse } from "./fake_cluster.ts";

const PREFIXES = Array.from({ length: 10 }, (_, i) => `p${i}/`);

function newCluster(): FakeCluster {
  return new FakeCluster(1, new Api(new SeededRandom(1)));
}

/** Counts the requests to `/watch` by method. */
function calls({ seen }: FakeCluster): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { method, target } of seen) {
    if (target.startsWith("/watch")) counts[method] = (counts[method] ?? 0) + 1;
  }
  return counts;
}

async function keysOf(watch: KvWatch<unknown>, count: number): Promise<string[]> {
  const keys: string[] = [];
  while (keys.length < count) {
    const { value, done } = await watch.next();
    if (done) break;
    if (value.type === "put") keys.push(String(value.key));
  }
  return keys;
}

/** Watches ten prefixes, writes to each, and asserts that each watch gets only its own keys. */
async function watchTen(kv: Kv): Promise<KvWatch<unknown>[]> {
  const watches = PREFIXES.map((prefix) => kv.watch({ prefix }));
  await Promise.all(watches.map(({ ready }) => ready));
  for (const name of ["a", "b"]) for (const prefix of PREFIXES) await kv.set(prefix + name, 1);
  const reported = await Promise.all(watches.map((watch) => keysOf(watch, 2)));
  assertEquals(reported, PREFIXES.map((prefix) => [`${prefix}a`, `${prefix}b`]));
  return watches;
}

Deno.test("ten watches share one connection", async () => {
  const cluster = newCluster();
  await using kv = await cluster.connect();
  const watches = await watchTen(kv);
  assertEquals(calls(cluster), { GET: 1, POST: 9 });
  // The stream stays open when watches close, even the one that opened it.
  for (const watch of watches.slice(0, 5)) watch.close();
  await kv.set("p9/c", 1);
  assertEquals(await keysOf(watches[9], 1), ["p9/c"]);
  assertEquals(calls(cluster), { GET: 1, POST: 9, DELETE: 5 });
});

Deno.test("each watch gets a separate stream if the node cannot multiplex", async () => {
  const cluster = newCluster();
  cluster.fate = ({ target }) =>
    target.includes("name=") ? problemResponse(400, "invalid-parameter") : undefined;
  await using kv = await cluster.connect();
  await watchTen(kv);
  assertEquals(calls(cluster).POST, undefined);
});

Deno.test("each watch gets a separate stream behind a load balancer", async () => {
  const cluster = newCluster();
  cluster.fate = ({ method, target }) =>
    method === "POST" && target.startsWith("/watch")
      ? problemResponse(404, "not-found")
      : undefined;
  await using kv = await cluster.connect();
  await watchTen(kv);
});

largeTest("a slow consumer blocks no other watch and misses no event", async () => {
  const cluster = newCluster();
  await using kv = await cluster.connect();
  await using slow = kv.watch({ prefix: "" });
  await using quick = kv.watch({ prefix: "" });
  await Promise.all([slow.ready, quick.ready]);
  const keys = Array.from({ length: 3000 }, (_, i) => `k${i}`);
  const following = keysOf(quick, keys.length);
  for (const key of keys) await cluster.api.put(`/key/${key}`, "x");
  assertEquals(await following, keys);
  assertEquals(await keysOf(slow, keys.length), keys);
  assert(calls(cluster).DELETE > 0, "the slow watch should have left the stream");
});

Deno.test("a rejection of the first watch does not affect the others", async () => {
  const cluster = newCluster();
  await using kv = await cluster.connect();
  const wrong = kv.watch({ prefix: "a" }, { after: "none" });
  await using right = kv.watch({ prefix: "a" });
  await right.ready;
  const code = await wrong.next().then(() => "none", (error) => error.code);
  assertEquals(code, "invalid-cursor");
  await kv.set("a", 1);
  assertEquals(await keysOf(right, 1), ["a"]);
});

Deno.test("a watch joins its stream although the runtime resends the request", async () => {
  const cluster = newCluster();
  const fetch: typeof cluster.fetch = async (input, init) => {
    const isJoin = init?.method === "POST" && String(input).includes("/watch?");
    if (isJoin) await cluster.fetch(input, init);
    return await cluster.fetch(input, init);
  };
  await using kv = await cluster.connect({ fetch });
  await watchTen(kv);
  assertEquals(calls(cluster), { GET: 1, POST: 18 });
});
