// Tests the cross-partition transactions that the SDK sends in batches of calls.

import { assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const SHAPE = { nodes: 1, partitions: 4 };
const KEYS = ["a", "b", "c", "d"];
const INCREMENTS = KEYS.map((key) => ({ op: "increment", key }));
const isTransaction = (url, init) => `${url} ${init.body}`.includes("/txn");

Deno.test("batched cross-partition transactions whose response is lost apply once", () =>
  withSdkCluster(SHAPE, async ({ connect, fetch }) => {
    const paths = [];
    const kv = await connect({
      async fetch(url, init) {
        const response = await fetch(url, init);
        if (!isTransaction(url, init) || paths.push(new URL(url).pathname) > 1) return response;
        await response.text();
        throw new TypeError("connection reset");
      },
    });
    const results = await Promise.all([1, 2, 3].map(() => kv.txn({ then: INCREMENTS })));
    assertEquals(results.map(({ succeeded }) => succeeded), [true, true, true]);
    assertEquals(new Set(paths), new Set(["/calls"]));
    for (const key of KEYS) assertEquals((await kv.get(key)).value, "3");
  }));

Deno.test("a cross-partition transaction that returns values gets its own request", () =>
  withSdkCluster(SHAPE, async ({ connect, fetch }) => {
    const paths = [];
    const kv = await connect({
      fetch(url, init) {
        if (isTransaction(url, init)) paths.push(new URL(url).pathname);
        return fetch(url, init);
      },
    });
    await kv.txn({ then: [...INCREMENTS, { op: "get", key: "a" }] });
    await kv.txn({ then: KEYS.map((key) => ({ op: "delete", key, previous: true })) });
    assertEquals(paths, ["/txn", "/txn"]);
  }));

Deno.test("a put does not share its batch with a slow cross-partition transaction", () =>
  withSdkCluster(SHAPE, async ({ connect, fetch }) => {
    const kv = await connect({
      async fetch(url, init) {
        if (isTransaction(url, init)) await sleep(500);
        return fetch(url, init);
      },
    });
    const finished = [];
    await Promise.all([
      kv.txn({ then: INCREMENTS }).then(() => finished.push("transaction")),
      kv.set("other", "1").then(() => finished.push("put")),
      sleep(400).then(() => finished.push("400 ms")),
    ]);
    assertEquals(finished, ["put", "400 ms", "transaction"]);
  }));
