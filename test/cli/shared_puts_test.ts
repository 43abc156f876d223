// Tests that the puts of a bulk load, which share transactions, behave like separate ones.

import { assertEquals, assertRejects } from "@std/assert";
import { runTimedBatch } from "../../src/cli/transfer/shared_puts.ts";
import { permanentError } from "../../src/client/error.ts";

/** Returns a store of two partitions behind a proxy. It rejects the value "bad". */
function createStore() {
  const values = new Map();
  const store = { values, singleCount: 0, run: (operations) => runTimedBatch(kv, operations, {}) };
  const revisionOf = (key) => values.has(key) ? 7 : 0;
  const error = permanentError("invalid-body", "bad");
  const kv = {
    partitionOf: (key) => Number(key) % 2,
    txn(document) {
      if (JSON.stringify(document).length > 2 ** 20) throw new Error("413 from the proxy");
      if (document.then.some(({ value }) => value === "bad")) throw error;
      if (document.if?.some(({ key, revision }) => revision !== revisionOf(key))) {
        return { succeeded: false, results: [] };
      }
      const results = document.then.map(({ op, key, value, only }) => {
        if (only === "absent" && values.has(key)) return { op: "skipped", revision: 7 };
        values.set(key, value);
        return { op };
      });
      return { succeeded: true, results };
    },
    batch: (operations) =>
      operations.map(({ op, key, value, ifRevision }) => {
        if (value === "bad") return { op: "error", error };
        store.singleCount++;
        const ok = ifRevision === undefined || ifRevision === revisionOf(key);
        if (ok) values.set(key, value);
        return { op, result: { ok } };
      }),
  };
  return store;
}

const createPuts = (values) => values.map((value, i) => ({ op: "put", key: `${i}`, value }));

Deno.test("a rejected put fails alone", async () => {
  const { values, run } = createStore();
  const results = await run(createPuts(["a", "b", "bad", "d", "e"]));
  assertEquals(results.map(({ op }) => op), ["put", "put", "error", "put", "put"]);
  assertEquals([...values.values()].sort(), ["a", "b", "d", "e"]);
});

Deno.test("nothing is written if any put cannot be encoded", async () => {
  for (const value of ["small", "large".repeat(1000)]) {
    const { values, run } = createStore();
    await assertRejects(() =>
      run([...createPuts(["a"]), { op: "put", key: "1", value, ttlMs: NaN }])
    );
    assertEquals(values.size, 0);
  }
});

Deno.test("a conditional put sees an earlier put of its key", async () => {
  const [put] = createPuts(["first"]);
  const results = await createStore().run([put, { ...put, ifRevision: 0 }]);
  assertEquals(results.map(({ result }) => result.ok), [true, false]);
});

Deno.test("puts that require an absent key share transactions, and skip existing keys", async () => {
  const store = createStore();
  store.values.set("2", "old");
  const results = await store.run(
    createPuts([..."abcde"]).map((put) => ({ ...put, ifRevision: 0 })),
  );
  assertEquals(results.map(({ result }) => result.ok), [true, true, false, true, true]);
  assertEquals([results[2].result.revision, store.values.get("2")], [7, "old"]);
  assertEquals([store.values.size, store.singleCount], [5, 0]);
});

Deno.test("a put whose key has another revision fails alone", async () => {
  const { values, run } = createStore();
  await run(createPuts([..."abcd"]));
  const results = await run(
    createPuts([..."ABCD"]).map((put, i) => ({ ...put, ifRevision: i === 2 ? 6 : 7 })),
  );
  assertEquals(results.map(({ result }) => result.ok), [true, true, false, true]);
  assertEquals([...values.values()].sort().join(""), "ABDc");
});

Deno.test("values that JSON escapes pass a proxy with a limit of 1 MiB", async () => {
  const { values, run } = createStore();
  await run(createPuts(Array(600).fill("\0".repeat(1000))));
  assertEquals(values.size, 600);
});
