// Tests blocking reads of streams that lie in different partitions.

import { assert, assertEquals, assertLess } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const readGroup = (client, keys, blockMs, ...options) =>
  client.call(
    ...["XREADGROUP", "GROUP", "g", "c", ...options, "BLOCK", blockMs, "STREAMS", ...keys],
    ...keys.map(() => ">"),
  );
const listKeys = (reply) => reply?.map(([key]) => key);

async function createStreams(client, keys) {
  for (const key of keys) {
    await client.call("XGROUP", "CREATE", key, "g", 0, "MKSTREAM");
    await client.call("XADD", key, "*", "f", "v");
  }
}

Deno.test("a blocking read returns all streams at every node, or fails as a whole", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async ({ cluster, dial }) => {
    for (const node of cluster.nodes) {
      const client = await dial(node);
      const keys = range(6).map((i) => `${node.name}:${i}`);
      await createStreams(client, keys);
      assertEquals(await settle(readGroup(client, [...keys, "absent"], 100)), "NOGROUP");
      const read = await client.call(
        "XREAD",
        "BLOCK",
        100,
        "STREAMS",
        ...keys,
        ...keys.map(() => 0),
      );
      assertEquals([listKeys(read), listKeys(await readGroup(client, keys, 100))], [keys, keys]);
      assertEquals(await readGroup(client, keys, 100), null);
    }
  }));

Deno.test("the streams of healthy partitions are served while another has no majority", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async ({ cluster, dial, findKey, locate }) => {
    const down = locate("lost").followers;
    const healthy = findKey("s", (key) => {
      const { leader, outsiders } = locate(key);
      return !down.includes(leader) && down.some((node) => outsiders.includes(node));
    });
    const node = cluster.nodes.find((one) => !down.includes(one));
    const [consumer, producer] = [await dial(node), await dial(node)];
    const keys = ["lost", healthy];
    await createStreams(producer, keys);
    for (const one of down) one.crash();
    await sleep(500);
    assertEquals(listKeys(await readGroup(consumer, keys, 1000)), [healthy]);
    await sleep(5000);

    const blocked = readGroup(consumer, keys, 0);
    await sleep(100);
    const startMs = performance.now();
    await producer.call("XADD", healthy, "*", "f", "v");
    assertEquals(listKeys(await blocked), [healthy]);
    assertLess(performance.now() - startMs, 500);
    assertEquals(await settle(readGroup(consumer, keys, 200)), "CLUSTERDOWN");

    const waiting = readGroup(consumer, keys, 0);
    for (const one of down) cluster.scheduler.schedule(2000, () => one.start());
    assertEquals(listKeys(await waiting), ["lost"]);
  }));

Deno.test("consumers of several streams lose no entry when another node crashes", () =>
  withRedisCluster({ nodes: 3, partitions: 8 }, async ({ cluster: { nodes }, dial }) => {
    const keys = ["critical", "default", "low"];
    const consumers = await Promise.all(range(4).map((i) => dial(nodes[1 + i % 2])));
    await createStreams(consumers[0], keys);
    await consumers[0].pipeline(
      keys.flatMap((key) => range(59).map(() => ["XADD", key, "*", "f", "v"])),
    );
    const received = [];
    const loops = consumers.map(async (client) => {
      for (let reply; (reply = await readGroup(client, keys, 6000, "COUNT", 1)) !== null;) {
        received.push(...reply.map(([key, [[id]]]) => key + id));
      }
    });
    await sleep(100);
    assert(received.length < 180, "the crash comes during the load");
    nodes[0].crash();
    await Promise.all(loops);
    assertEquals([received.length, new Set(received).size], [180, 180]);
  }));
