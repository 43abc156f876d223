// Checks that a list with `snapshot: true` releases its snapshot however its loop ends.

import { assertEquals, assertRejects } from "@std/assert";
import { FakeCluster, problemResponse } from "./fake_cluster.ts";

const SNAPSHOT = { snapshot: true, pageSize: 1 };

async function createCluster() {
  const cluster = new FakeCluster();
  for (const key of ["a", "b", "c", "d", "e"]) await cluster.api.put(`/key/${key}`, "then");
  return cluster;
}

const ENDINGS = {
  "is read to its end": (kv) => Array.fromAsync(kv.list({}, SNAPSHOT)),
  "reaches its limit": (kv) => Array.fromAsync(kv.list({}, { ...SNAPSHOT, limit: 2 })),
  "is left by break": async (kv) => {
    for await (const _ of kv.list({}, SNAPSHOT)) break;
  },
  "is aborted": (kv) =>
    assertRejects(async () => {
      const controller = new AbortController();
      for await (const _ of kv.list({}, { ...SNAPSHOT, signal: controller.signal })) {
        controller.abort();
      }
    }),
};

for (const [ending, scan] of Object.entries(ENDINGS)) {
  Deno.test(`a list that ${ending} releases its snapshot`, async () => {
    const cluster = await createCluster();
    const kv = await cluster.connect();
    await scan(kv);
    await kv.close();
    assertEquals(cluster.api.node.pinnedViews.pinned.length, 0);
  });
}

Deno.test("an abandoned list can be resumed from its snapshot", async () => {
  const cluster = await createCluster();
  await using kv = await cluster.connect();
  const list = kv.list({}, SNAPSHOT);
  let cursor;
  for await ({ cursor } of list.pages()) break;
  await kv.set("e", "now");
  const rest = await Array.fromAsync(kv.list({}, { snapshot: list.snapshot, cursor }));
  assertEquals(rest.map(({ value }) => value), ["then", "then", "then", "then"]);
});

Deno.test("leaving a list is not an error at a node that has no release route", async () => {
  const cluster = await createCluster();
  cluster.fate = ({ method }) =>
    method === "DELETE" ? problemResponse(404, "no-such-route") : undefined;
  const kv = await cluster.connect();
  await ENDINGS["is left by break"](kv);
  await kv.close();
  assertEquals(cluster.seen.filter(({ method }) => method === "DELETE").length, 1);
});
