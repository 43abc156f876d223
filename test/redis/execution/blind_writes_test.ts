// Tests the fast path for unconditional puts and deletes.

import { assertEquals, assertStrictEquals } from "@std/assert";
import {
  asBlindWrites,
  markAtomic,
  writeChanges,
} from "../../../src/redis/execution/blind_writes.ts";
import type { TxnOperation } from "../../../src/store/types.ts";
import { failureOf } from "../../http/fake_node.ts";
import { asyncSpy, increment, put } from "../doubles.ts";

Deno.test("only unconditional puts and deletes of single commands become blind writes", () => {
  const remove = { kind: "delete", key: "k" } as const;
  const blind = [put({ expiry: { kind: "after", ttlMs: 5 } }), put({ expiry: { kind: "none" } })];
  const { key, value, contentType } = put();
  assertEquals(asBlindWrites([...blind, remove]), [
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
  for (const operation of others) assertEquals(asBlindWrites([remove, operation]), undefined);
});

Deno.test("a conditional put is no blind write, and marking leaves other operations alone", () => {
  assertEquals(asBlindWrites([put({ only: "absent" })]), undefined);
  assertEquals(asBlindWrites([put({ ttlMs: 3 })]), [{ command: put({ ttlMs: 3 }) }]);
  const operation = increment();
  assertStrictEquals(markAtomic(operation), operation);
});

Deno.test("blind writes report their results up to the first failure, and the last index and time", async () => {
  const applied = (appliedIndex, result) => ({
    ok: true,
    applied: { appliedIndex, result },
    timeMs: 10 * appliedIndex,
  });
  const created = { kind: "put", created: true, revision: 1 };
  const responses = [
    applied(1, created),
    applied(2, { kind: "deleted", revision: 2 }),
    applied(3, { kind: "not-found" }),
    failureOf("timeout"),
    applied(5, created),
  ];
  assertEquals(await writeChanges({ writeBatch: asyncSpy(responses) }, [], {}), {
    results: [created, { kind: "delete", deleted: true, revision: 2 }, {
      kind: "delete",
      deleted: false,
      revision: 3,
    }],
    appliedIndex: 3,
    timeMs: 30,
    failure: failureOf("timeout"),
  });
});
