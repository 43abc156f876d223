// Tests `kv.transact` with local reads where replicas lag, keys are locked, collections are large
// and the cluster is old. `test/client/transact/local_reads_test.ts` has the rules of validation.

import { assertEquals, assertRejects } from "@std/assert";
import { TRANSACT_KEYS_MAX } from "../../../../src/client/limits.ts";
import { decodeEnvelope, isBatchedEntry } from "../../../../src/store/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const LOCAL = { reads: "local" };
const FROZEN = { intervalMs: 3_600_000 };
const SMALL = { nodes: 1, partitions: 2 };
const numbered = (count) => Array.from({ length: count }, (_, i) => `k${i}`);

/** Returns one key of each of two partitions. */
const findKeys = (kv) => [1, 2].map((id) => numbered(99).find((key) => kv.partitionOf(key) === id));

Deno.test("a cut-off read replica costs a local transaction one more run", () =>
  withSdkCluster({ nodes: 3, partitions: 2 }, async ({ cluster, connect, fetch }) => {
    const edge = cluster.join("e0", "read-replica");
    while (!edge.process?.running?.node.api.ready().ready) await sleep(100);
    const writer = await connect();
    const [a, b] = findKeys(writer);
    await writer.atomic().set(a, 1).set(b, 1).commit();
    await sleep(500);
    cluster.network.partition(["e0"], ["n0", "n1", "n2"]);
    await writer.atomic().set(a, 2).delete(b).set("k/new", 3).commit();
    const fromEdge = (url, init) =>
      url.includes("//e0") ? fetch(url, init) : sleep(150).then(() => fetch(url, init));
    const reads = [
      [(tx) => tx.get(a), [1, 2]],
      [(tx) => tx.get(b), [1, undefined]],
      [async (tx) => (await tx.list("k/")).length, [0, 1]],
    ];
    for (const [read, expected] of reads) {
      for (const writes of [false, true]) {
        const kv = await connect({ fetch: fromEdge }, ["http://e0:80", "http://n0:80"]);
        const seen = [];
        const result = await kv.transact(async (tx) => {
          seen.push(await read(tx));
          if (writes) tx.increment("commits");
          return seen.at(-1);
        }, LOCAL);
        assertEquals([seen, result], [expected, expected[1]], `${read}`);
      }
    }
    assertEquals((await writer.get("commits")).value, `${reads.length}`);
  }));

Deno.test("a local run does not return the old value of a key that a commit has locked", () =>
  withSdkCluster(SMALL, async ({ cluster, connect }) => {
    const [writer, kv] = [await connect(), await connect()];
    const [a, b] = findKeys(kv);
    await writer.atomic().set(a, 10).set(b, 10).commit();
    const { router } = cluster.nodes[0].api;
    const write = router.write.bind(router);
    router.write = async (partition, envelope, ...rest) => {
      const { kind } = isBatchedEntry(envelope) ? {} : decodeEnvelope(envelope).command;
      if (partition === 2 && kind === "settle") await sleep(300);
      return await write(partition, envelope, ...rest);
    };
    const transfer = writer.atomic().set(a, 5).set(b, 15).commit();
    while ((await kv.get(a)).value !== 5) await sleep(1);
    const seen = [];
    const result = await kv.transact(
      async (tx) => (seen.push(await tx.get(b)), seen.at(-1)),
      LOCAL,
    );
    assertEquals([seen, result], [[10, 15], 15]);
    await transfer;
  }));

Deno.test("local reads of collections have the results and errors of other reads", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const [writer, kv] = [await connect(), await connect()];
    const contentType = "application/x-redis-list+json";
    const append = async (key, items) =>
      writer.addItems(key, items, { contentType, ifRevision: (await writer.get(key)).revision });
    await append("small", ["a"]);
    await kv.cache("small", FROZEN);
    await append("small", ["b"]);
    assertEquals(await kv.transact((tx) => tx.get("small"), LOCAL), ["a", "b"]);

    let revision = 0;
    for (let i = 0; i < 3; i++) {
      const items = Array(4).fill("x".repeat(100_000));
      ({ revision } = await writer.addItems("large", items, { contentType, ifRevision: revision }));
    }
    for (const read of [(tx) => tx.get("large"), (tx) => tx.list("large")]) {
      await assertRejects(() => kv.transact(read, LOCAL), TypeError, "the collection is too large");
    }
    await kv.transact((tx) => tx.delete("large", { ifRevision: revision }), LOCAL);
    assertEquals(await writer.count("large"), 0);
  }));

Deno.test("a list that is too long only in its stale form succeeds", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const [writer, kv] = [await connect(), await connect()];
    await writer.batch(
      numbered(TRANSACT_KEYS_MAX + 1).map((key) => ({ op: "put", key, value: 1 })),
    );
    await kv.cache("k", FROZEN);
    await writer.clear("k");
    assertEquals(await kv.transact((tx) => tx.list("k"), LOCAL), []);
  }));
