// Tests the codecs for the fields that operations share.

import { assertEquals, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../src/base/codec.ts";
import { INT64_MAX, INT64_MIN } from "../../../src/store/commands/numbers.ts";
import {
  readExpiry,
  readInt64,
  writeExpiry,
  writeInt64,
} from "../../../src/store/commands/operation.ts";
import { after, encoded, f64, readerOf, roundTrip, underLease } from "../builders.ts";

Deno.test("each kind of expiry has a fixed layout", () => {
  const layouts = [
    [{ kind: "keep" }, [0]],
    [{ kind: "none" }, [1]],
    [after(7), [2, ...f64(7)]],
    [{ kind: "at", timeMs: 7 }, [3, ...f64(7)]],
    [{ kind: "wall", timeMs: 7 }, [5, ...f64(7)]],
    [underLease(7), [4, ...f64(7)]],
  ];
  for (const [expiry, layout] of layouts) {
    assertEquals(encoded((writer) => writeExpiry(writer, expiry)), layout);
    assertEquals(readExpiry(readerOf(layout)), expiry);
  }
  assertThrows(() => readExpiry(readerOf([6])), CodecError, "unknown kind");
  assertThrows(() => writeExpiry(new BytesWriter(), after(0)), CodecError, "TTL of 0");
});

Deno.test("signed integers are encoded up to exactly the 64-bit bounds", () => {
  for (const number of [INT64_MIN, -1n, INT64_MAX]) {
    assertEquals(roundTrip(writeInt64, readInt64, number), number);
  }
  for (const number of [INT64_MIN - 1n, INT64_MAX + 1n]) {
    assertThrows(() => writeInt64(new BytesWriter(), number), CodecError, "signed 64-bit");
  }
});
