// Tests the fetching of a large collection from another node.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { REDIS_FORWARDED_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { fetchItems } from "../../../src/redis/keyspace/large_collection_transfer.ts";
import { failureOf } from "../../http/fake_node.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, editsOfSet, largeRecord, record } from "../doubles.ts";

function createPage(members: string[], next?: unknown, revision = 1) {
  return { ok: true, record: record("k", { value: JSON.stringify(members), revision }), next };
}

async function fetchPages(items, ...pages: unknown[]) {
  const service = { readItems: asyncSpy(...pages) };
  const options = { service, clock: new VirtualClock({ runsDeferred: true }), timeoutMs: 100 };
  const result = await fetchItems(options, largeRecord("k"), items, "s");
  return { result, queries: service.readItems.calls.map(([query]) => query) };
}

Deno.test("the pages of one revision are fetched in turn and joined", async () => {
  const items = new Map();
  const { result, queries } = await fetchPages(items, createPage(["b"], "next"), createPage(["a"]));
  assertEquals([result, items.get("k").revision, items.get("k").lists[0].size], ["fetched", 1, 2]);
  assertEquals(queries.map(({ after, snapshotId }) => [after, snapshotId]), [
    [undefined, "s"],
    ["next", "s"],
  ]);
});

Deno.test("a fetch that fails or meets another revision leaves no items of its key", async () => {
  for (
    const [page, expected] of [
      [createPage(["b"], undefined, 2), "changed"],
      [{ ok: true }, "changed"],
      [failureOf("timeout"), { failure: failureOf("timeout") }],
    ]
  ) {
    const items = new Map([["k", { sizeBytes: 1 }]]);
    assertEquals(
      [(await fetchPages(items, createPage(["a"], "next"), page)).result, items.size],
      [expected, 0],
    );
  }
});

Deno.test("the fetched collections of a request may fill their limit exactly", async () => {
  const roomBytes = REDIS_FORWARDED_SIZE_BYTES_MAX - editsOfSet("a").length;
  const fetchBeside = async (sizeBytes) =>
    (await fetchPages(new Map([["other", { sizeBytes }]]), createPage(["a"]))).result;
  assertEquals(await fetchBeside(roomBytes), "fetched");
  assertStringIncludes((await fetchBeside(roomBytes + 1)).reply.text, "Cannot combine more than");
});
