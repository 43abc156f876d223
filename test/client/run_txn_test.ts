// Checks how a transaction is routed, and how its results are decoded.

import { assertEquals, assertRejects } from "@std/assert";
import { base64UrlOfLatin1 } from "../../src/client/encoding/base64.ts";
import { JSON_TYPE } from "../../src/client/encoding/value.ts";
import { runTxn } from "../../src/client/run_txn.ts";
import type { TxnDocument } from "../../src/client/txn.ts";
import { scripted } from "./scripted_executor.ts";
import { callResponse } from "./stubs.ts";

async function run(document, response = {}, options = {}) {
  const { caller, sent } = scripted(callResponse({ results: [], ...response }));
  const result = await runTxn(caller, document, options);
  return { request: sent[0], result };
}

Deno.test("a transaction's request lists its partitions and is deduplicated only if it writes", async () => {
  const get = { op: "get", key: "a" } as const;
  const remove = { op: "delete", key: "bb" } as const;
  const cases: [TxnDocument, unknown[]][] = [
    [{ then: [get] }, ["read", 1, undefined, undefined]],
    [{ then: [remove], else: [get] }, ["session", 2, [2, 1], true]],
    [{ if: [{ key: "a", exists: true }], else: [remove] }, ["session", 1, [1, 2], false]],
    [{ if: [{ start: "bb", end: "c", others: false }] }, ["read", 2, [2, 1, 3], false]],
    [{ if: [{ start: "{t}a", end: "{t}b", others: false }] }, ["read", 4, undefined, undefined]],
    [{ then: [{ ...remove, key: "" }] }, ["keyed", undefined, undefined, undefined]],
  ];
  for (const [document, expected] of cases) {
    const { caller, sent, applied } = scripted(callResponse({ results: [], applied: { 1: 9 } }));
    await runTxn(caller, document);
    const [{ kind, partition, partitions, isSeparate, headers }] = sent;
    assertEquals([kind, partition, partitions, isSeparate], expected);
    assertEquals(["idempotency-key" in headers!, applied], [kind === "keyed", [{ 1: 9 }]]);
  }
});

Deno.test("a comparison or operation is routed by its key, prefix or start, as text or base64", async () => {
  const parts = [
    { key64: "_-8" },
    { prefix: "ab" },
    { prefix64: "_-8" },
    { start: "ab" },
    { start64: "_-8" },
  ];
  for (const part of parts) assertEquals((await run({ if: [part] })).request.partition, 2);
  const range = { start: "{t}", end64: base64UrlOfLatin1("{t}\xff"), others: false };
  assertEquals((await run({ if: [range] })).request.partitions, undefined);
});

Deno.test("a key's state has an entry, null if the key is absent, or none if it was omitted", async () => {
  const record = { key: "a", value: [1], revision: 7, createRevision: 1, contentType: JSON_TYPE };
  const results = [
    { op: "get", revision: 7, record },
    { op: "get", revision: 0, record: null },
    { op: "get", revision: 7 },
    { op: "delete", previous: { revision: 7, record } },
    { op: "delete" },
  ];
  for (const [json, value] of [[undefined, [1]], ["text", "[1]"]]) {
    const entry = { ...record, value };
    assertEquals((await run({}, { results }, { json })).result.results, [
      { op: "get", revision: 7, entry },
      { op: "get", revision: 0, entry: null },
      { op: "get", revision: 7 },
      { op: "delete", previous: { revision: 7, entry } },
      { op: "delete" },
    ]);
  }
});

Deno.test("a JSON value that would be lost is rejected in each part of a transaction", async () => {
  for (const name of ["if", "then", "else"]) {
    await assertRejects(() => run({ [name]: [{ key: "a", json: new Map() }] }), TypeError, "Map");
  }
  const strict = true;
  await assertRejects(
    () => run({ if: [{ key: "a", json: NaN }] }, {}, { strict }),
    TypeError,
    "NaN",
  );
});
