// Tests the helpers that turn the results of reads into replies.

import { assertEquals, assertThrows } from "@std/assert";
import { DecodedCache } from "../../../src/redis/collections/decoded_cache.ts";
import { asPlainReads, recordOf } from "../../../src/redis/commands/read_helpers.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { recordWith, resultsWith } from "./calls.ts";

Deno.test("only a read has a record, and a record that was lost is not reported as absent", () => {
  const record = recordWith("v");
  assertEquals([{ kind: "get", record }, { kind: "put", record }].map(recordOf), [
    record,
    undefined,
  ]);
  assertThrows(() => recordOf({ kind: "get", omitted: true }), CommandError, "UNKNOWN");
});

Deno.test("a collection command that runs as plain reads sees their records and time", () => {
  const list = { kind: "get", record: recordWith('["m"]', { contentType: CONTENT_TYPES.list }) };
  const run = (collections, timeMs) => [
    collections.heldBy("l"),
    collections.find("l", "list"),
    collections.text("s"),
    collections.openString("s").length,
    timeMs,
  ];
  const { operations, reply } = asPlainReads({ keys: ["s", "l"], run }, new DecodedCache());
  assertEquals(operations, [{ kind: "get", key: "s" }, { kind: "get", key: "l" }]);
  assertEquals(reply([...resultsWith("abc"), list], 5), ["list", ["m"], "abc", 3, 5]);
});
