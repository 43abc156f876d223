// Checks that the SDK's standard names and their older aliases send the same requests.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { SeededRandom } from "../sim/world/random.ts";
import { Api } from "../http/harness.ts";
import { FakeCluster } from "./fake_cluster.ts";

const STALE = { consistency: "stale" };

for (const name of ["snapshot", "moment"]) {
  Deno.test(`list() and items() accept ${name} and send the parameter moment`, async () => {
    const cluster = new FakeCluster();
    await using kv = await cluster.connect();
    for (const key of ["a", "b"]) await kv.set(key, "then");
    const list = kv.list({}, { [name]: true, pageSize: 1 });
    let cursor;
    for await ({ cursor } of list.pages()) break;
    assertEquals([typeof list.snapshot, list.snapshot], ["string", list.moment]);
    await kv.set("b", "now");
    const [entry] = await Array.fromAsync(kv.list({}, { [name]: list[name], cursor }));
    const [page] = await Array.fromAsync(kv.items("b", { [name]: list[name] }));
    assertEquals([entry.value, page.value], ["then", "then"]);
    assertEquals(cluster.seen.filter(({ target }) => target.includes("snapshot")), []);
  });
}

Deno.test("passing both snapshot and moment throws", async () => {
  await using kv = await new FakeCluster().connect();
  const both = { snapshot: "x", moment: "x" };
  assertThrows(() => kv.list({}, both), TypeError, "both");
  await assertRejects(() => kv.items("a", both).next(), TypeError, "both");
});

for (const name of ["cache", "copy"]) {
  Deno.test(`${name}() serves stale reads from memory, but not a snapshot list`, async () => {
    const cluster = new FakeCluster(1, new Api(new SeededRandom(1)));
    await using kv = await cluster.connect();
    await kv.set("a", "x");
    await using _cache = await kv[name]("a", { intervalMs: 3_600_000 });
    cluster.seen.length = 0;
    assertEquals([(await kv.get("a", STALE)).value, cluster.seen], ["x", []]);
    await assertRejects(() => Array.fromAsync(kv.list("a", { ...STALE, snapshot: true })));
    assertEquals(cluster.seen.length, 1);
  });
}

for (const name of ["setReplicationFactor", "setCopies"]) {
  Deno.test(`admin.${name}() sends the field copies, which older nodes accept`, async () => {
    const cluster = new FakeCluster();
    let body;
    await using kv = await cluster.connect({
      fetch: (url, init) => cluster.fetch(url, { ...init, body: body = init.body }),
    });
    assertEquals((await kv.admin[name](2, { force: true })).survives, 2);
    assertEquals(JSON.parse(body), { copies: 2, force: true });
  });
}
