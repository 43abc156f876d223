// Tests the conversions between Redis strings and store values.

import { assertEquals } from "@std/assert";
import { BYTES_TYPE, TEXT_TYPE } from "../../src/base/content_type.ts";
import { Level } from "../../src/base/levels.ts";
import { valueTooLong } from "../../src/redis/errors.ts";
import { checkValueSizes, toStoreValue } from "../../src/redis/values.ts";
import { get, put } from "./doubles.ts";

Deno.test("a string is stored as text only if it is valid UTF-8, and may fill the size limit", () => {
  const writer = { context: { service: { levelOf: () => Level.First } } };
  assertEquals(["\xc3\xa9", "\xff"].map((text) => toStoreValue(writer, text).contentType), [
    TEXT_TYPE,
    BYTES_TYPE,
  ]);
  assertEquals([1, 0].map((limit) => checkValueSizes({ operations: [get(), put()] }, limit)), [
    undefined,
    valueTooLong(0),
  ]);
});
