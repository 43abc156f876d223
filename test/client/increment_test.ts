// Checks increments and transaction results: exact 64-bit values, applied once despite lost
// responses.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { PontoonError } from "../../src/client/error.ts";
import { encodeIncrementFields } from "../../src/client/increment.ts";
import { FakeCluster } from "./fake_cluster.ts";

Deno.test("an increment returns the exact sum and is applied once if its response is lost", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  assertEquals(await kv.increment("n"), { ok: true, value: 1n, revision: 1 });
  let lost = 0;
  cluster.fate = () => lost++ === 0 ? "after" : undefined;
  const sum = await kv.increment("n", 2n ** 60n);
  assertEquals([sum.ok && sum.value, lost], [2n ** 60n + 1n, 2]);
  assertEquals((await kv.get("n")).value, String(2n ** 60n + 1n));
});

Deno.test("an increment honors preconditions and bounds, and rejects fractions", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  await kv.increment("n", 1, { ttlMs: 5000 });
  assertEquals(await kv.increment("n", 1, { ifRevision: 9 }), { ok: false, revision: 1 });
  const clamped = await kv.increment("n", 10, { max: 3, beyond: "clamp" });
  assertEquals(clamped.ok && clamped.value, 3n);
  const beyond = await assertRejects(() => kv.increment("n", 1, { max: 3 }), PontoonError);
  assertEquals([beyond.code, beyond.outcome], ["out-of-range", "none"]);
  await assertRejects(() => kv.increment("n", 0.5), RangeError);
});

Deno.test("a transaction returns the results of increment and append", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const { results } = await kv.txn({
    then: [{ op: "increment", key: "n", by: 5 }, { op: "append", key: "log", value: "ab" }],
  });
  assertEquals(results, [
    { op: "number", value: "5", revision: 1 },
    { op: "length", length: 2, revision: 1 },
  ]);
});

Deno.test("a transaction returns a key's previous state on request", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  await kv.set("a", { n: 1 });
  const document = {
    then: [
      { op: "put", key: "a", json: [2], previous: true },
      { op: "delete", key: "a", previous: true },
      { op: "delete", key: "a", previous: true },
    ],
  } as const;
  const { results } = await kv.txn(document);
  const held = results.map((result) =>
    result.op === "put" || result.op === "delete"
      ? [result.previous?.revision, result.previous?.entry?.value]
      : []
  );
  assertEquals(held, [[1, { n: 1 }], [2, [2]], [0, undefined]]);
  await kv.set("b", '{"n": 1}', { contentType: "application/json" });
  const texts = await kv.txn(
    { then: [{ op: "delete", key: "b", previous: true }] },
    { json: "text" },
  );
  const [removed] = texts.results;
  assertEquals(removed.op === "delete" && removed.previous?.entry?.value, '{"n": 1}');
});

Deno.test("an increment sends only the options that are set, with its numbers as strings", () => {
  const cases = [
    [{}, {}],
    [
      { initial: 0, min: -(2n ** 63n), max: 9 },
      { initial: "0", min: "-9223372036854775808", max: "9" },
    ],
    [{ beyond: "wrap", ttlMs: 1500 }, { beyond: "wrap", ttl: 1.5 }],
    [{ ttlMs: null }, { ttl: null }],
  ];
  for (const [options, fields] of cases) {
    assertEquals(encodeIncrementFields(-2, options), { by: "-2", beyond: undefined, ...fields });
  }
});

Deno.test("a number that is not a safe integer is rejected by its name", () => {
  assertThrows(() => encodeIncrementFields(2 ** 53, {}), RangeError, "by must be");
  assertThrows(() => encodeIncrementFields(1, { max: 0.5 }), RangeError, "max must be");
});
