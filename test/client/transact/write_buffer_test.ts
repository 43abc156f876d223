// Tests the buffered writes of a run and their effect on its reads.

import { assertEquals, assertThrows } from "@std/assert";
import { ABSENT } from "../../../src/client/transact/read_set.ts";
import { applyWrite, WriteBuffer } from "../../../src/client/transact/write_buffer.ts";

const READ = { revision: 3, value: "old", contentType: "text/plain", ttlMs: 9 };
const TEXT = { body: "new", contentType: "text/plain" };

Deno.test("a written value reads back as text only if it is valid JSON or text", () => {
  const rows = [
    ["[1]", "application/json", "[1]"],
    ["\ufeffü", "TEXT/html", "\ufeffü"],
    [Uint8Array.of(97), "text/plain", "a"],
    ["a", "image/png", Uint8Array.of(97)],
    [Uint8Array.of(255), "text/plain", Uint8Array.of(255)],
  ];
  for (const [body, contentType, expected] of rows) {
    assertEquals(applyWrite("k", ABSENT, { value: { body, contentType } }).value, expected);
  }
});

Deno.test("a write changes the value, the TTL or both, and never the revision", () => {
  const changed = { ...READ, value: "new", long: undefined };
  const rows = [
    [READ, undefined, READ],
    [{ ...READ, long: true }, { value: TEXT }, changed],
    [READ, { value: TEXT, ttlMs: 5 }, { ...changed, ttlMs: 5, knowsTtl: true }],
    [READ, { ttlMs: null }, { ...READ, ttlMs: undefined, knowsTtl: true }],
    [READ, { value: "deleted" }, ABSENT],
    [ABSENT, { ttlMs: 5 }, ABSENT],
  ];
  for (const [read, write, expected] of rows) assertEquals(applyWrite("k", read, write), expected);
  assertThrows(
    () => applyWrite("k", READ, { value: "incremented" }),
    TypeError,
    "after incrementing",
  );
});

Deno.test("a later write of a key keeps what it does not change, unless the key is deleted", () => {
  const deleted = { value: "deleted", ttlMs: null };
  const rows = [
    [{ value: TEXT, ttlMs: 5 }, { ttlMs: 7 }, { value: TEXT, ttlMs: 7 }],
    [{ ttlMs: 5 }, { value: TEXT }, { value: TEXT, ttlMs: 5 }],
    [deleted, { ttlMs: 7 }, deleted],
    [deleted, { value: TEXT }, { value: TEXT, ttlMs: null }],
  ];
  for (const [first, second, expected] of rows) {
    const buffer = new WriteBuffer();
    buffer.add("\xff", first, { op: "first" });
    buffer.add("\xff", second, { op: "second" });
    assertEquals([buffer.get("\xff"), buffer.keys], [expected, ["\xff"]]);
    assertEquals(buffer.operations, [{ op: "first", key64: "_w" }, { op: "second", key64: "_w" }]);
  }
});

Deno.test("the writes in a range exclude its end", () => {
  const buffer = new WriteBuffer();
  for (const key of "abcd") buffer.add(key, { value: TEXT }, { op: "put" });
  assertEquals([...buffer.within({ start: "b", end: "d" }).keys()], ["b", "c"]);
});
