// Checks the requests and results of `kv.atomic()`.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { AtomicOperation } from "../../src/client/atomic.ts";
import { BYTES_TYPE, JSON_TYPE, TEXT_TYPE } from "../../src/client/encoding/value.ts";
import { PontoonError } from "../../src/client/error.ts";
import type { TxnDocument, TxnResult } from "../../src/client/txn.ts";

function atomic(response: TxnResult | Error) {
  const requested: TxnDocument[] = [];
  const operation = new AtomicOperation((document) => {
    requested.push(document);
    return response instanceof Error ? Promise.reject(response) : Promise.resolve(response);
  });
  return { asked: requested, operation };
}

function refused(code: string, operation: number): PontoonError {
  const problem = { code, operation };
  return new PontoonError(code, { code, outcome: "none", retryable: false, status: 409, problem });
}

Deno.test("an atomic increment sends its bounds and returns the new value", async () => {
  const { asked, operation } = atomic({
    succeeded: true,
    revision: 0,
    results: [
      { op: "number", value: "3", revision: 7 },
      { op: "put", created: true, revision: 9 },
      { op: "delete", deleted: true, revision: 7 },
    ],
  });
  const result = await operation.increment("stock", -2, { min: 0 }).set("order", 1).delete("cart")
    .commit();
  assertEquals(JSON.parse(JSON.stringify(asked[0].then))[0], {
    op: "increment",
    key: "stock",
    by: "-2",
    min: "0",
  });
  assertEquals(result, {
    ok: true,
    revision: 0,
    results: [
      { key: "stock", revision: 7, value: 3n },
      { key: "order", revision: 9 },
      { key: "cart", revision: 0 },
    ],
  });
});

Deno.test("an out-of-bounds increment returns the key, and other rejections throw", async () => {
  const order = (error: Error) =>
    atomic(error).operation.set("order", 1).increment("stock", -2, { min: 0 }).commit();
  assertEquals(await order(refused("out-of-range", 1)), {
    ok: false,
    current: [],
    outOfBounds: "stock",
  });
  await assertRejects(() => order(refused("not-a-number", 1)), PontoonError);
  assertThrows(() => atomic(new Error()).operation.increment("a", 0.5), RangeError);
});

Deno.test("atomic() attaches leases, and reports a deleted key as absent", async () => {
  const lease = { id: 4 };
  const results = [{ op: "put", revision: 9 }, { op: "delete", revision: 9 }];
  let sent: TxnDocument = {};
  const atomic = new AtomicOperation((document) => {
    sent = document;
    return Promise.resolve({ succeeded: true, revision: 9, results } as never);
  }, true);
  assertThrows(() => atomic.set("k", 1, { lease, ttlMs: 1 }), TypeError, "both lease and ttlMs");
  assertThrows(() => atomic.increment("k", 1, { lease, ttlMs: 1 }), TypeError, "both lease");
  const result = await atomic.set("a", 1, { lease }).delete("b").increment("c", 1, { lease })
    .commit();
  assertEquals(sent.then!.map((one) => (one as { lease?: number }).lease), [4, undefined, 4]);
  assertEquals(result.ok && result.results, [{ key: "a", revision: 9 }, { key: "b", revision: 0 }]);
});

Deno.test("a commit sends its checks and operations, and reads the checked keys otherwise", async () => {
  const { asked, operation } = atomic({ succeeded: true, results: [] });
  await operation
    .check({ key: "a", revision: 0 }, { key: Uint8Array.of(255), revision: 7 })
    .set("b", "v")
    .set("c", [1], { ttlMs: 1500 })
    .increment("d", 2, { ttlMs: 1000 })
    .delete("e")
    .commit();
  assertEquals(asked, [{
    if: [{ key: "a", revision: 0 }, { key64: "_w", revision: 7 }],
    then: [
      { op: "put", key: "b", value: "v", contentType: TEXT_TYPE },
      { op: "put", key: "c", value: "[1]", contentType: JSON_TYPE, ttl: 1.5 },
      { op: "increment", key: "d", by: "2", beyond: undefined, ttl: 1 },
      { op: "delete", key: "e" },
    ],
    else: [{ op: "get", key: "a" }, { op: "get", key64: "_w" }],
  }]);
});

Deno.test("a failed check returns the current revision of each checked key", async () => {
  const { operation } = atomic({ succeeded: false, results: [{ op: "get", revision: 4 }] });
  const result = await operation.check({ key: "a", revision: 1 }, { key: "b", revision: 1 })
    .commit();
  const current = [{ key: "a", revision: 4 }, { key: "b", revision: 0 }];
  assertEquals(result, { ok: false, current });
});

Deno.test("a result without a revision is reported as absent", async () => {
  const { operation } = atomic({ succeeded: true, revision: 2, results: [{ op: "failed" }] });
  assertEquals((await operation.set("a", 1).commit()).results, [{ key: "a", revision: 0 }]);
});

Deno.test("a blob is read at the commit, and keeps its position and options", async () => {
  const { asked, operation } = atomic({ succeeded: true, results: [] });
  await operation.delete("a").set("b", new Blob(["v"]), { ttlMs: 1000 }).delete("c").commit();
  assertEquals(asked[0].then, [
    { op: "delete", key: "a" },
    { op: "put", key: "b", value: "dg==", encoding: "base64", contentType: BYTES_TYPE, ttl: 1 },
    { op: "delete", key: "c" },
  ]);
});

Deno.test("a foreign error with the code out-of-range is thrown", async () => {
  const error = Object.assign(new RangeError(), { code: "out-of-range" });
  await assertRejects(() => atomic(error).operation.increment("a").commit(), RangeError);
});

Deno.test("a builder rejects a condition that it cannot honor", () => {
  const options = { only: "present" };
  const steps = [
    (builder) => builder.set("k", 1, options),
    (builder) => builder.delete("k", options),
    (builder) => builder.increment("k", 1, options),
  ];
  for (const step of steps) {
    assertThrows(() => step(new AtomicOperation(() => {})), TypeError, '"only"');
  }
});

Deno.test("a builder rejects a foreign option and a negative revision, but not an index", () => {
  const builder = new AtomicOperation(() => {}, true);
  assertThrows(() => builder.set("k", 1, { strict: false, ttl: 1 }), TypeError, "ttlMs");
  assertThrows(() => builder.check({ key: "k", revision: -1 }), RangeError);
  ["a", "b"].forEach(builder.delete, builder);
  builder.delete("c", null);
});
