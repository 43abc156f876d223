// Tests that the load counters count every client operation once, on the node that executes it.

import { assert, assertEquals } from "@std/assert";
import { sumLoads } from "../../src/base/load_view.ts";
import { preloadInterpreter } from "../../src/redis/lua/scripts.ts";
import { TestClient } from "../redis/client.ts";
import { Incarnation } from "./clock.ts";
import { sleep, withSdkCluster } from "./sdk_cluster.ts";

const OPTIONS = { nodes: 3, partitions: 2, redis: true };

async function dialRedis({ scheduler, network }, node) {
  const user = new Incarnation(scheduler, `user of ${node.name}`);
  return new TestClient(await network.forNode(user).dial(`${node.name}:90`, 1000));
}

function readLoad(nodes) {
  const replicas = nodes.flatMap(({ life }) => life.running.node.api.stats().partitions);
  return sumLoads(replicas.map(({ load }) => load));
}

Deno.test("every operation counts once, whichever node and frontend receives it", async () => {
  await preloadInterpreter();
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

      const redis = await dialRedis(cluster, node);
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
