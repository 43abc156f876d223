// Checks client-side caches: which reads they serve, when they fall back to the cluster, and how
// they reload.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Kv, PontoonError } from "../../src/client/mod.ts";
import { Api } from "../http/harness.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { until } from "../../scripts/support/wait.ts";
import { failureOf, PARTITION } from "../http/fake_node.ts";
import { AgeClock } from "../../src/client/cache/cache_state.ts";
import { FakeCluster, problemResponse } from "./fake_cluster.ts";

const STALE = { consistency: "stale" } as const;

function newCluster(): FakeCluster {
  return new FakeCluster(1, new Api(new SeededRandom(1)));
}

/** Returns the number of non-watch requests since the previous call. */
function asked(cluster: FakeCluster): number {
  return cluster.seen.splice(0).filter(({ target }) => !target.startsWith("/watch")).length;
}

async function fill(kv: Kv): Promise<void> {
  for (const name of ["a", "b", "c", "d"]) await kv.set(`config/${name}`, { name });
  await kv.set("config/text", "plain");
  await kv.set("other", 1);
}

Deno.test("the cache serves stale reads under its prefix, and the cluster serves all other reads", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using copy = await kv.cache({ prefix: "config/" }, { intervalMs: 10 });
  assertEquals(copy.size, 5);
  asked(cluster);
  const { value, revision } = await kv.get<{ name: string }>("config/a", STALE);
  assertEquals(value, { name: "a" });
  assert(revision > 0);
  value!.name = "changed by its caller";
  assertEquals((await kv.get("config/a", STALE)).value, { name: "a" });
  assertEquals((await kv.get("config/a", { ...STALE, json: "text" })).value, '{"name":"a"}');
  assertEquals((await kv.get("config/text", STALE)).value, "plain");
  assertEquals(await kv.get("config/none", STALE), {
    key: "config/none",
    value: null,
    revision: 0,
  });
  assertEquals(asked(cluster), 0);
  await kv.get("other", STALE);
  await kv.get("config/a", { ...STALE, maxStalenessMs: 0 });
  await kv.get("config/a");
  assertEquals(asked(cluster), 3);
});

Deno.test("a cache picks up other clients' changes and always reflects its own client's writes", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using _copy = await kv.cache({ prefix: "config/" }, { intervalMs: 10 });
  await kv.set("config/a", "mine");
  assertEquals((await kv.get("config/a", STALE)).value, "mine");
  await writer.set("config/b", "theirs");
  await writer.delete("config/c");
  await until("the cache has both changes", 10_000, async () => {
    const [b, c] = [await kv.get("config/b", STALE), await kv.get("config/c", STALE)];
    return b.value === "theirs" && c.revision === 0 && asked(cluster) === 0;
  });
  assertEquals((await kv.get("config/a", STALE)).value, "mine");
  assertEquals(asked(cluster), 0);
});

Deno.test("a cache serves lists and resumes them from a cursor", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using _copy = await kv.cache({ prefix: "config/" });
  asked(cluster);
  const keysOf = async (options: object, selector = {}) => {
    const keys: unknown[] = [];
    let cursor: string | null = null;
    for await (
      const page of kv.list({ prefix: "config/", ...selector }, { ...STALE, ...options }).pages()
    ) {
      keys.push(...page.entries.map(({ key }) => String(key).slice(7)));
      cursor = page.cursor;
    }
    return [keys.join(" "), cursor] as const;
  };
  assertEquals((await keysOf({}))[0], "a b c d text");
  assertEquals((await keysOf({}, { start: "config/b", end: "config/d" }))[0], "b c");
  for (
    const [reverse, first, second] of [[false, "a b", "c d"], [true, "text d", "c b"]] as const
  ) {
    const [keys, cursor] = await keysOf({ limit: 2, reverse });
    assertEquals(keys, first);
    assertEquals((await keysOf({ limit: 2, reverse, cursor: cursor! }))[0], second);
  }
  assertEquals(asked(cluster), 0);
  // After the cache is closed, the same cursor resumes the list at the cluster.
  const [, cursor] = await keysOf({ limit: 2 });
  await _copy.close();
  assertEquals((await keysOf({ cursor: cursor! }))[0], "c d text");
  assertEquals(asked(cluster) > 0, true);
});

Deno.test("a cache reloads after history-gone, and closes when it exceeds maxBytes", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using copy = await kv.cache({ prefix: "config/" }, { intervalMs: 10, maxBytes: 10_000 });
  let rejected = 0;
  cluster.fate = ({ target }) =>
    target.startsWith("/watch") && rejected++ === 0
      ? problemResponse(410, "history-gone")
      : undefined;
  await writer.set("config/a", "after the gap");
  await until(
    "the cache reloads",
    10_000,
    async () => (await kv.get("config/a", STALE)).value !== null && rejected > 1,
  );
  assertEquals((await kv.get("config/a", STALE)).value, "after the gap");
  await writer.set("config/large", "x".repeat(20_000));
  await until("the cache closes", 10_000, () => copy.error !== undefined);
  assertEquals(copy.error!.code, "copy-too-large");
  asked(cluster);
  assertEquals((await kv.get("config/a", STALE)).value, "after the gap");
  assertEquals(asked(cluster), 1);
  const error = await assertRejects(
    () => kv.cache({ prefix: "" }, { maxBytes: 10_000 }),
    PontoonError,
  );
  assertEquals(error.code, "copy-too-large");
});

Deno.test("a read-through cache fetches each key once until the key changes", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using copy = await kv.cache({ prefix: "config/" }, { intervalMs: 10, keep: "read" });
  assertEquals(copy.size, 0);
  asked(cluster);
  for (let i = 0; i < 5; i++) assertEquals((await kv.get("config/a", STALE)).value, { name: "a" });
  assertEquals(asked(cluster), 1);
  await writer.set("config/a", "new");
  await until(
    "the old value is gone",
    10_000,
    async () => (await kv.get("config/a", STALE)).value === "new",
  );
  assertEquals(copy.size, 1);
});

Deno.test("a cache serves no lists while it lacks a leaderless partition", async () => {
  const cluster = newCluster();
  const { map } = cluster;
  cluster.map = () => {
    const whole = map.call(cluster);
    const [one] = whole.routing;
    return { ...whole, routing: [one, { ...one, partition: PARTITION + 1, slots: [] }] };
  };
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  const { node } = cluster.api;
  cluster.fate = ({ target }) => {
    if (target.startsWith("/watch")) node.nextFailure = failureOf("no-leader");
    return undefined;
  };
  await using _copy = await kv.cache({ prefix: "config/" });
  asked(cluster);
  assertEquals(
    await Array.fromAsync(kv.list({ prefix: "config/" }, STALE)).then((all) => all.length),
    5,
  );
  assertEquals(asked(cluster), 1);
});

Deno.test("the old contents serve reads while a cache reloads", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using _copy = await kv.cache({ prefix: "config/" }, { intervalMs: 10 });
  const scanning = Promise.withResolvers<void>();
  const released = Promise.withResolvers<undefined>();
  cluster.fate = ({ target }) => {
    if (target.startsWith("/watch")) return problemResponse(410, "history-gone");
    scanning.resolve();
    return released.promise;
  };
  await scanning.promise;
  cluster.fate = () => undefined;
  asked(cluster);
  assertEquals((await kv.get("config/text", STALE)).value, "plain");
  assertEquals(asked(cluster), 0);
  released.resolve(undefined);
});

Deno.test("a cache's age and its TTLs count from the start of the request", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await writer.set("config/short", "lived", { ttlMs: 100 });
  await using kv = await cluster.connect();
  cluster.fate = async ({ target }) => {
    if (target.startsWith("/watch")) await new Promise((resolve) => setTimeout(resolve, 150));
    return undefined;
  };
  await using copy = await kv.cache({ prefix: "config/" }, { intervalMs: 60_000 });
  // A timer may fire slightly early.
  assert(copy.ageMs >= 140, `${copy.ageMs}`);
  asked(cluster);
  await kv.get("config/short", STALE);
  assertEquals(asked(cluster), 1);
});

Deno.test("a read is not cached if a poll delivered a newer change in the meantime", async () => {
  const cluster = newCluster();
  await using writer = await cluster.connect();
  await fill(writer);
  await using kv = await cluster.connect();
  await using _copy = await kv.cache({ prefix: "config/" }, { intervalMs: 10, keep: "read" });
  let polls = 0;
  let isFirst = true;
  cluster.fate = async ({ target, method }) => {
    if (target.startsWith("/watch")) polls++;
    if (method !== "GET" || !/^\/key[/?]/.test(target) || !isFirst) return undefined;
    isFirst = false;
    const { text, headers } = await cluster.api.get(target);
    await writer.set("config/text", "new");
    const before = polls;
    await until("a poll delivers the change", 10_000, () => polls > before + 1);
    return new Response(text, { headers });
  };
  assertEquals((await kv.get("config/text", STALE)).value, "plain");
  assertEquals((await kv.get("config/text", STALE)).value, "new");
});

Deno.test("age is measured by the clock that advanced more", () => {
  let [monotonicMs, wallMs] = [1000, 5000];
  const ages = new AgeClock(() => monotonicMs, () => wallMs);
  const moment = ages.now();
  wallMs += 3_600_000; // system suspend
  assertEquals(ages.since(moment), 3_600_000);
  monotonicMs += 7_200_000;
  wallMs -= 86_400_000; // the wall clock is set back
  assertEquals(ages.since(moment), 7_200_000);
});
