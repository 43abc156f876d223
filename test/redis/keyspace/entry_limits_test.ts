// Tests the limits of a Redis request's transaction.

import { assertEquals, assertStringIncludes } from "@std/assert";
import {
  TXN_ENTRY_COMPARES_MAX,
  TXN_ENTRY_OPERATIONS_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { checkEntryLimits } from "../../../src/redis/keyspace/entry_limits.ts";
import type { TxnOperation } from "../../../src/store/types.ts";
import { hasRevision, put, remove } from "../doubles.ts";

Deno.test("a transaction may fill a log entry exactly, in each of its partitions", () => {
  const check = (writeCount: number, readCount: number, farCount = 0) => {
    const operations = Array<TxnOperation>(writeCount).fill({ kind: "delete", key: "k" })
      .fill({ kind: "delete", key: "far" }, 0, farCount);
    const compare = { target: "revision", key: "k", operator: "=", revision: 0 } as const;
    const keyspace = { homeOf: (key: string) => key.length };
    return checkEntryLimits(operations, Array(readCount).fill(compare), keyspace)?.text;
  };
  assertEquals(check(TXN_ENTRY_OPERATIONS_MAX, TXN_ENTRY_COMPARES_MAX), undefined);
  assertStringIncludes(check(TXN_ENTRY_OPERATIONS_MAX + 1, 0)!, "in each partition");
  assertStringIncludes(check(0, TXN_ENTRY_COMPARES_MAX + 1)!, "in each partition");
  assertEquals(check(TXN_ENTRY_OPERATIONS_MAX + 1, 0, 1), undefined);
});

Deno.test("keys, values and their overhead may fill the size of a log entry exactly", () => {
  const check = (length: number) =>
    checkEntryLimits(
      [put({ key: "abc", value: { length, plainLength: length } })],
      [hasRevision("de", 0)],
      {},
    );
  const roomBytes = TXN_SIZE_BYTES_MAX - (64 + 3) - (16 + 2);
  assertEquals(check(roomBytes), undefined);
  assertStringIncludes(check(roomBytes + 1).text, "would write too much");
});

Deno.test("one partition may take its full share while another has keys too", () => {
  const keyspace = { homeOf: (key: string) => key };
  const operations = [...Array(TXN_ENTRY_OPERATIONS_MAX).fill(remove()), remove("far")];
  assertEquals(checkEntryLimits(operations, [], keyspace), undefined);
});
