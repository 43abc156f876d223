// Tests FLUSHDB and FLUSHALL beside other commands in a transaction.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { REDIS_LISTED_KEYS_MAX } from "../../../../src/base/limits.ts";
import { repeat } from "../../drivers/sdk_cluster.ts";
import { withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

/** Resolves with the reply of EXEC, or with the message of its error. */
async function exec(client, ...lines) {
  for (const line of ["MULTI", ...lines]) await client.call(...line.split(" "));
  return await client.call("EXEC").catch(({ message }) => message);
}

Deno.test("no reader sees the state within a transaction that flushes, and writers go on", () =>
  withRedisCluster({ nodes: 3, partitions: 4, seed: 1 }, async ({ cluster, dial }) => {
    const [loader, reader, writer] = await Promise.all(cluster.nodes.map((node) => dial(node)));
    const keys = range(6).map((i) => `price/${i}`);
    const load = (flush, round) => exec(loader, flush, ...keys.map((key) => `SET ${key} ${round}`));
    await load("FLUSHDB", 0);
    let writtenCount = 0;
    await using _writing = repeat(() => writer.call("SET", `own/${writtenCount++}`, 1));
    await using _reading = repeat(async () => {
      const values = await reader.call("MGET", ...keys);
      assert(values[0] !== null && new Set(values).size === 1, JSON.stringify(values));
    });
    for (let round = 1; round <= 10; round++) {
      const earlier = `own/${Math.max(0, writtenCount - 2)}`;
      const replies = await load(round % 2 ? "FLUSHDB" : "FLUSHALL ASYNC", round);
      assertEquals(replies, range(7).map(() => "OK"));
      if (round > 1) assertEquals(await loader.call("EXISTS", earlier), 0);
    }
  }));

Deno.test("a flush deletes the transaction's earlier writes, within its databases", () =>
  withRedisCluster({ nodes: 1, partitions: 2, seed: 1 }, async ({ cluster, dial }) => {
    const client = await dial(cluster.nodes[0]);
    await client.call("RPUSH", "list", "a");
    const count = ["DBSIZE", "SELECT 0", "DBSIZE"];
    assertEquals(
      await exec(client, "SELECT 1", "SADD s a", "FLUSHDB", "SET b 1", "FLUSHDB NOW", ...count)
        .then((replies) => replies.map((reply) => reply.message ?? reply)),
      ["OK", 1, "OK", "OK", "ERR syntax error", 1, "OK", 1],
    );
    assertEquals(
      await exec(client, "RPUSH list b", "FLUSHALL", "RPUSH list c", "SELECT 1", ...count),
      [2, "OK", 1, "OK", 0, "OK", 1],
    );
    assertEquals(await client.call("LRANGE", "list", 0, -1), ["c"]);
  }));

Deno.test("beyond a transaction's limits, only a flush without other data commands runs", () =>
  withRedisCluster({ nodes: 1, partitions: 4, seed: 1, checksInvariants: false }, async (scene) => {
    const client = await scene.dial(scene.cluster.nodes[0]);
    const fill = async (count) => {
      for (let at = 0; at < count; at += 1000) {
        await client.call("MSET", ...range(1000).flatMap((i) => [at + i, 1]));
      }
    };
    await fill(REDIS_LISTED_KEYS_MAX / 2);
    assertEquals(await exec(client, "FLUSHDB", "SET a 1", "DBSIZE"), ["OK", "OK", 1]);
    await fill(REDIS_LISTED_KEYS_MAX);
    assertMatch(await exec(client, "SET b 1", "FLUSHDB"), /too many keys.*nothing was done/);
    assertEquals(await client.call("DBSIZE"), REDIS_LISTED_KEYS_MAX + 1);
    assertEquals(await exec(client, "PING", "FLUSHDB", "SELECT 0"), ["PONG", "OK", "OK"]);
    assertEquals(await client.call("DBSIZE"), 0);
  }));
