// Tests the receipt that makes a transaction with an idempotency key run once.

import { assertEquals, assertRejects } from "@std/assert";
import { TRANSACT_OPERATIONS_MAX } from "../../../src/client/limits.ts";
import { readReceipt, writeReceipt } from "../../../src/client/transact/receipt.ts";
import type { Transaction, TransactOptions } from "../../../src/client/transact/types.ts";
import { begin, finding, page, remaining, start } from "./support.ts";

const contentType = "application/vnd.pontoon.receipt+json";

Deno.test("a receipt names the other partitions of its commit, and a replay reads them", async () => {
  const options = { idempotencyKey: "id", idempotencyTtlMs: 2000 };
  const first = start([], (tx) => {
    for (const key of ["near", "far"]) tx.delete(key);
    return 7;
  }, options);
  assertEquals(await first.result, 7);
  const { value, ttl, contentType } = first.sent[1].then![2] as never;
  assertEquals([JSON.parse(value), ttl], [{ result: 7, keys: ["ZmFy"] }, 2]);
  const stored = (value: object, contentType: string) => ({
    results: [{ op: "get", revision: 1, record: { key: "id", revision: 1, value, contentType } }],
  });
  const replay = start([stored(JSON.parse(value), contentType)], () => 8, options);
  assertEquals([await replay.result, replay.sent[1].if?.length], [7, 1]);
  const old = start([stored({ result: 7 }, contentType), page([])], () => 8, options);
  assertEquals([await old.result, String(old.sent[1]).startsWith("GET /keys?")], [7, true]);
  const misuses: [object[], (tx: Transaction) => unknown, TransactOptions, string][] = [
    [[stored({}, "application/json")], () => 8, options, "it holds other data"],
    [[], (tx) => tx.delete("id"), options, "it is the idempotency key"],
    [[], () => new Map(), options, "an instance of Map"],
    [[], () => 8, { idempotencyTtlMs: 0 }, "ttlMs must be"],
    [[], () => 8, { ttlMs: 1 } as never, "Unknown option"],
  ];
  for (const [steps, callback, given, message] of misuses) {
    await assertRejects(() => start(steps, callback, given).result, Error, message);
  }
});

Deno.test("a receipt lasts a day by default, and names no key of its own partition", () => {
  const { caller, tx } = begin();
  tx.delete("near");
  writeReceipt(caller, tx, "id", undefined);
  const put = { op: "put", key: "id", value: '{"keys":[]}', contentType, ttl: 86_400 };
  assertEquals(tx.writes.operations[1], put);
});

Deno.test("a replay reads the written keys in requests that fit a transaction", async () => {
  const max = TRANSACT_OPERATIONS_MAX;
  for (const [count, sizes] of [[0, []], [max, [max]], [max + 1, [max, 1]]]) {
    const value = { result: 7, keys: new Array(count).fill("YQ") };
    const { caller, reader, sent } = begin([finding({ value, contentType })]);
    assertEquals(await readReceipt(caller, reader, "id", remaining), value);
    const compare = { key64: "YQ", op: "<", revision: Number.MAX_SAFE_INTEGER };
    assertEquals(sent.slice(1), sizes.map((size) => ({ if: new Array(size).fill(compare) })));
  }
});
