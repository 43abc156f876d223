// Tests that Redis cursors, scripts and redirects work whichever node a connection reaches.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { REDIS_SCRIPTS_MAX } from "../../../../src/base/limits.ts";
import { numbered } from "../../../redis/doubles.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 3, redis: true };
const KEYS = numbered(60);
const MEMBERS = numbered(40, "m".repeat(500));
const COUNT_HITS = "return redis.call('INCR', KEYS[1])";

async function connectToAll(cluster: IdleCluster, port?: number): Promise<RedisUser[]> {
  const users = [];
  for (const node of cluster.nodes) users.push(await RedisUser.connect(cluster, node, port));
  return users;
}

/** Sends each page of a scan to the next user, and returns what the pages list. */
async function scanInTurn(users: RedisUser[], request: (cursor: string) => string[], from = "0") {
  const found = [];
  for (let page = 0, cursor = from; page === 0 || cursor !== "0"; page++) {
    assert(page < 100, "the scan ends");
    const reply = await users[page % users.length].call(...request(cursor), "COUNT", 7);
    assert(Array.isArray(reply), String(reply));
    assert(Number.isSafeInteger(Number(cursor = reply[0])), "a double holds the cursor");
    found.push(...reply[1]);
  }
  return found.sort();
}

async function addReadReplica(cluster: IdleCluster): Promise<void> {
  const edge = cluster.join("e0", "read-replica");
  await cluster.until("e0", 30_000, () => edge.process?.running?.node.api.ready().ready === true);
}

Deno.test("a scan that changes its node with every page lists everything once", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    await addReadReplica(cluster);
    const users = await connectToAll(cluster);
    await users[0].call("MSET", ...KEYS.flatMap((key) => [key, "v"]));
    assertEquals(await scanInTurn(users, (cursor) => ["SCAN", cursor]), KEYS.toSorted());
    await users[0].call("SADD", "set", ...MEMBERS);
    const inScript = "return redis.call('SSCAN', KEYS[1], unpack(ARGV))";
    for (const start of [["SSCAN", "set"], ["EVAL", inScript, "1", "set"]]) {
      assertEquals(await scanInTurn(users, (cursor) => [...start, cursor]), MEMBERS.toSorted());
    }
  });
});

Deno.test("a scan goes on if the node that issued its cursor has died", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [first, ...others] = await connectToAll(cluster);
    await first.call("MSET", ...KEYS.flatMap((key) => [key, "v"]));
    const [cursor, listed] = await first.call("SCAN", 0, "COUNT", 30);
    await cluster.run(20);
    cluster.nodes[0].crash();
    await cluster.run(4000);
    const rest = await scanInTurn(others, (next) => ["SCAN", next], cursor);
    assertEquals([...listed, ...rest].sort(), KEYS.toSorted());
    assertEquals(await others[0].call("SCAN", 2 ** 53 - 1), "error: ERR invalid cursor");
  });
});

Deno.test("a node that has missed a cursor while it was paused goes on with the scan", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [paused, other] = await connectToAll(cluster);
    await other.call("MSET", ...KEYS.flatMap((key) => [key, "v"]));
    const { incarnation } = cluster.nodes[0].process;
    incarnation.pause();
    await cluster.run(5000);
    const [cursor, listed] = await other.call("SCAN", 0, "COUNT", 30);
    cluster.scheduler.schedule(1000, () => incarnation.resume());
    const rest = await scanInTurn([paused], (next) => ["SCAN", next], cursor);
    assertEquals([...listed, ...rest].sort(), KEYS.toSorted());
  });
});

Deno.test("a loaded script outlives its node, restarts and EVAL traffic, but not a flush", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [a, b, c] = await connectToAll(cluster);
    const digest = await a.call("SCRIPT", "LOAD", COUNT_HITS);
    cluster.nodes[0].crash();
    await cluster.run(4000);
    assertEquals(await b.call("EVALSHA", digest, 1, "hits"), 1);
    cluster.nodes[0].start();
    await cluster.settle();
    const restarted = await RedisUser.connect(cluster, cluster.nodes[0]);
    assertEquals(await restarted.transaction([["EVALSHA", digest, 1, "hits"]]), [2]);
    cluster.nodes[1].crash();
    await cluster.run(4000);
    for (const user of [restarted, c]) {
      await user.pipeline(numbered(REDIS_SCRIPTS_MAX + 1, "--").map((text) => ["EVAL", text, 0]));
    }
    assertEquals(await restarted.call("EVALSHA", digest, 1, "hits"), 3);
    await c.call("SCRIPT", "FLUSH");
    for (const user of [restarted, c]) {
      assertMatch(await user.call("EVALSHA", digest, 1, "hits"), /^error: NOSCRIPT/);
    }
  });
});

Deno.test("loaded scripts and cursors that nobody uses survive a rolling restart", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [first] = await connectToAll(cluster);
    await first.call("SADD", "set", ...MEMBERS);
    const [cursor, listed] = await first.call("SSCAN", "set", 0);
    const texts = numbered(40, "return ");
    const digests = await first.pipeline(texts.map((text) => ["SCRIPT", "LOAD", text]));
    for (const node of cluster.nodes) {
      node.crash();
      await cluster.run(2000);
      node.start();
      await cluster.until(
        "readiness",
        20_000,
        () => !!node.process?.running?.node.api.ready().ready,
      );
    }
    for (const user of await connectToAll(cluster)) {
      const replies = await user.pipeline(digests.map((digest) => ["EVALSHA", digest, 0]));
      assertEquals(replies, texts.map((_, i) => i));
      const rest = await scanInTurn([user], (next) => ["SSCAN", "set", next], cursor);
      assertEquals([...listed, ...rest].sort(), MEMBERS.toSorted());
    }
  });
});

Deno.test("SCRIPT KILL at any node ends the oldest long script, and no other", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    await addReadReplica(cluster);
    const [runners, admins] = [await connectToAll(cluster), await connectToAll(cluster)];
    // Each listing takes a round trip, so the script lasts without using much CPU time.
    const endless = "repeat redis.call('KEYS', 'none') until false";
    const ended = [];
    for (const at of [3, 1, 0]) {
      void runners[at].send("EVAL", endless, 0).then(([reply]) => ended.push([at, `${reply}`]));
      await cluster.run(100);
    }
    for (const at of [3, 1, 0]) {
      assertEquals(await admins[0].call("SCRIPT", "KILL"), "OK");
      await cluster.run(100);
      assertEquals(ended.splice(0).map(([at, text]) => [at, /killed/.test(text)]), [[at, true]]);
    }
    assertMatch(await admins[2].call("SCRIPT", "KILL"), /^error: NOTBUSY/);
  });
});

Deno.test("a script that EVAL has brought to one node runs by its digest at the others", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [a, b, c] = await connectToAll(cluster);
    const digest = await a.call("EVAL", "return redis.sha1hex(ARGV[1])", 0, COUNT_HITS);
    assertEquals(await b.call("SCRIPT", "EXISTS", digest), [0]);
    await a.call("EVAL", COUNT_HITS, 1, "hits");
    const pipeline = [["SET", "hits", 5], ["EVALSHA", digest, 1, "hits"], ["GET", "hits"]];
    assertEquals(await b.pipeline(pipeline), ["OK", 6, "6"]);
    assertEquals(await c.call("SCRIPT", "EXISTS", digest, "other"), [1, 0]);
    const reload = [
      ["SCRIPT", "FLUSH"],
      ["SCRIPT", "EXISTS", digest],
      ["EVAL", COUNT_HITS, 1, "n"],
    ];
    assertEquals(await a.pipeline(reload), ["OK", [0], 1]);
    assertEquals(await b.transaction(reload), ["OK", [0], 2]);
    await cluster.run(100);
    assertEquals(await c.call("SCRIPT", "EXISTS", digest), [1]);
  });
});

/** Returns the user of a node that has no replica of `key`, and so forwards its SMEMBERS. */
async function connectFarFrom(cluster: IdleCluster, key: string): Promise<RedisUser> {
  const far = cluster.nodes.find(({ process }) => {
    const { api } = process!.running!.node;
    return api.applied(api.partitionOf(key)) === undefined;
  });
  const user = await RedisUser.connect(cluster, far!);
  // A smaller collection would fit in an excerpt, or be fetched whole.
  assertEquals(await user.call("SADD", key, ...numbered(2500, "m".repeat(120))), 2500);
  return user;
}

Deno.test("SCRIPT FLUSH keeps its place in a pipeline of forwarded scripts", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 5 }, async (cluster) => {
    const user = await connectFarFrom(cluster, "set");
    const digest = await user.call(
      "SCRIPT",
      "LOAD",
      "return #redis.call('SMEMBERS', KEYS[1])",
    );
    const run = ["EVALSHA", digest, 1, "set"];
    const replies = await user.pipeline([run, ["SCRIPT", "FLUSH"], run]);
    assertEquals(replies, [2500, "OK", "error: NOSCRIPT No matching script. Please use EVAL."]);
  });
});

Deno.test("the keys that a forwarded script reads without declaring them are invalidated", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 5 }, async (cluster) => {
    const user = await connectFarFrom(cluster, "set");
    await user.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON"]]);
    const script = "redis.call('SMEMBERS', KEYS[1]); return #redis.call('MGET', unpack(ARGV))";
    for (const [count, invalidated] of [[1, ["{set}0"]], [300, null]]) {
      assertEquals(await user.call("EVAL", script, 1, "set", ...numbered(count, "{set}")), count);
      await user.call("SET", "{set}0", count);
      await cluster.run(1000);
      assertEquals(user.client.pushes.splice(0)[0], ["invalidate", invalidated]);
    }
  });
});

Deno.test("the cluster-mode port redirects a command when it is queued, and EXEC aborts", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const users = await connectToAll(cluster, 91);
    const replies = [];
    for (const user of users) {
      replies.push(await user.pipeline([["MULTI"], ["GET", "k"], ["EXEC"]]));
    }
    const leader = replies.findIndex(([, reply]) => reply === "QUEUED");
    const aborted = "error: EXECABORT Transaction discarded because of previous errors.";
    const redirected = ["OK", `error: MOVED 7629 n${leader}:91`, aborted];
    assertEquals(
      replies,
      users.map((_, i) => i === leader ? ["OK", "QUEUED", [null]] : redirected),
    );
  });
});

Deno.test("an event reaches the cluster-mode port of its leader, and every standalone port", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [masters, standalone] = [[], []];
    for (const [port, seen] of [[91, masters], [90, standalone]]) {
      for (const user of await connectToAll(cluster, port)) {
        await user.call("SUBSCRIBE", "__keyevent@0__:set");
        user.client.onMessage = ([, , key]) => seen.push(key);
      }
    }
    const writer = await RedisUser.connect(cluster, cluster.nodes[0]);
    await writer.call("MSET", ...KEYS.flatMap((key) => [key, "v"]));
    await cluster.run(1000);
    assertEquals([masters.sort(), standalone.length], [KEYS.toSorted(), 3 * KEYS.length]);
  });
});

Deno.test("a node that knows no leader of a slot redirects to a node that does", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 4, partitions: 1 }, async (cluster) => {
    const users = await connectToAll(cluster, 91);
    let at = cluster.nodes.findIndex((node) => cluster.replicaCounts(node)[node.name] === 0);
    // A node that has just started knows no leader, but only for a moment.
    const { api } = cluster.nodes[at];
    const view = api.cluster();
    const routing = view.routing.map((entry) => ({ ...entry, leader: undefined }));
    api.cluster = () => ({ ...view, routing });
    let reply = await users[at].call("SET", "k", "v");
    for (let redirects = 0; reply !== "OK"; redirects++) {
      assert(redirects < 2, reply);
      assertMatch(reply, /^error: MOVED 7629 n\d:91$/);
      at = Number(reply.at(-4));
      reply = await users[at].call("SET", "k", "v");
    }
  });
});
