// Tests that the load counters count every client operation once, on the node that executes it,
// and that sampling finds the busiest keys.

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { sumLoads } from "../../../../src/base/views/load_view.ts";
import { KeySummary } from "../../../../src/node/report/hot_keys.ts";
import { SeededRandom } from "../../world/random.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const OPTIONS = { nodes: 3, partitions: 2, redis: true };

function readLoad(nodes) {
  const replicas = nodes.flatMap(({ api }) => api.stats().partitions);
  return sumLoads(replicas.map(({ load }) => load));
}

Deno.test("every operation counts once, whichever node and frontend receives it", async () => {
  await withSdkCluster(OPTIONS, async ({ cluster, fetch, connect }) => {
    const kv = await connect();
    const other = ["b", "c", "d", "e"].find((key) => kv.partitionOf(key) !== kv.partitionOf("a"));
    const expectLoad = async (what, reads, writes, action, nodes = cluster.nodes) => {
      const before = readLoad(nodes);
      await action();
      await sleep(100);
      const after = readLoad(nodes);
      assertEquals(
        [after.reads - before.reads, after.writes - before.writes],
        [reads, writes],
        what,
      );
      return [after.readBytes - before.readBytes, after.writtenBytes - before.writtenBytes];
    };
    for (const node of cluster.nodes) {
      const send = async (path, init?) => {
        const response = await fetch(`http://${node.name}:80${path}`, init);
        assert(response.ok, await response.text());
      };
      const headers = { "content-type": "application/json", "idempotency-key": node.name };
      const post = (path, document) =>
        send(path, {
          method: "POST",
          body: JSON.stringify(document),
          headers: { "content-type": "application/json" },
        });
      const put = () => send("/key/a", { method: "PUT", body: "1".repeat(100), headers });
      const [, writtenBytes] = await expectLoad("put", 0, 1, put);
      assert(writtenBytes > 100 && writtenBytes < 200);
      await expectLoad("replayed put", 0, 0, put);
      assertEquals(await expectLoad("get", 1, 0, () => send("/key/a")), [101, 0]);
      await expectLoad("stale get", 1, 0, () => send("/key/a?consistency=stale"), [node]);
      await expectLoad("scan", 2, 0, () => send("/keys"));
      await expectLoad("stale scan", 2, 0, () => send("/keys?consistency=stale"), [node]);
      const puts = ["a", other].map((key) => ({ op: "put", key, value: "v" }));
      const gets = ["a", other].map((key) => ({ op: "get", key }));
      await expectLoad("batch", 2, 2, () => post("/batch", { operations: [...puts, ...gets] }));
      await expectLoad("txn", 1, 1, () => post("/txn", { then: [gets[0], puts[0]] }));
      await expectLoad("two-phase commit", 0, 2, () => post("/txn", { then: puts }));
      await expectLoad("validated read", 2, 0, () => post("/txn", { then: gets }));

      const redis = await cluster.dialRedis(node);
      const repeat = (...words) => () => redis.pipeline(new Array(5).fill(words));
      await expectLoad("SET", 0, 5, repeat("SET", "a", "1"));
      await expectLoad("GET", 5, 0, repeat("GET", "a"));
      await expectLoad("RPUSH", 0, 5, repeat("RPUSH", "list", "1"));
      await expectLoad(
        "script",
        5,
        0,
        repeat("EVAL", "return redis.call('GET', KEYS[1])", "1", "a"),
      );
    }
    const metrics = await (await fetch(`http://${cluster.nodes[0].name}:80/metrics`)).text();
    const series = metrics.matchAll(/^pontoon_partition_requests_total.*kind="read".* (\d+)$/gm);
    assertEquals(
      series.reduce((sum, [, count]) => sum + +count, 0),
      readLoad([cluster.nodes[0]]).reads,
    );
  });
});

Deno.test("hot keys rank a key with 30% of the reads first, over HTTP, the SDK and Redis", async () => {
  await withSdkCluster(OPTIONS, async ({ cluster, fetch, connect }) => {
    const kv = await connect();
    const random = new SeededRandom(1);
    const redis = await Promise.all(cluster.nodes.map((node) => cluster.dialRedis(node)));
    const readers = {
      http: (keys, i) =>
        Promise.all(
          keys.map(async (key) =>
            await (await fetch(`http://${cluster.nodes[i % 3].name}:80/key/${key}`)).text()
          ),
        ),
      sdk: (keys, i) =>
        Promise.all(
          keys.map((key) => kv.get(key, { consistency: i % 2 ? "stale" : "linearizable" })),
        ),
      redis: (keys, i) => redis[i % 3].pipeline(keys.map((key) => ["GET", key])),
    };
    for (const [hot, read] of Object.entries(readers)) {
      const sampling = kv.admin.hotKeys({ durationMs: 2000, limit: 3 });
      await sleep(100);
      for (let i = 0; i < 30; i++) {
        const drawKey = (_, j) => j < 3 ? hot : `k${random.int(100_000)}`;
        await read(Array.from({ length: 10 }, drawKey), i);
      }
      const { keys: [first, second], unknown } = await sampling;
      assertEquals([first.key, first.partition, unknown], [hot, kv.partitionOf(hot), []]);
      assertAlmostEquals(first.readsPerSecond, 45, 1);
      assertAlmostEquals(first.share, 0.3, 0.01);
      assert(second.readsPerSecond < 2);
    }
  });
});

Deno.test("hot keys include every kind of write, and name the members that are missing", async () => {
  await withSdkCluster(OPTIONS, async ({ cluster, connect }) => {
    const kv = await connect();
    const [binary, long] = [Uint8Array.of(255), "x" + "é".repeat(200)];
    const other = ["b", "c", "d", "e"].find((key) => kv.partitionOf(key) !== kv.partitionOf("a"));
    const sampling = kv.admin.hotKeys({ durationMs: 1000 });
    await sleep(100);
    await Promise.all([kv.set(binary, 1), kv.set(long, 1), kv.increment("a")]);
    await kv.txn({ then: ["a", other].map((key) => ({ op: "put", key, value: "v" })) });
    const { keys } = await sampling;
    assertEquals(
      new Set(keys.map((hot) => [hot.key, hot.truncated, Math.round(hot.writesPerSecond)])),
      new Set([
        ["a", undefined, 2],
        [other, undefined, 1],
        [binary, undefined, 1],
        [long.slice(0, 128), true, 1],
      ]),
    );

    const { api } = cluster.nodes[0];
    cluster.nodes[2].crash();
    const responses = await Promise.all(Array.from({ length: 5 }, () => api.findHotKeys(100, 1)));
    assertEquals(responses[0].unknown, [cluster.nodes[2].name]);
    assertEquals(responses.map(({ code }) => code), [...new Array(4), "overloaded"]);
  });
});

Deno.test("a summary of bounded size finds the hot keys among 100,000, also if they start late", () => {
  const random = new SeededRandom(1);
  const summary = new KeySummary();
  for (let i = 0; i < 300_000; i++) {
    const isLate = i >= 200_000 && i % 100 === 99;
    summary.add(i % 10 < 3 ? "hot" : isLate ? "late" : `k${random.int(100_000)}`, isLate);
  }
  const top = summary.listTop();
  assertEquals(top[0], { key: "hot", reads: 90_000, writes: 0 });
  assertEquals([top[1].key, top.length], ["late", 100]);
  assertAlmostEquals(top[1].writes, 1000, 20);
});
