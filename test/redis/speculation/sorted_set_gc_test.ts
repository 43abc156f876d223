// Tests the incremental removal of a large sorted set's orphaned entries.

import { assert, assertEquals } from "@std/assert";
import { REDIS_ITEMS_CHANGED_MAX } from "../../../src/base/limits.ts";
import { SortedSetGc } from "../../../src/redis/speculation/sorted_set_gc.ts";
import { CONTENT_TYPES, openLargeCollection } from "../../../src/redis_data/codec.ts";
import { MeteredEditBuilder } from "../../../src/redis_data/large_collections.ts";
import { ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { buildLists, editsFromJson } from "../../../src/store/mod.ts";
import { failureOf } from "../../http/fake_node.ts";
import { asyncSpy, spy } from "../doubles.ts";

/** Returns a collector on a set whose members `first` to `last` by rank have been removed. */
function createCollector(first: number, last: number, respond = () => ({ ok: true, reply: null })) {
  const members = Array.from({ length: last }, (_, i) => [`${10_000 + i}`, i]);
  const { edits } = editsFromJson(CONTENT_TYPES.zset, JSON.stringify(members), true);
  const set = openLargeCollection("zset", new MeteredEditBuilder(buildLists(edits)));
  set.deleteRanks(first, last);
  const collections = { find: spy(set), changed: spy() };
  const txn = { slices: { run: (body) => body() }, editInSteps: ({ run }) => run(collections) };
  const execute = asyncSpy((command) => {
    assert(execute.calls.length < 10, "the collection does not end");
    command.execute(txn);
    return respond();
  });
  return { gc: new SortedSetGc(execute, () => true), set, collections, execute };
}

Deno.test("orphans are removed in bounded steps that resume behind the live members, once per key", async () => {
  const { gc, set, collections } = createCollector(
    REDIS_ITEMS_CHANGED_MAX,
    2 * REDIS_ITEMS_CHANGED_MAX + 1,
  );
  await Promise.all([gc.begin("z"), gc.begin("z")]);
  assertEquals(
    [set.hasOrphans, set.size, collections.changed.calls.length],
    [false, REDIS_ITEMS_CHANGED_MAX, 3],
  );
});

Deno.test("a collection stops at a failure, an error or a key without a large set, and can start again", async () => {
  for (const result of [failureOf("timeout"), { ok: true, reply: new ErrorReply("ERR x") }]) {
    const { gc, set, execute } = createCollector(0, REDIS_ITEMS_CHANGED_MAX + 1, () => result);
    await gc.begin("z");
    assertEquals([execute.calls.length, set.hasOrphans], [1, true]);
    await gc.begin("z");
    assertEquals(set.hasOrphans, false);
  }
  const { gc, collections, execute } = createCollector(0, 1);
  collections.find = () => undefined;
  await gc.begin("z");
  assertEquals([execute.calls.length, collections.changed.calls], [1, []]);
});
