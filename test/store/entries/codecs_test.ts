// Tests the codec combinators.

import { assertEquals, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../src/base/codec.ts";
import {
  BOOLEAN,
  constant,
  fields,
  list,
  pick,
  tagged,
  U16,
  U32,
  U8,
} from "../../../src/store/entries/codecs.ts";
import { encoded, readerOf, roundTrip } from "../builders.ts";

Deno.test("pick() rejects the first code beyond its table", () => {
  assertEquals(pick(["a", "b"], 1, "letter"), "b");
  assertThrows(() => pick(["a", "b"], 2, "letter"), CodecError, "letter: unknown code 2");
});

Deno.test("a tagged union is its position followed by its fields in order", () => {
  const codec = tagged({
    a: fields({ kind: constant("a") }),
    b: fields({ kind: constant("b"), on: BOOLEAN, x: U8, y: U16, z: U32 }),
  });
  const value = { kind: "b", z: 4, y: 3, x: 2, on: true };
  assertEquals(encoded((writer) => codec.write(writer, value)), [1, 1, 2, 0, 3, 0, 0, 0, 4]);
  assertEquals(roundTrip(codec.write, codec.read, value), value);
  assertThrows(() => codec.read(readerOf([2])), CodecError);
});

Deno.test("a list holds up to its maximum number of items", () => {
  const codec = list("digits", U8, 2, U8);
  assertEquals(encoded((writer) => codec.write(writer, [5, 6])), [2, 5, 6]);
  assertEquals(codec.read(readerOf([2, 5, 6, 7])), [5, 6]);
  assertThrows(() => codec.write(new BytesWriter(), [5, 6, 7]), CodecError, "digits of length 3");
});
