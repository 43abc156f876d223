// Tests the fast path for unconditional puts and deletes.

import { assertEquals, assertStrictEquals } from "@std/assert";
import { asBlindWrite, markAtomic } from "../../../src/node/api/blind_writes.ts";
import type { TxnOperation } from "../../../src/store/types.ts";
import { increment, put } from "../../redis/doubles.ts";

Deno.test("only unconditional puts and deletes of single commands become blind writes", () => {
  const remove = { kind: "delete", key: "k" } as const;
  const blind = [put({ expiry: { kind: "after", ttlMs: 5 } }), put({ expiry: { kind: "none" } })];
  const { key, value, contentType } = put();
  assertEquals([...blind, remove].map(asBlindWrite), [
    { command: { kind: "put", key, value, contentType, ttlMs: 5 } },
    { command: { kind: "put", key, value, contentType, ttlMs: undefined } },
    { command: remove },
  ]);
  const others: TxnOperation[] = [
    put({ previous: true }),
    put({ expiry: { kind: "keep" } }),
    put({ expiry: { kind: "at", timeMs: 5 } }),
    { ...remove, previous: true },
    { kind: "get", key },
    markAtomic(put()),
    markAtomic(remove),
  ];
  for (const operation of others) assertEquals(asBlindWrite(operation), undefined);
});

Deno.test("a conditional put is no blind write, and marking leaves other operations alone", () => {
  assertEquals(asBlindWrite(put({ only: "absent" })), undefined);
  assertEquals(asBlindWrite(put({ ttlMs: 3 })), { command: put({ ttlMs: 3 }) });
  const operation = increment();
  assertStrictEquals(markAtomic(operation), operation);
});
