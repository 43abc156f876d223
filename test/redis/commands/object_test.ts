// Tests OBJECT and MEMORY USAGE.

import { assertEquals, assertThrows } from "@std/assert";
import { Encodings } from "../../../src/redis/encodings.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { handle, recordWith, resultsWith } from "./calls.ts";

Deno.test("a large collection has Redis's encoding for large ones, without being read", () => {
  const plan = handle("operations", "OBJECT ENCODING k", {
    context: { encodings: new Encodings(), meterHeadroom() {} },
  });
  const encodings = ["hash", "zset", "list"].map((kind) => {
    const record = recordWith(COLLECTION_MARKER, { contentType: CONTENT_TYPES[kind] });
    return plan.reply([{ kind: "get", record }]);
  });
  assertEquals(encodings, ["hashtable", "skiplist", "quicklist"]);
});

Deno.test("every key has been idle for no time", () => {
  assertEquals(handle("operations", "OBJECT IDLETIME k").reply(resultsWith("v")), 0);
});

Deno.test("MEMORY USAGE returns the stored size, for any valid number of samples", () => {
  const usage = (options) =>
    handle("collection", `MEMORY USAGE k${options}`).run({ sizeBytes: () => 7 });
  assertEquals(["", " samples 5"].map(usage), [7, 7]);
  assertThrows(() => usage(" SAMPLES -1"), CommandError, "ERR");
  assertThrows(() => usage(" SAMPLES 1 1"), CommandError, "ERR syntax error");
});
