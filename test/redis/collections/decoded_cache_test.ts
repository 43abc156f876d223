// Tests which reads the cache of decoded collections serves without parsing.

import { assertEquals } from "@std/assert";
import { DecodedCache } from "../../../src/redis/collections/decoded_cache.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { recordWith } from "../commands/calls.ts";

const listAt = (revision, value) =>
  recordWith(value, { revision, contentType: CONTENT_TYPES.list });

Deno.test("reads share a collection until its revision changes or a writer takes it", () => {
  const cache = new DecodedCache();
  const first = cache.read(listAt(1, '["a"]'), "list");
  assertEquals(cache.read(listAt(1, '["a"]'), "list") === first, true);
  const record = listAt(2, '["b"]');
  assertEquals(cache.read(record, "list"), ["b"]);
  cache.take(record, "list").push("uncommitted");
  assertEquals([cache.read(record, "list"), cache.read(undefined, "list")], [["b"], undefined]);
});

Deno.test("a full cache drops what was read least recently, and keeps nothing larger than itself", () => {
  const cache = new DecodedCache(undefined, { sizeBytesMax: 10, memberBytes: 0 });
  const [a, b, c] = ["a", "b", "c"].map((key) => ({ ...listAt(1, `["${key}"]`), key }));
  const large = { ...listAt(1, '["0123456789"]'), key: "large" };
  for (const record of [a, b, a, c, large]) cache.read(record, "list");
  const taken = [a, b, c, large].map((record) => cache.take(record, "list"));
  assertEquals(taken, [["a"], undefined, ["c"], undefined]);
});
