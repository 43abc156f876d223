// Tests the helpers that read and decode records for collection commands.

import { assertEquals, assertThrows } from "@std/assert";
import {
  decodeRecord,
  readValue,
  sizeBytesIn,
  textIn,
  valueTypeOf,
} from "../../../src/redis/collections/accessor.ts";
import { NO_LOCAL_REPLICA, WRONG_TYPE } from "../../../src/redis/errors.ts";
import { Cost } from "../../../src/redis_data/budget.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { recordWith } from "../commands/calls.ts";
import { compress } from "../commands/compressed.ts";
import { measureWork } from "../commands/work.ts";

const listOf = (value) => recordWith(value, { contentType: CONTENT_TYPES.list });

Deno.test("a record has a type and a size, and a text unless it is a collection", () => {
  const records = [undefined, recordWith("abc", { contentType: "a/b" }), listOf("[]")];
  assertEquals(records.map(valueTypeOf), [undefined, "string", "list"]);
  assertEquals(records.map(textIn), [undefined, "abc", undefined]);
  assertEquals(records.map(sizeBytesIn), [undefined, 1 + 3 + 3, 1 + CONTENT_TYPES.list.length + 2]);
});

Deno.test("a compressed value is charged in full, unless it was the last one read", () => {
  const [a, b] = ["first", "other"].map((word) => compress(word.repeat(100)));
  readValue(b);
  const reads = [a, a, b].map((value) => measureWork(() => readValue(value)));
  assertEquals(reads.map(({ result, units }) => [result.slice(0, 5), units]), [
    ["first", 500 * Cost.scannedByte],
    ["first", Cost.key + a.zstd.length * Cost.copiedByte],
    ["other", 500 * Cost.scannedByte],
  ]);
});

Deno.test("decoding is charged by the document's bytes and members", () => {
  assertEquals(measureWork(() => decodeRecord(listOf('["a","b"]'), "list")), {
    result: ["a", "b"],
    units: 9 * Cost.documentByte + 2 * Cost.element,
    pauses: 0,
  });
});

Deno.test("a record of another type, a large collection and a malformed one are not decoded", () => {
  assertEquals(decodeRecord(undefined, "list"), undefined);
  assertThrows(() => decodeRecord(listOf("[]"), "set"), CommandError, WRONG_TYPE);
  assertThrows(
    () => decodeRecord(listOf(COLLECTION_MARKER), "list"),
    CommandError,
    NO_LOCAL_REPLICA,
  );
  assertThrows(() => decodeRecord(listOf("{}"), "list"), CommandError, "Cannot decode the list");
});
