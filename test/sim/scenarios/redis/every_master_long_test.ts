// Tests the commands that a cluster-aware client sends to every master (invariant: shares-add-up).

import { assertEquals } from "@std/assert";
import { hashSlot, SLOT_COUNT } from "../../../../src/base/slot.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { settle, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const KEYS = range(100).map((i) => `key:${i}`).sort();
const REBALANCE_MS = 20_000;

/** Reads the masters from a node, and returns a function that connects to all of them. */
async function readMasters({ dial }, node) {
  const slots = await (await dial(node)).call("CLUSTER", "SLOTS");
  const ports = new Map(slots.map(([, , [name, port]]) => [name, port]));
  return () => Promise.all([...ports].map(([name, port]) => dial({ name }, port)));
}

async function fill({ cluster, dial }) {
  const client = await dial(cluster.nodes[0]);
  await client.call("MSET", ...KEYS.flatMap((key) => [key, 1]));
  return client;
}

/** Scans the masters one after another. */
async function scanAll(masters, onPage = (_master, _keys) => {}) {
  const found = [];
  for (const master of masters) {
    for (let cursor, keys; cursor !== "0";) {
      [cursor, keys] = await master.call("SCAN", cursor ?? 0);
      found.push(...keys);
      await onPage(master, keys);
    }
  }
  return found.sort();
}

const askAll = (masters, ...words) => Promise.all(masters.map((master) => master.call(...words)));
const sum = (counts) => counts.reduce((total, count) => total + count);

async function checkFlush(context, masters) {
  const plain = await fill(context);
  await askAll(masters, "FLUSHDB");
  assertEquals(await plain.call("DBSIZE"), 0);
}

async function checkWhole(context, masters) {
  const plain = await fill(context);
  assertEquals(sum(await askAll(masters, "DBSIZE")), KEYS.length);
  assertEquals((await askAll(masters, "KEYS", "*")).flat().sort(), KEYS);
  const remove = (master, keys) => Promise.all(keys.map((key) => master.call("GETDEL", key)));
  assertEquals(await scanAll(masters, remove), KEYS);
  assertEquals(await plain.call("DBSIZE"), 0);
  await checkFlush(context, masters);

  const subscribers = await Promise.all(context.cluster.nodes.map((node) => context.dial(node)));
  await askAll(subscribers, "SUBSCRIBE", "news");
  const counts = await askAll(masters, "PUBSUB", "NUMSUB", "news");
  assertEquals(sum(counts.map(([, count]) => count)), subscribers.length);
  assertEquals(await plain.call("PUBSUB", "NUMSUB", "news"), ["news", subscribers.length]);
  await askAll(subscribers, "UNSUBSCRIBE");
}

for (const nodeCount of [3, 5]) {
  Deno.test(`replies add up while three of ${nodeCount} nodes restart in turn`, () =>
    withRedisCluster({ nodes: nodeCount, partitions: 8 }, async (context) => {
      const { nodes } = context.cluster;
      const first = await readMasters(context, nodes[0]);
      await checkWhole(context, await first());
      const partial = [];
      for (const [i, node] of nodes.slice(0, 3).entries()) {
        node.crash();
        await sleep(5000);
        partial.push(await readMasters(context, nodes.at(i - 1)));
        node.start();
        await sleep(REBALANCE_MS);
        for (const connect of [first, ...partial.slice(-2), await readMasters(context, node)]) {
          await checkWhole(context, await connect());
        }
      }
      // Of three nodes, none is in all lists.
      await checkFlush(context, await partial[0]());
    }));
}

Deno.test("a scan of every master returns each key once while leaders move", () =>
  withRedisCluster({ nodes: 3, partitions: 8 }, async (context) => {
    await fill(context);
    const masters = await (await readMasters(context, context.cluster.nodes[0]))();
    const moveLeader = async (_master, [key = KEYS[0]]) => {
      const { leader, followers: [next] } = context.locate(key);
      const [from, to] = [leader, next].map(({ api }) => api);
      await from.transfers.transfer(context.partitionOf(key), to.cluster().nodeId, 1000);
      await sleep(200);
      assertEquals(context.locate(key).leader.name, next.name);
    };
    assertEquals(await scanAll(masters, moveLeader), KEYS);
  }));

Deno.test("a restarted master lists the keys of a hash tag that it leads", () =>
  withRedisCluster({ nodes: 3, partitions: 8, gathersLeaders: false }, async (context) => {
    const [node, other] = context.cluster.nodes;
    const slots = await (await context.dial(other)).call("CLUSTER", "SLOTS");
    await context.restart(node);
    await sleep(REBALANCE_MS);
    const key = `{${context.findKey("tag", (tag) => context.locate(tag).leader === node)}}`;
    const master = await context.dial(node, slots[0][2][1]);
    assertEquals(await master.pipeline([["SET", key, 1], ["KEYS", `${key}*`]]), ["OK", [key]]);
  }));

Deno.test("after a scan, a former master deletes a key, but redirects other commands", () =>
  withRedisCluster({ nodes: 3, partitions: 8 }, async (context) => {
    await fill(context);
    const connect = await readMasters(context, context.cluster.nodes[0]);
    await (await connect())[0].call("SCAN", 0);
    const masters = await connect();
    assertEquals(await askAll(masters, "MGET", KEYS[0]), masters.map(() => ["1"]));
    assertEquals(sum(await askAll(masters, "UNLINK", KEYS[0])), 1);
    const replies = await Promise.all(masters.map((master) => settle(master.call("GET", KEYS[1]))));
    assertEquals(replies.sort(), ["1", "MOVED", "MOVED"]);
  }));

const GATHERED = { nodes: 3, partitions: 8 };

Deno.test("with gathered leaders, every node is a master that serves its slots", () =>
  withRedisCluster(GATHERED, async (context) => {
    const ranges = await (await context.dial({ name: "n0" })).call("CLUSTER", "SLOTS");
    assertEquals(ranges.map(([first]) => first), [0, SLOT_COUNT - 2, SLOT_COUNT - 1]);
    assertEquals(new Set(ranges.map(([, , [name]]) => name)).size, 3);
    assertEquals(sum(ranges.map(([first, last]) => last - first + 1)), SLOT_COUNT);
    for (const [, slot, [name, port]] of ranges) {
      const key = `{${range(200_000).find((i) => hashSlot(String(i)) === slot)}}`;
      const call = async (...words) => (await context.dial({ name }, port)).call(...words);
      const master = await context.dial({ name }, port);
      await master.call("MULTI");
      await master.call("RPUSH", key, "job");
      assertEquals(await master.call("EXEC"), [1]);
      assertEquals(await call("KEYS", `${key}*`), [key]);
      assertEquals(await call("EVAL", "return redis.call('KEYS', KEYS[1])", 1, key), [key]);
      assertEquals(await call("CLUSTER", "COUNTKEYSINSLOT", slot), 1);
      assertEquals(await call("BLPOP", key, 1), [key, "job"]);
    }
    const connect = await readMasters(context, { name: "n1" });
    await checkWhole(context, await connect());
    context.cluster.join("n3");
    await sleep(REBALANCE_MS);
    await checkWhole(context, await connect());
  }));

Deno.test("every slot has a master while the only leading node is being replaced", () =>
  withRedisCluster(GATHERED, async ({ cluster: { nodes }, dial }) => {
    const client = await dial(nodes[1]);
    await client.call("CLUSTER", "SLOTS");
    nodes[0].crash();
    for (let i = 0; i < 200; i++) {
      const ranges = await client.call("CLUSTER", "SLOTS");
      assertEquals(sum(ranges.map(([first, last]) => last - first + 1)), SLOT_COUNT);
      await sleep(5);
    }
  }));
