// Tests which consumers go on while a disk is low.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { withIdleCluster } from "../../idle_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { findKey } from "../cluster/machines.ts";

const random = new SeededRandom(1);
const createList = (length, create) => Array.from({ length }, (_, i) => create(i));
const createText = (length) => Uint8Array.from({ length }, () => random.int(256)).toBase64();
/** A job whose escapes make it far larger in an inline collection. */
const JOB = JSON.stringify(createList(2500, () => ""));
const RESULT = createText(10 * KiB);
const FULL = /disk is almost full/;

/** Fills queues under the tag `a`, and returns a check of their consumers. */
async function prepareConsumers(user, a, b) {
  const run = async (...commands) =>
    (await user.pipeline([["MULTI"], ...commands, ["EXEC"]])).at(-1);
  const admit = async (...commands) => {
    const reply = await run(...commands);
    assert(Array.isArray(reply), `${commands[0].slice(0, 3)}: ${reply}`);
  };
  const ids = createList(300, (i) => `${i + 1}-0`);
  await admit(
    ["RPUSH", `${a}wait`, ...createList(60, () => JOB)],
    ["RPUSH", `${b}backlog`, ...createList(60, () => JOB)],
    ["RPUSH", `${a}ids`, ...ids],
    ["ZADD", `${a}delayed`, ...ids.flatMap((id) => [1, id.padEnd(100)])],
    ["SET", `${a}job`, "small"],
    ["SET", `${a}text`, RESULT],
    ["SET", `${a}lock`, "mine", "EX", 900],
    ...ids.map((id) => ["XADD", `${a}events`, id, "the number of the job", 1]),
    ["XGROUP", "CREATE", `${a}events`, "workers", 0],
  );
  return async () => {
    const pop = ["LPOP", `${a}ids`];
    for (const tag of [a, b]) {
      for (const target of ["active", "active", "active", "backlog"]) {
        assertEquals(await user.call("LMOVE", `${a}wait`, tag + target, "LEFT", "RIGHT"), JOB);
      }
      await admit(["LPOP", `${a}wait`], ["ZADD", `${tag}reserved`, 1, JOB]);
      await admit(["LTRIM", `${a}wait`, 15, -1], [
        "RPUSH",
        `${tag}batch`,
        ...createList(15, () => JOB),
      ]);
      await admit(["RPOPLPUSH", `${tag}active`, `${tag}active`]);
      await admit(pop, ["HSET", `${tag}failed`, "stack", createText(2 * KiB)]);
      for (
        const store of [
          ["SET", `${tag}out`, RESULT],
          ["HSET", `${tag}out`, "result", RESULT],
          ["RPUSH", `${tag}out`, RESULT, RESULT],
          ["RPUSH", `${tag}backlog`, ...RESULT.match(/.{50}/g)],
          ["XADD", `${tag}out`, "*", "result", RESULT],
          ["COPY", `${a}delayed`, `${tag}out`],
        ]
      ) {
        for (const finish of [pop, ["DEL", `${a}job`]]) {
          assertMatch(String(await run(finish, store)), FULL);
        }
      }
    }
    for (const key of ["text", "delayed"]) {
      await admit(["RENAME", a + key, `${a}moved`]);
      await admit(["RENAME", `${a}moved`, b + key]);
    }
    await admit(["XREADGROUP", "GROUP", "workers", "w", "STREAMS", `${a}events`, ">"]);
    await admit(["XACK", `${a}events`, "workers", ...ids], ["SET", `${b}acked`, RESULT.repeat(2)]);
    await admit([...pop, 10], ["SET", `${b}popped`, RESULT]);
    assertEquals(await user.call("SET", `${a}lock`, "mine", "EX", 900), "OK");
  };
}

Deno.test("just before a snapshot no longer fits, only large results stop a consumer", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const [node] = cluster.nodes;
    const [a, b] = [1, 2].map((partition) => findKey(cluster, partition));
    const check = await prepareConsumers(await RedisUser.connect(cluster, node), a, b);
    for (let i = 0; i < 120; i++) {
      await cluster.fetch(node, `/key/${a}${i}`, { method: "PUT", body: new Uint8Array(MiB) });
    }
    // The first shortage releases the WAL.
    for (const freeMiB of [260, 260, 135, 135]) {
      node.limitSpace(freeMiB * MiB);
      await cluster.run(3000);
    }
    await check();
  });
});

Deno.test("a node without a queue's replica tells its moves from large results", async () => {
  await withIdleCluster({ nodes: 5, partitions: 2, redis: true }, async (cluster) => {
    const [a, b] = [1, 2].map((partition) => findKey(cluster, partition));
    const checks = [];
    for (const partition of [1, 2]) {
      const node = cluster.nodes.find((one) => !one.process.running.node.hosting.data(partition));
      const user = await RedisUser.connect(cluster, node);
      checks.push(await prepareConsumers(user, a + partition, b + partition));
    }
    for (const node of cluster.nodes) node.limitSpace(200 * MiB);
    await cluster.run(3000);
    for (const check of checks) await check();
  });
});
