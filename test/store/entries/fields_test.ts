// Tests the stored bytes of keys, conditions and comparisons.

import { assertEquals, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../src/base/codec.ts";
import { CONTENT_TYPE_SIZE_BYTES_MAX, KEY_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import {
  readCompare,
  readCondition,
  readContentType,
  readKey,
  writeCompare,
  writeCondition,
  writeContentType,
  writeKey,
} from "../../../src/store/entries/fields.ts";
import { writeStoredValue } from "../../../src/store/value.ts";
import {
  encoded,
  existsIs,
  f64,
  PACKED,
  rangeIs,
  readerOf,
  revisionIs,
  roundTrip,
  valueIs,
} from "../builders.ts";

const KEY = [0, 1, 107];

Deno.test("each condition has a fixed layout", () => {
  const layouts = [
    [undefined, [0]],
    [{ kind: "revision", revision: 7 }, [1, ...f64(7)]],
    [{ kind: "present" }, [2]],
    [{ kind: "absent" }, [3]],
  ];
  for (const [condition, layout] of layouts) {
    assertEquals(encoded((writer) => writeCondition(writer, condition)), layout);
    assertEquals(readCondition(readerOf(layout)), condition);
  }
  assertThrows(() => readCondition(readerOf([4])), CodecError, "condition kind 4");
});

Deno.test("each comparison has a fixed layout", () => {
  const key = "k";
  const layouts = [
    [revisionIs(key, 7), [0, 0, ...KEY, ...f64(7)]],
    [{ target: "createRevision", key, operator: ">", revision: 7 }, [1, 3, ...KEY, ...f64(7)]],
    [existsIs(key), [2, 1, ...KEY]],
    [valueIs(key, "a", "!="), [3, 1, ...KEY, 0, 0, 0, 0, 1, 97]],
    [{ target: "prefix", key, exists: false }, [4, 0, ...KEY]],
    [{ target: "absentSince", key, revision: 7 }, [5, ...KEY, ...f64(7)]],
    [rangeIs(key, "l"), [6, ...KEY, 0, 1, 108]],
    [{ target: "lease", key, lease: 7 }, [7, ...KEY, ...f64(7)]],
  ];
  for (const [compare, layout] of layouts) {
    assertEquals(encoded((writer) => writeCompare(writer, compare)), layout);
    assertEquals(readCompare(readerOf(layout)), compare);
  }
});

Deno.test("a comparison with an unknown target or operator, or a zstd frame, is rejected", () => {
  const read = (layout) => () => readCompare(readerOf(layout));
  assertThrows(read([10, 0, ...KEY, ...f64(7)]), CodecError, "target 10");
  assertThrows(read([0, 4, ...KEY, ...f64(7)]), CodecError, "unknown operator");
  const frame = encoded((writer) => writeStoredValue(writer, PACKED));
  assertThrows(read([3, 0, ...KEY, ...frame]), CodecError, "compressed");
});

Deno.test("keys and content types are encoded up to their limits", () => {
  const fields = [
    [writeKey, readKey, KEY_SIZE_BYTES_MAX],
    [writeContentType, readContentType, CONTENT_TYPE_SIZE_BYTES_MAX],
  ];
  for (const [write, read, max] of fields) {
    assertEquals(roundTrip(write, read, "x".repeat(max)).length, max);
    const tooLong = () => write(new BytesWriter(), "x".repeat(max + 1));
    assertThrows(tooLong, CodecError, `the maximum is ${max}`);
  }
});
