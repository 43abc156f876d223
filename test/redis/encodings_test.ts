// Tests the emulated encodings of collections and their settings.

import { assertEquals } from "@std/assert";
import { Encodings } from "../../src/redis/encodings.ts";
import { openLargeCollection } from "../../src/redis_data/codec.ts";
import { MeteredEditBuilder } from "../../src/redis_data/large_collections.ts";

Deno.test("a setting takes integers only, under its current or its legacy name", () => {
  const encodings = new Encodings();
  const attempts = [
    ["hash-max-ziplist-value", "3"],
    ["hash-max-listpack-value", "1.5"],
    ["other", "1"],
  ];
  assertEquals(attempts.map(([name, text]) => encodings.set(name, text)), [true, false, false]);
  const settings = encodings.settings();
  assertEquals(
    [settings["hash-max-listpack-value"], settings["hash-max-ziplist-value"], "other" in settings],
    [3, 3, false],
  );
});

Deno.test("a stream without a limit on its nodes is one piece", () => {
  const encodings = new Encodings();
  assertEquals(encodings.streamPieceLength, 100);
  encodings.set("stream-node-max-entries", "0");
  assertEquals(encodings.streamPieceLength, Infinity);
});

Deno.test("a large collection never has a compact encoding", () => {
  const found = ["list", "set", "hash", "zset"].map((kind) =>
    new Encodings().forCollection(kind, openLargeCollection(kind, new MeteredEditBuilder()))
  );
  assertEquals(found, ["quicklist", "hashtable", "hashtable", "skiplist"]);
});
