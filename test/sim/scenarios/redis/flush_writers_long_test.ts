// Tests that no concurrent command carries old data through a flush or a range deletion.

import { assert, assertEquals } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { fill, settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const FILLER_KEYS = 6000;
const OLD_COUNT = 1_000_000;

const DELETIONS = {
  FLUSHALL: ({ admin }) => admin.call("FLUSHALL"),
  FLUSHDB: ({ admin }) => admin.call("FLUSHDB"),
  "kv.clear": ({ kv }) => kv.clear({ all: true }),
};

/** Each writer has commands that store old data, and commands that it then repeats. */
function listWriters({ findKey, partitionOf }) {
  const elsewhere = (stem, key) => findKey(stem, (one) => partitionOf(one) !== partitionOf(key));
  const back = (
    command,
    a,
    b,
    rest = "",
  ) => [`${command} ${a} ${b}${rest}`, `${command} ${b} ${a}${rest}`];
  const [far, farList, farCopy] = [["a", "z1"], ["b", "z2"], ["c", "z3"]].map((pair) =>
    elsewhere(...pair)
  );
  return [
    ["SET y1 old", ["EXPIRE y1 1000", "PERSIST y1"]],
    ["SET y2 old", ["APPEND y2 x"]],
    [`SET y3 ${OLD_COUNT}`, ["INCR y3"]],
    ["HSET y4 old old", ["HINCRBY y4 count 1"]],
    ["SET y5 old", ["GETEX y5 EX 1000"]],
    ["SET z{t} old", back("RENAME", "z{t}", "a{t}")],
    ["SET z1 old", back("RENAME", "z1", far)],
    ["RPUSH z2 old", back("RPOPLPUSH", "z2", farList)],
    ["SET z3 old", back("COPY", "z3", farCopy, " REPLACE")],
  ];
}

async function listOldKeys(admin) {
  const old = [];
  for (const key of await admin.call("KEYS", "*")) {
    const read = { string: ["GET", key], hash: ["HKEYS", key], list: ["LRANGE", key, 0, -1] };
    const value = await admin.call(...read[await admin.call("TYPE", key)]);
    if (String(value).includes("old") || Number(value) >= OLD_COUNT) old.push(key);
  }
  return old;
}

async function fillDatabase(admin) {
  for (let at = 0; at < FILLER_KEYS; at += 1000) {
    await admin.call("MSET", ...range(1000).flatMap((i) => [`m${at + i}`, "old"]));
  }
}

for (const [name, deleteAll] of Object.entries(DELETIONS)) {
  Deno.test(`no writer carries old data through ${name}`, () =>
    withRedisCluster({ nodes: 3, partitions: 3 }, async (scene) => {
      const { nodes, network } = scene.cluster;
      const [admin, kv] = [await scene.dial(nodes[0]), await scene.connect({}, ["http://n0:80"])];
      const writers = listWriters(scene);
      const clients = await Promise.all(writers.map((_, i) => scene.dial(nodes[1 + i % 2])));
      await fillDatabase(admin);
      // The deletion reaches the partitions at different times.
      network.slow(nodes[0].name, nodes[1].name, 40);
      for (const round of range(4)) {
        for (const [first] of writers) await admin.call(...first.split(" "));
        {
          await using running = new AsyncDisposableStack();
          writers.forEach(([, lines], i) =>
            running.use(repeat(async () => {
              for (const line of lines) await settle(clients[i].call(...line.split(" ")));
            }))
          );
          await sleep(50 + 7 * round);
          await deleteAll({ admin, kv });
        }
        assertEquals(await listOldKeys(admin), [], `round ${round}`);
        await admin.call("FLUSHALL");
      }
    }));
}

Deno.test("garbage collection carries no sorted set through a flush", () =>
  withRedisCluster(
    { nodes: 3, partitions: 1 },
    async ({ dial, locate }) => {
      const client = await dial(locate("scores").leader);
      await fillDatabase(client);
      await fill(client, "ZADD", "scores", 10_000, (i) => [i, `player${i * 7919 % 10_000}`]);
      await client.call("ZREMRANGEBYRANK", "scores", 0, 4999);
      await client.call("FLUSHALL");
      assertEquals(await client.call("DBSIZE"), 0);
    },
  ));

Deno.test("the leaders finish a flush whose node fails after it has started", () =>
  withRedisCluster({ nodes: 3, partitions: 2 }, async ({ cluster, dial }) => {
    const leads = ({ api }) => [1, 2].some((one) => api.leads(one));
    const [own, other] = cluster.nodes.toSorted((a, b) => leads(a) - leads(b));
    const [admin, client] = [await dial(own), await dial(other)];
    await admin.call("MSET", ...range(20).flatMap((i) => [i, "old"]));
    const stores = [1, 2].map((one) => other.process.running.node.hosting.data(one).data.store);
    for (const { name } of cluster.nodes) {
      if (name !== own.name) cluster.network.slow(name, own.name, 100);
    }
    void settle(admin.call("FLUSHALL"));
    while (!stores.every(({ isClearing }) => isClearing)) await sleep(1);
    own.crash();
    await client.call("SET", "later", 1);
    await sleep(1000);
    assert(await client.call("DBSIZE") > 1);
    while (await client.call("DBSIZE") > 1) await sleep(500);
    assertEquals(await client.call("KEYS", "*"), ["later"]);
  }));
