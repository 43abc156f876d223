// Tests the parsing of stream ranges, and the bounds of a delivery.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_DELIVERIES_MAX, TXN_SIZE_BYTES_MAX } from "../../../../src/base/limits.ts";
import {
  countDeliveriesMax,
  entryReply,
  rangeEnd,
  rangeStart,
} from "../../../../src/redis/commands/collections/stream_arguments.ts";
import { Cost } from "../../../../src/redis_data/budget.ts";
import { CommandError } from "../../../../src/redis_data/command_error.ts";
import { measureWork } from "../work.ts";

const MAX = 2n ** 64n - 1n;

Deno.test("a bound without a sequence covers its whole millisecond, and ( excludes it", () => {
  const bounds = ["-", "+", "5", "(5", "(5-1"];
  assertEquals(bounds.map(rangeStart), ["0-0", `${MAX}-${MAX}`, "5-0", "5-1", "5-2"]);
  assertEquals(bounds.map(rangeEnd), ["0-0", `${MAX}-${MAX}`, `5-${MAX}`, `5-${MAX - 1n}`, "5-0"]);
});

Deno.test("an exclusive bound needs an ID that has a neighbour", () => {
  assertThrows(() => rangeStart(`(${MAX}-${MAX}`), CommandError, "invalid start ID");
  assertThrows(() => rangeEnd("(0-0"), CommandError, "invalid end ID");
  for (const text of ["(", "(-", "(+"]) {
    assertThrows(() => rangeStart(text), CommandError, "Invalid stream ID");
    assertThrows(() => rangeEnd(text), CommandError, "Invalid stream ID");
  }
});

Deno.test("an entry's reply interleaves its fields and values, and is charged for each", () => {
  const entry = { id: "1-0", fields: ["a", "b"], values: ["1", "2"] };
  assertEquals(measureWork(() => entryReply(entry)), {
    result: ["1-0", ["a", "1", "b", "2"]],
    units: 6 * Cost.element,
    pauses: 0,
  });
});

Deno.test("long names lower the number of deliveries, but never below one", () => {
  const counts = [1, TXN_SIZE_BYTES_MAX / 16, TXN_SIZE_BYTES_MAX]
    .map((length) => countDeliveriesMax("g", "c".repeat(length)));
  assertEquals(counts, [REDIS_DELIVERIES_MAX, 6, 1]);
});
