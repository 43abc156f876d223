// Tests XREAD, and the attempts of a blocked XREAD or XREADGROUP.

import { assertEquals } from "@std/assert";
import { resolve } from "../calls.ts";
import { defineEdits, FakeCollections } from "./fake_collections.ts";

Deno.test(defineEdits("XREAD returns only the streams that have entries after their ID", [
  ["XADD a 1 f v", "1-0", "a"],
  ["XADD a 2 f v", "2-0", "a"],
  ["XADD b 1 f v", "1-0", "b"],
  ["XREAD COUNT 1 STREAMS none a b 0 0 1", [["a", [["1-0", ["f", "v"]]]]]],
  ["XREAD STREAMS a none $ $", null],
  ["XREAD STREAMS a 18446744073709551615-18446744073709551615", null],
  [
    "XREAD STREAMS none >",
    "error: ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
  ],
  ["XREAD STREAMS none x", "error: ERR Invalid stream ID specified as stream command argument"],
]));

Deno.test("only a read with BLOCK has a blocking form", () => {
  const blocks = (request) => resolve(request).command.blockingCall !== undefined;
  assertEquals(["XREAD STREAMS a 0", "XREAD BLOCK 1 STREAMS a 0"].map(blocks), [false, true]);
});

Deno.test("$ keeps the meaning that it had in the first attempt on its stream", () => {
  const collections = new FakeCollections(["XADD a 1 f v", "XADD b 7 f v"]);
  const blocked = collections.handle("blockingCall", "XREAD BLOCK 0 STREAMS a b $ $");
  const attempt = (key) => collections.reply(() => blocked.collection([key]).run(collections, 0));
  assertEquals(attempt("a"), null);
  assertEquals(blocked.words().slice(-4), ["a", "b", "1-0", "$"]);
  collections.run("XADD a 2 f v");
  assertEquals([attempt("b"), attempt("a")], [null, [["a", [["2-0", ["f", "v"]]]]]]);
});

Deno.test("a missing group is reported differently once the client has waited for it", () => {
  const collections = new FakeCollections(["XADD a 1 f v"]);
  const blocked = collections.handle(
    "blockingCall",
    "XREADGROUP GROUP g c BLOCK 0 STREAMS a b > >",
  );
  const attempt = (key, i) =>
    collections.reply(() => blocked.collection([key], i % 2 === 1).run(collections, 0));
  assertEquals([..."aabb"].map(attempt), [
    "error: NOGROUP No such key 'a' or consumer group 'g' in XREADGROUP with GROUP option",
    "error: NOGROUP the consumer group this client was blocked on no longer exists",
    "error: NOGROUP No such key 'b' or consumer group 'g' in XREADGROUP with GROUP option",
    "error: UNBLOCKED the stream key no longer exists",
  ]);
});
