// Tests the fast path for unconditional puts and deletes.

import { assertEquals } from "@std/assert";
import { asBlindWrite } from "../../../src/node/api/blind_writes.ts";
import type { TxnOperation } from "../../../src/store/types.ts";
import { put } from "../../redis/doubles.ts";

Deno.test("only unconditional puts and deletes become blind writes", () => {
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
  ];
  for (const operation of others) assertEquals(asBlindWrite(operation), undefined);
});

Deno.test("a conditional put is no blind write", () => {
  assertEquals(asBlindWrite(put({ only: "absent" })), undefined);
  assertEquals(asBlindWrite(put({ ttlMs: 3 })), { command: put({ ttlMs: 3 }) });
});
