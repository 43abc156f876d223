// Tests the limits of a Redis request's transaction.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import {
  TXN_COMPARES_MAX,
  TXN_ENTRY_COMPARES_MAX,
  TXN_ENTRY_OPERATIONS_MAX,
  TXN_OPERATIONS_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { checkEntryLimits } from "../../../src/redis/keyspace/entry_limits.ts";
import type { TxnOperation } from "../../../src/store/types.ts";
import { hasRevision, put, remove } from "../doubles.ts";

Deno.test("a transaction may fill a log entry exactly, in each of its partitions", () => {
  const check = (writeCount: number, readCount: number, isLarge: boolean, farCount = 0) => {
    const operations = Array<TxnOperation>(writeCount).fill({ kind: "delete", key: "k" })
      .fill({ kind: "delete", key: "far" }, 0, farCount);
    const compare = { target: "revision", key: "k", operator: "=", revision: 0 } as const;
    const keyspace = {
      homeOf: (key: string) => key.length,
      levelOf: () => isLarge ? Level.Reservations : Level.Tiering,
    };
    return checkEntryLimits(operations, Array(readCount).fill(compare), { keyspace, partition: 1 })
      ?.text;
  };
  for (
    const [writesMax, readsMax, isLarge, where] of [
      [TXN_OPERATIONS_MAX, TXN_COMPARES_MAX, false, "feature level"],
      [TXN_ENTRY_OPERATIONS_MAX, TXN_ENTRY_COMPARES_MAX, true, "in each partition"],
    ] as const
  ) {
    assertEquals(check(writesMax, readsMax, isLarge), undefined);
    assertStringIncludes(check(writesMax + 1, 0, isLarge)!, where);
    assertStringIncludes(check(0, readsMax + 1, isLarge)!, where);
  }
  assertEquals(check(TXN_ENTRY_OPERATIONS_MAX + 1, 0, true, 1), undefined);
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
  const keyspace = { homeOf: (key: string) => key, levelOf: () => Level.Reservations };
  const operations = [...Array(TXN_ENTRY_OPERATIONS_MAX).fill(remove()), remove("far")];
  assertEquals(checkEntryLimits(operations, [], { keyspace, partition: 1 }), undefined);
});
