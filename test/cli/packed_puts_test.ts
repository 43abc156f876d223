// Tests how the bulk tools choose between packed puts and JSON.

import { assertEquals } from "@std/assert";
import { decodePackedPuts } from "../../src/backup/packed_puts.ts";
import { runPackedBatch } from "../../src/cli/transfer/packed_puts.ts";
import { CALL } from "../../src/client/client.ts";
import { PontoonError } from "../../src/client/mod.ts";

const createError = (code, status, outcome = "none", retryable = false) =>
  new PontoonError(code, { code, status, outcome, retryable });

/** Returns a store that rejects the value "bad", and every packed request with `rejection`. */
function createStore(rejection?) {
  const store = { packed: [], json: [], packedRequests: 0, run };
  const bad = createError("invalid-json", 400);
  const kv = {
    partitionOf: () => 1,
    [CALL]({ body }) {
      store.packedRequests++;
      const puts = decodePackedPuts(body);
      if (rejection) throw rejection;
      if (puts.some(({ value }) => new TextDecoder().decode(value) === "bad")) throw bad;
      store.packed.push(...puts.map(({ key }) => key));
    },
    txn({ then }) {
      if (then.some(({ value }) => value === "bad")) throw bad;
      store.json.push(...then.map(({ key }) => key));
      return { succeeded: true, results: then };
    },
    batch: (operations) =>
      operations.map(({ op, key, value }) => {
        if (value === "bad") return { op: "error", error: bad };
        store.json.push(key);
        return { op, result: { ok: true } };
      }),
  };
  /** Returns the keys of the operations that have failed. */
  async function run(...operations) {
    const items = operations.map(({ partition = 1, ...operation }) => ({
      operation,
      key: operation.key,
      partition,
    }));
    const results = await runPackedBatch(kv, items, {});
    return items.filter((item) => results.get(item)?.op === "error").map(({ key }) => key);
  }
  return store;
}

const put = (key, value = "v", rest = {}) => ({ op: "put", key, value, ...rest });

Deno.test("only deletes and long values travel beside the packed puts", async () => {
  const store = createStore();
  const long = put("long", "x".repeat(2 ** 20));
  await store.run(put("a"), { op: "delete", key: "d" }, long, put("b", "v", { ttlMs: 5 }));
  assertEquals([store.packed, store.json], [["a", "b"], ["d", "long"]]);
});

Deno.test("a put that precedes a conditional one keeps its place", async () => {
  const store = createStore();
  await store.run(put("a"), put("a", "v", { ifRevision: 0 }));
  assertEquals([store.packed, store.json], [[], ["a", "a"]]);
});

Deno.test("a few puts in each of many partitions do not queue for connections", async () => {
  const scatter = (value) =>
    Array.from({ length: 64 }, (_, i) => put(`${i}`, value, { partition: i }));
  const [small, large] = [createStore(), createStore()];
  await small.run(...scatter("v"));
  await large.run(...scatter("v".repeat(60_000)));
  assertEquals([small.json.length, small.packedRequests, large.packed.length], [64, 0, 64]);
});

Deno.test("a rejected put fails alone", async () => {
  const store = createStore();
  assertEquals(await store.run(put("a"), put("b", "bad"), put("c")), ["b"]);
  assertEquals(store.json, ["a", "c"]);
});

Deno.test("a cluster without the route is asked only once", async () => {
  // The first attempt of the second request may have reached a newer node.
  for (const outcome of ["none", "unknown"]) {
    const store = createStore(createError("no-such-route", 404, outcome));
    assertEquals([await store.run(put("a")), await store.run(put("b"))], [[], []]);
    assertEquals([store.json, store.packedRequests], [["a", "b"], 1]);
  }
});

Deno.test("puts whose outcome is unknown fail, and are not sent again", async () => {
  const store = createStore(createError("timeout", 504, "unknown", true));
  assertEquals([await store.run(put("a"), put("b")), store.json], [["a", "b"], []]);
});
