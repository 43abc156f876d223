// Tests that a client notices neither the other nodes nor their restarts (invariants:
// forwarded-exactly-once, messages-in-commit-order, no-commit-without-a-command).

import { assert, assertEquals } from "@std/assert";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { fill, withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

const ENDINGS = {
  "a power cut": (node) => node.powerCut(true),
  "a crash": (node) => node.crash(),
  "a stop": (node) => new Promise((stopped) => node.stop(stopped)),
};

const NUMBERING = "local n = redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', n) return n";

/** Repeats `step` with each client while the leader of `key` ends, and then restarts that node. */
async function whileLeaderEnds({ locate }, key, end, clients, step) {
  const { leader } = locate(key);
  {
    await using loops = new AsyncDisposableStack();
    for (const client of clients) loops.use(repeat(() => step(client)));
    await sleep(300);
    await end(leader);
    await sleep(200);
  }
  leader.start();
  await sleep(5000);
}

for (const [name, end] of Object.entries(ENDINGS)) {
  Deno.test(`workers get each job once, through ${name} of the list's leader`, () =>
    ignoringProcessExit(() =>
      withRedisCluster({ nodes: 3, partitions: 2 }, async (context) => {
        for (const queue of ["first", "second"]) {
          const { followers } = context.locate(queue);
          const workers = await Promise.all(range(8).map((i) => context.dial(followers[i % 2])));
          await workers[0].call("LPUSH", queue, ...range(600));
          const received = [];
          await whileLeaderEnds(context, queue, end, workers, async (worker) => {
            received.push((await worker.call("BRPOP", queue, 1))[1]);
            await sleep(20 * Math.random());
          });
          const left = await workers[0].call("LRANGE", queue, 0, -1);
          assertEquals([...received, ...left].map(Number).sort((a, b) => a - b), range(600));
        }
      })
    ));

  Deno.test(`a script's messages arrive once and in commit order, through ${name} of the leader`, () =>
    ignoringProcessExit(() =>
      withRedisCluster({ nodes: 3, partitions: 2 }, async (context) => {
        const { followers } = context.locate("count");
        const subscriber = await context.dial(followers[0]);
        await subscriber.call("HELLO", 3);
        subscriber.send("SUBSCRIBE news\r\n");
        await sleep(100);
        const clients = await Promise.all(range(4).map((i) => context.dial(followers[i % 2])));
        const replies = [];
        await whileLeaderEnds(context, "count", end, clients, async (client) => {
          replies.push(await client.call("EVAL", NUMBERING, 1, "count"));
        });
        const expected = range(replies.length).map((i) => i + 1);
        assertEquals(replies.sort((a, b) => a - b), expected);
        const messages = subscriber.pushes.filter(([kind]) => kind === "message");
        assertEquals(messages.map(([, , text]) => Number(text)), expected);
      })
    ));
}

Deno.test("a node without a replica pops from a large set through a failover", () =>
  ignoringProcessExit(() =>
    withRedisCluster({ nodes: 5, partitions: 2 }, async (context) => {
      const { outsiders } = context.locate("due");
      const clients = await Promise.all(outsiders.map((node) => context.dial(node)));
      await fill(clients[0], "ZADD", "due", 3000, (i) => [i, `job:${i}`]);
      const popped = [];
      await whileLeaderEnds(context, "due", ENDINGS["a crash"], clients, async (client) => {
        popped.push(Number((await client.call("ZPOPMIN", "due"))[1]));
      });
      assertEquals(
        popped.sort((a, b) => a - b),
        range(3000 - await clients[0].call("ZCARD", "due")),
      );
    })
  ));

Deno.test("a transaction does not commit without a function that the cluster cannot load", () =>
  withRedisCluster({ nodes: 5, partitions: 8 }, async (context) => {
    const { cluster, dial, findKey, locate } = context;
    const library = "#!lua name=bank\nredis.register_function('debit', " +
      "function(keys) return redis.call('DECRBY', keys[1], 10) end)";
    const hostsOf = (key) => cluster.nodes.filter((one) => !locate(key).outsiders.includes(one));
    await (await dial(cluster.nodes[0])).call("FUNCTION", "LOAD", library);
    let refusedCount = 0;
    // One of the pairs holds the majority of the partition that stores the library.
    for (const victims of range(4).map((i) => cluster.nodes.slice(i, i + 2))) {
      const isHealthy = (key) => !victims.every((one) => hostsOf(key).includes(one));
      const tag = findKey(`${victims[0].name}:`, isHealthy);
      const [from, to] = [`{${tag}}from`, `{${tag}}to`];
      const client = await dial(cluster.nodes.findLast((one) => !victims.includes(one)));
      for (const victim of victims) victim.crash();
      await sleep(4000);
      const transfer = [["MULTI"], ["FCALL", "debit", 1, from], ["INCRBY", to, 10], ["EXEC"]];
      const isRefused = (await client.pipeline(transfer)).at(-1) instanceof Error;
      if (isRefused) refusedCount++;
      for (const victim of victims) victim.start();
      await sleep(4000);
      assertEquals(await client.call("MGET", from, to), isRefused ? [null, null] : ["-10", "10"]);
    }
    assert(refusedCount > 0, "the library was always available");
  }));

Deno.test("scripts that write different keys of one limiter all succeed on slow links", () =>
  withRedisCluster(
    { nodes: 5, partitions: 8 },
    async ({ cluster: { nodes, network }, dial, restart }) => {
      const keys = range(8).map((i) => `limiter:${i}`);
      const script = `for i = 1, 7 do
      redis.call((i + ARGV[1]) % 3 == 0 and 'INCR' or 'GET', KEYS[i])
    end return redis.call('INCR', KEYS[8])`;
      for (const node of nodes) await restart(node, { requestTimeoutMs: 5000 });
      const clients = await Promise.all(range(12).map((i) => dial(nodes[i % 2])));
      for (const from of nodes) for (const to of nodes) network.slow(from.name, to.name, 30);
      const replies = [];
      await Promise.all(clients.map(async (client, i) => {
        for (const n of range(10)) {
          replies.push(await client.call("EVAL", script, 8, ...keys, i + n));
        }
      }));
      assertEquals(replies.sort((a, b) => a - b), range(120).map((i) => i + 1));
    },
  ));
