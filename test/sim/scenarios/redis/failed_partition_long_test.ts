// Tests what a partition without a majority does to other partitions and to pipelines.

import { assertEquals, assertLess, assertNotEquals } from "@std/assert";
import { encodeRequest } from "../../../redis/client.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const FAULTS = {
  crashed: (_, node) => node.crash(),
  silent: ({ network, nodes }, { name }) =>
    network.partition([name], nodes.map((node) => node.name).filter((other) => other !== name)),
};

for (const [state, fail] of Object.entries(FAULTS)) {
  Deno.test(`a commit locks no healthy key while a participant's followers are ${state}`, () =>
    withRedisCluster({ nodes: 6, partitions: 8 }, async (scene) => {
      const { cluster, dial, findKey, locate } = scene;
      const down = locate("lost").followers;
      const tag = findKey("t", (key) => {
        const { leader, followers } = locate(key);
        return !down.includes(leader) && followers.filter((one) => down.includes(one)).length <= 1;
      });
      const node = locate(tag).leader;
      const keys = range(3).map((i) => `{${tag}}${i}`);
      const [deleter, setter, reader] = await Promise.all(keys.map(() => dial(node)));
      const kv = await scene.connect({}, [`http://${node.name}:80`]);
      for (const one of down) fail(cluster, one);
      await sleep(450);
      const [deleted, set, committed] = await Promise.all([
        settle(deleter.call("DEL", keys[0], "lost")),
        setter.pipeline([["MULTI"], ["SET", keys[1], 1], ["SET", "lost", 1], ["EXEC"]]),
        kv.atomic().set(keys[2], 1).set("lost", 1).commit().catch(({ outcome }) => outcome),
      ]);
      assertEquals([deleted, set.at(-1).message.split(" ")[0]], ["CLUSTERDOWN", "CLUSTERDOWN"]);
      assertEquals(committed, "none");
      for (const key of keys) assertEquals(await settle(reader.call("SET", key, 2)), "OK");
    }));
}

const PUSH = "return redis.call('RPUSH', 'log', 'third')";
const SUCCESSORS = {
  "a later segment": () => [["RPUSH", "log", "third"]],
  "a blocking command": () => [["BLMOVE", "{log}spare", "log", "LEFT", "RIGHT", 1]],
  "a long transaction": () => [["MULTI"], ...range(3000).map(() => ["RPUSH", "log", "third"]), [
    "EXEC",
  ]],
  "a script's undeclared key": (
    other,
  ) => [["EVAL", `redis.call('GET', KEYS[1]) ${PUSH}`, 1, other]],
  "a flush": () => [["FLUSHALL"]],
};

Deno.test("no successor of a failed command takes effect, however its bytes arrive", () =>
  withRedisCluster({ nodes: 3, partitions: 2 }, async ({ dial, findKey, locate, partitionOf }) => {
    const node = locate("log").followers[0];
    const { api } = node;
    const client = await dial(node);
    const other = findKey("k", (key) => partitionOf(key) !== partitionOf("log"));
    await client.pipeline([["RPUSH", "log", "first"], ["RPUSH", "{log}spare", "third"]]);
    for (const [name, toRequests] of Object.entries(SUCCESSORS)) {
      // The failure takes long or no time, and the successor's last bytes may arrive after it.
      for (const [failsAfterMs, restAfterMs] of [[1000, 0], [0, 0], [100, 1000]]) {
        const { write } = api;
        api.write = async () => {
          api.write = write;
          await sleep(failsAfterMs);
          return { ok: false, code: "no-leader", outcome: "none", detail: "no leader" };
        };
        const failed = settle(client.call("RPUSH", "log", "second"));
        await sleep(10);
        const requests = toRequests(other);
        const text = requests.map(encodeRequest).join("");
        client.send(text.slice(0, -3));
        await sleep(restAfterMs);
        client.send(text.slice(-3));
        const replies = await Promise.all(requests.map(() => settle(client.reply())));
        const row = `${name}, ${failsAfterMs}, ${restAfterMs}`;
        assertEquals([await failed, replies.at(-1)], ["CLUSTERDOWN", "CLUSTERDOWN"], row);
        assertEquals(await client.call("LRANGE", "log", 0, -1), ["first"], row);
      }
    }
  }));

Deno.test("a connection that is never quiet recovers from a failure", () =>
  withRedisCluster({ nodes: 3, partitions: 1 }, async ({ dial, locate }) => {
    const node = locate("log").followers[0];
    const { api } = node;
    const client = await dial(node);
    const { write } = api;
    api.write = () => {
      api.write = write;
      return Promise.resolve({ ok: false, code: "overloaded", outcome: "none", detail: "busy" });
    };
    const pending = [];
    for (const i of range(500)) {
      pending.push(settle(client.call("RPUSH", "log", i)));
      await sleep(2);
    }
    const replies = await Promise.all(pending);
    assertEquals(replies.slice(0, 20), range(20).map(() => "TRYAGAIN"));
    assertNotEquals(replies.at(-1), "TRYAGAIN");
  }));

Deno.test("callers that share a connection are each rejected once for one failure", () =>
  withRedisCluster({ nodes: 3, partitions: 1 }, async ({ dial, locate }) => {
    const node = locate("log").followers[0];
    const { api } = node;
    const client = await dial(node);
    const { write } = api;
    api.write = () => {
      api.write = write;
      return Promise.resolve({ ok: false, code: "overloaded", outcome: "none", detail: "busy" });
    };
    const rejections = await Promise.all(
      range(4).map(async (caller) => {
        await sleep(3 * caller);
        let count = 0;
        while (await settle(client.call("RPUSH", "log", caller)) === "TRYAGAIN") count++;
        return count;
      }),
    );
    assertEquals(rejections, [1, 1, 1, 1]);
  }));

Deno.test("a redirect is faster than a write", () =>
  withRedisCluster({ nodes: 3, partitions: 1 }, async ({ dial, locate }) => {
    const { leader, followers: [follower] } = locate("log");
    const measureFastestMs = async (node, expected) => {
      const client = await dial(node, 91);
      let fastestMs = Infinity;
      for (const i of range(50)) {
        const startMs = performance.now();
        assertEquals(await settle(client.call("SET", "log", i)), expected);
        fastestMs = Math.min(fastestMs, performance.now() - startMs);
      }
      return fastestMs;
    };
    assertLess(await measureFastestMs(follower, "MOVED"), await measureFastestMs(leader, "OK"));
  }));
