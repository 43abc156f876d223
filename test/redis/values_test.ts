// Tests the conversions between Redis strings and store values.

import { assertEquals } from "@std/assert";
import { REDIS_BYTES_TYPE, REDIS_TEXT_TYPE } from "../../src/base/content_type.ts";
import { valueTooLong } from "../../src/redis/errors.ts";
import { checkValueSizes, toStoreValue } from "../../src/redis/values.ts";
import { get, put } from "./doubles.ts";

Deno.test("a string is stored as text only if it is valid UTF-8, and may fill the size limit", () => {
  assertEquals(["\xc3\xa9", "\xff"].map((text) => toStoreValue(text).contentType), [
    REDIS_TEXT_TYPE,
    REDIS_BYTES_TYPE,
  ]);
  assertEquals([1, 0].map((limit) => checkValueSizes({ operations: [get(), put()] }, limit)), [
    undefined,
    valueTooLong(0),
  ]);
});
