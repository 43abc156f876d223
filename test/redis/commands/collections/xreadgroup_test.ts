// Tests which entries XREADGROUP delivers, and the bounds of one reply.

import { assertEquals } from "@std/assert";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../../../src/base/limits.ts";
import { countDeliveriesMax } from "../../../../src/redis/commands/collections/stream_arguments.ts";
import { finish } from "../../../../src/redis_data/steps.ts";
import { defineEdits, FakeCollections } from "./fake_collections.ts";

/** Creates the streams s and t with a group g. Each has `count` entries of the given value. */
function createStreams(count, value = "v") {
  const collections = new FakeCollections(
    [..."st"].map((key) => `XGROUP CREATE ${key} g 0 MKSTREAM`),
  );
  for (const key of "st") {
    const stream = collections.find(key, "stream");
    for (let i = 1; i <= count; i++) stream.add({ id: `${i}-0`, fields: ["f"], values: [value] });
  }
  return collections;
}

/** Returns the number of entries that a read delivers from each stream. */
function countDelivered(collections, consumer, options) {
  const request = ["XREADGROUP", "GROUP", "g", consumer, ...options.split(" ")];
  return finish(collections.start(request)).pairs.map(([, entries]) => entries.length);
}

Deno.test(defineEdits("only a read of new entries omits the streams that have none", [
  ["XGROUP CREATE s g 0 MKSTREAM", "OK", "s"],
  ["XGROUP CREATE t g 0 MKSTREAM", "OK", "t"],
  ["XADD s 1 f v", "1-0", "s"],
  ["XADD s 2 f v", "2-0", "s"],
  [
    "XREADGROUP GROUP g c STREAMS s t > x",
    "error: ERR Invalid stream ID specified as stream command argument",
  ],
  [
    "XREADGROUP GROUP g c STREAMS s $",
    "error: ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
  ],
  ["XREADGROUP GROUP g c COUNT 1 NOACK STREAMS s >", [["s", [["1-0", ["f", "v"]]]]], "s"],
  ["XPENDING s g", [0, null, null, null]],
  ["XREADGROUP GROUP g c STREAMS s t > >", [["s", [["2-0", ["f", "v"]]]]], "s"],
  ["XDEL s 2", 1, "s"],
  ["XREADGROUP GROUP g c STREAMS s t 0 0", [["s", [["2-0", null]]], ["t", []]], "s t"],
  ["XGROUP SETID s g +", "OK", "s"],
  ["XREADGROUP GROUP g c STREAMS s >", null],
]));

Deno.test("a redelivery restarts the idle time, and counts as a delivery", () => {
  const collections = createStreams(3);
  collections.run("XREADGROUP GROUP g c STREAMS s >");
  collections.timeMs = 9;
  collections.check([
    ["XREADGROUP GROUP g c COUNT 1 STREAMS s 1", [["s", [["2-0", ["f", "v"]]]]], "s"],
    ["XPENDING s g - + 9", [["1-0", "c", 9, 1], ["2-0", "c", 0, 2], ["3-0", "c", 9, 1]]],
    ["XINFO CONSUMERS s g", [["name", "c", "pending", 3, "idle", 0]]],
  ]);
});

Deno.test("a read delivers COUNT entries of each stream, in any number of pieces", () => {
  const collections = createStreams(200);
  assertEquals(countDelivered(collections, "c", "COUNT 64 STREAMS s t > >"), [64, 64]);
  assertEquals(countDelivered(collections, "c", "COUNT 65 STREAMS s >"), [65]);
  assertEquals(countDelivered(collections, "c", "STREAMS s t 0 0"), [129, 64]);
});

Deno.test("the streams of a read share one log entry, but each delivers at least one entry", () => {
  const consumer = "c".repeat(2 ** 19);
  const countMax = countDeliveriesMax("g", consumer);
  const collections = createStreams(3 * countMax);
  for (const ids of ["> >", "> >", "0 0"]) {
    assertEquals(countDelivered(collections, consumer, `STREAMS s t ${ids}`), [countMax, 1]);
  }
});

Deno.test("delivery stops with the piece that fills half of the reply limit", () => {
  // With an ID and a field of four bytes, and their framing, eight entries reach the bound exactly.
  const overheadBytes = 3 * 16 + 4;
  const sizeBytes = REDIS_REPLY_SIZE_BYTES_MAX / 2;
  const exact = createStreams(9, "x".repeat(sizeBytes / 8 - overheadBytes));
  assertEquals(countDelivered(exact, "c", "COUNT 8 STREAMS s t > >"), [8, 1]);
  const collections = createStreams(100, "x".repeat(sizeBytes / 64));
  assertEquals(countDelivered(collections, "c", "STREAMS s t > >"), [64, 1]);
});

Deno.test("a delivery of thousands of entries stops once it is too large to forward", () => {
  for (const [valueLength, count] of [[1, 5200], [2048, 5056]]) {
    const collections = createStreams(5200, "x".repeat(valueLength));
    assertEquals(countDelivered(collections, "c", "NOACK STREAMS s >"), [count]);
  }
});
