// Checks that a client observes its own operations in order, in batches and through caches.

import { assert, assertEquals } from "@std/assert";
import { Api } from "../http/harness.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { FakeCluster } from "./fake_cluster.ts";

const STALE = { consistency: "stale" };
const NO_POLLS = { intervalMs: 3_600_000 };

function newCluster() {
  return new FakeCluster(1, new Api(new SeededRandom(1)));
}

async function listKeys(kv, prefix) {
  return (await Array.fromAsync(kv.list({ prefix }, STALE))).map(({ key }) => key);
}

Deno.test("reads of one key in a batch never go back in time", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await using kv = await cluster.connect();
  await writer.set("a", { version: 1 });
  // The first read is delayed until the key has changed, which lets a concurrent read overtake it.
  let reads = 0;
  cluster.fate = async ({ method }) => {
    if (method !== "GET" || reads++ > 0) return;
    await new Promise((resolve) => setTimeout(resolve));
    await writer.set("a", { version: 2 });
  };
  const get = { op: "get", key: "a" };
  const results = await kv.batch([
    get,
    get,
    { op: "put", key: "a", value: { version: 3 } },
    get,
    get,
  ]);
  const values = results.flatMap(({ entry }) => entry?.value ?? []);
  assertEquals(values.map(({ version }) => version), [2, 2, 3, 3]);
  assert(values[0] !== values[1], "each read has its own value");
});

Deno.test("a cache does not serve keys that its client has cleared", async () => {
  const cluster = newCluster();
  await using kv = await cluster.connect();
  for (const key of ["app/session/1", "app/session/2", "app/user"]) await kv.set(key, "x");
  await kv.cache({ prefix: "app/" }, NO_POLLS);
  await kv.clear({ prefix: "app/session/" });
  assertEquals((await kv.get("app/session/1", STALE)).value, null);
  const minApplied = Number(cluster.seen.at(-1).headers.get("pontoon-min-applied"));
  assert(minApplied > 4, `a replica at index ${minApplied} may still have the keys`);
  assertEquals(await listKeys(kv, "app/"), ["app/user"]);
});

Deno.test("a list that a cache cannot serve does not miss own writes at a lagging replica", async () => {
  for (const keep of [undefined, "read"]) {
    const cluster = newCluster();
    await using kv = await cluster.connect();
    await kv.set("app/a", "x");
    await kv.cache({ prefix: "app/" }, { ...NO_POLLS, keep });
    const { text } = await cluster.api.get("/keys?prefix=app%2F");
    cluster.fate = ({ target }) =>
      target.includes("consistency=stale") ? new Response(text) : undefined;
    await kv.set("app/b", "x");
    for (const prefix of ["app/", ""]) assertEquals(await listKeys(kv, prefix), ["app/a", "app/b"]);
  }
});
