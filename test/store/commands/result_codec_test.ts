// Tests the stored form of an extended transaction's operation results.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { RESULT } from "../../../src/store/commands/result_codec.ts";
import { f64, PACKED, readerOf, recordOf, roundTrip } from "../builders.ts";

const copied = (result) => roundTrip(RESULT.write, RESULT.read, result);

Deno.test("operation results survive encoding with each state of their previous record", () => {
  const record = recordOf("k", PACKED, 3, { createRevision: 2, expiresAtMs: 50 });
  const states = [{ revision: 0 }, { revision: 3, omitted: true }, { revision: 3, record }];
  const heads = [
    { kind: "put", created: true, revision: 4 },
    { kind: "put", created: false, revision: 4, key: "stamp" },
    { kind: "delete", deleted: true, revision: 4 },
    { kind: "delete", deleted: false, revision: 4 },
    { kind: "skipped", revision: 3 },
  ];
  const results = [
    ...states.map((state) => ({ kind: "get", ...state })),
    ...heads.flatMap((head) => [head, ...states.map((previous) => ({ ...head, previous }))]),
    { kind: "number", value: "-12", revision: 4 },
    { kind: "length", length: 12, revision: 4 },
    { kind: "touch", touched: true, revision: 4 },
    { kind: "failed", error: "key-exists" },
    { kind: "failed", error: "not-a-number" },
    { kind: "failed", error: "not-a-number", isCollection: true },
    { kind: "lease", lease: 4, ttlMs: 9 },
    { kind: "dropped", dropped: true, deletedCount: 2 },
  ];
  assertEquals(results.map(copied), results);
});

Deno.test("a result with flags or an error that its kind lacks is rejected", () => {
  for (const head of [[1, 8], [2, 4], [4, 1]]) {
    assertThrows(() => RESULT.read(readerOf([...head, ...f64(1)])), CodecError, "unknown flags");
  }
  assertThrows(() => RESULT.read(readerOf([8, 9])), CodecError, "error: unknown code 9");
});
