// Checks the lower bounds that stale reads carry to an edge proxy, and to a node.

import { assertEquals } from "@std/assert";
import { FakeCluster } from "./fake_cluster.ts";

const STALE = { consistency: "stale" };

/** Connects to an address whose map has `site.edge`. */
async function connectTo(site) {
  const cluster = new FakeCluster(1);
  const map = cluster.map();
  cluster.map = () => ({ ...map, edge: site.edge });
  const kv = await cluster.connect();
  const findBound = async (read) => {
    await read;
    return Number(cluster.seen.at(-1).headers.get("pontoon-min-applied")?.split(":").at(-1) ?? 0);
  };
  /** Returns the bounds of a get, a list and a count of the prefix. */
  const listBounds = async (prefix) => [
    await findBound(kv.get(`${prefix}tea`, STALE)),
    await findBound(kv.count(prefix, STALE)),
    await findBound(Array.fromAsync(kv.list(prefix, STALE))),
  ];
  return { cluster, kv, findBound, listBounds, [Symbol.asyncDispose]: () => kv.close() };
}

const EDGE = { prefixes: [{ prefix: "prices/" }, { prefix64: "_w" }, { prefix: "{menu}" }] };

Deno.test("at an edge proxy, only changes in a prefix bound its stale reads", async () => {
  for (const prefix of ["prices/", "{menu}"]) {
    await using site = await connectTo({ edge: EDGE });
    const { revision: price } = await site.kv.set(`${prefix}tea`, 1);
    const { revision: sale } = await site.kv.set("sales/1", 1);
    await site.kv.get(`${prefix}tea`);
    assertEquals(await site.listBounds(prefix), [price, price, price]);
    assertEquals(await site.listBounds("sales/"), [sale, sale, sale]);
    assertEquals(await site.findBound(site.kv.count({ start: prefix }, STALE)), sale);
    assertEquals(await site.findBound(site.kv.get(Uint8Array.of(255, 1), STALE)), 0);
  }
});

Deno.test("at an edge proxy, a client still sees the changes that it has read", async () => {
  await using site = await connectTo({ edge: EDGE });
  await using office = await site.cluster.connect();
  for (const change of [() => office.set("prices/tea", 1), () => office.delete("prices/tea")]) {
    const { revision } = await change();
    await site.kv.get("prices/tea");
    assertEquals(await site.listBounds("prices/"), [revision, revision, revision]);
  }
});

Deno.test("at a node, every call in the partition bounds a stale read", async () => {
  await using site = await connectTo({});
  const { revision } = await site.kv.set("sales/1", 1);
  assertEquals(await site.listBounds("prices/"), [revision, revision, revision]);
});
