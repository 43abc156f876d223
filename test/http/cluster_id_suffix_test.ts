// Tests of the cluster ID suffix: cursors and ETags from another cluster, for other
// representations, and without a suffix.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { stripClusterIdSuffix, suffixForNewCursors } from "../../src/http/cluster_id_suffix.ts";
import { failure } from "../../src/node/api/errors.ts";
import { Api, assertProblem } from "./harness.ts";

const ZSTD = { "accept-encoding": "zstd" };

/** Creates a cluster with the given ID and feature level, and with the keys `a` and `b`. */
async function clusterOf(id: string): Promise<Api> {
  const api = new Api();
  api.node.clusterId = id.repeat(32);
  await api.put("/key/a", "v");
  await api.put("/key/b", "v");
  return api;
}

Deno.test("a cursor is accepted by its own cluster and rejected by another", () => {
  const clusterId = "0123456789abcdef";
  assertEquals(stripClusterIdSuffix("cursor.01234567", { clusterId }), "cursor");
  assertEquals(stripClusterIdSuffix("cursor.76543210", { clusterId }), undefined);
  assertEquals(stripClusterIdSuffix("cursor", { clusterId }), "cursor");
  assertEquals(stripClusterIdSuffix("cursor.01234567", { clusterId: "" }), "cursor");
});

Deno.test("scans and watches reject another cluster's cursors, and accept their own and unsuffixed ones", async () => {
  const [ours, theirs] = [await clusterOf("a"), await clusterOf("b")];
  for (const [api, hasSuffix] of [[ours, true], [theirs, true], [theirs, false]] as const) {
    const page = (await api.get("/keys?limit=1")).json;
    const [cursor, watchCursor] = [page.cursor, page.watchCursor]
      .map((text) => hasSuffix ? text : text.split(".")[0]);
    const isOurs = api === ours || !hasSuffix;
    const next = await ours.get(`/keys?limit=1&cursor=${cursor}`);
    const watch = await ours.app.fetch(
      new Request(`http://127.0.0.1/watch?prefix=&after=${watchCursor}`),
    );
    if (isOurs) {
      assertEquals([next.status, next.json.keys[0].key, watch.status], [200, "b", 200]);
      const reader = watch.body!.getReader();
      assertMatch(new TextDecoder().decode((await reader.read()).value), /id: [\w-]+\.aaaaaaaa\n/);
      await reader.cancel();
      continue;
    }
    assertProblem(next, "invalid-cursor", "another cluster");
    assertEquals([watch.status, (await watch.json()).code], [410, "history-gone"]);
  }
});

Deno.test("each representation has its own ETag, which does not match in another cluster", async () => {
  const [ours, theirs] = [await clusterOf("a"), await clusterOf("b")];
  const etag = (await ours.get("/key/a")).headers.get("etag")!;
  assertEquals(etag, '"1.json.aaaaaaaa"');
  assertEquals((await ours.get("/key/a?raw", ZSTD)).headers.get("etag"), '"1"');
  assertEquals((await ours.call("HEAD", "/key/a")).headers.get("etag"), '"1"');
  for (const tag of [etag, '"1"']) {
    assertEquals((await ours.get("/key/a", { "if-none-match": tag })).status, 304);
  }
  assertEquals((await ours.get("/key/a?raw", { "if-none-match": etag })).status, 200);
  assertEquals((await theirs.get("/key/a", { "if-none-match": etag })).status, 200);
  assertProblem(await theirs.put("/key/a", "w", { "if-match": etag }), "condition-failed");
  assertEquals((await ours.put("/key/a", "w", { "if-match": etag })).status, 200);
  assertEquals((await ours.put("/key/b", "w", { "if-match": '"2"' })).status, 200);
});

Deno.test("responses with keys are not cacheable", async () => {
  const api = await clusterOf("a");
  for (const path of ["/key/a", "/key/a?raw", "/key/none", "/keys"]) {
    assert((await api.get(path)).headers.get("cache-control")?.includes("no-store"), path);
  }
});

Deno.test("a node that has not joined a cluster yet rejects cursors and ETags with a retryable error", async () => {
  const given = await clusterOf("a");
  const { cursor, watchCursor } = (await given.get("/keys?limit=1")).json;
  const etag = (await given.get("/key/a")).headers.get("etag")!;
  const joining = await clusterOf("");
  joining.node.partitions = [];
  const noMap = failure("no-leader", "none", "this node has not received the cluster map yet");
  assertProblem(await joining.get(`/keys?limit=1&cursor=${cursor}`), "no-leader");
  assertProblem(await joining.get(`/watch?prefix=&after=${watchCursor}`), "no-leader");
  joining.node.nextFailure = noMap;
  assertProblem(await joining.put("/key/a", "w", { "if-match": etag }), "no-leader");
});

Deno.test("a node without a cluster adds no suffix, and an empty cursor may have one", () => {
  const service = { clusterId: "0123456789" };
  assertEquals(suffixForNewCursors({ clusterId: "" }), "");
  assertEquals(stripClusterIdSuffix(".01234567", service), "");
});
