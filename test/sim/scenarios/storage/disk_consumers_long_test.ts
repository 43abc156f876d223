// Tests which consumers go on while a disk has almost lost the room for its snapshot.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { withIdleCluster } from "../../idle_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { findKey } from "../cluster/machines.ts";

const random = new SeededRandom(1);
const createText = (length) => Uint8Array.from({ length }, () => random.int(256)).toBase64();
const JOB = JSON.stringify(Array.from({ length: 600 }, () => createText(3)));
const RESULT = createText(12 * KiB);
const FINISH = `return {redis.call("DEL", KEYS[1]), redis.call(ARGV[1], KEYS[2], unpack(ARGV, 2))}`;

Deno.test("near the room for a snapshot, consumers go on unless they store large results", async () => {
  await withIdleCluster({ nodes: 1, partitions: 2, redis: true }, async (cluster) => {
    const [node] = cluster.nodes;
    const [a, b] = [1, 2].map((partition) => findKey(cluster, partition));
    let user = await RedisUser.connect(cluster, node);
    for (let i = 0; i < 60; i++) {
      await user.pipeline([
        ["RPUSH", `${a}wait`, JOB],
        ["SET", `${a}job${i}`, JOB],
        ["XADD", `${a}events`, "*", "job", i],
      ]);
    }
    await user.call("XGROUP", "CREATE", `${a}events`, "workers", 0);
    await user.call("SET", `${a}lock`, "mine", "EX", 900);
    await user.call("HSET", `${a}results`, "first", RESULT, "second", RESULT);
    let jobCount = 0;
    const finish = async (name, key, ...rest) =>
      String(await user.call("EVAL", FINISH, 2, `${a}job${jobCount++}`, key, name, ...rest));
    const leave = async (freeMiB) => {
      // The first shortage releases the WAL.
      for (let i = 0; i < 2; i++) {
        node.limitSpace(freeMiB * MiB);
        await cluster.run(3000);
      }
    };

    await leave(100);
    assertEquals(await finish("SET", `${a}early`, RESULT), "1,OK", "a small snapshot always fits");
    await leave(1000);
    for (let i = 0; i < 58; i++) {
      await cluster.fetch(node, `/key/${a}${i}`, { method: "PUT", body: new Uint8Array(MiB) });
    }
    await leave(200);
    assertEquals(await finish("SET", `${a}later`, RESULT), "1,OK", "the room is still ample");

    await leave(100);
    assertMatch(await finish("SET", `${a}late`, RESULT), /disk is almost full/);
    const rows = RESULT.match(/.{500}/g);
    assertMatch(await finish("RPUSH", `${a}wait`, ...rows), /disk is almost full/);
    for (let i = 0; i < 6; i++) {
      assertEquals(await user.call("LMOVE", `${a}wait`, `${b}active`, "LEFT", "RIGHT"), JOB);
    }

    await leave(70);
    for (const round of ["before a restart", "after it"]) {
      for (const key of [a + round, b + round]) {
        assertMatch(await finish("SET", key, RESULT), /disk is almost full/);
        assertMatch(await finish("HSET", key, "result", RESULT), /disk is almost full/);
        assertEquals(await finish("SET", key, "done"), "1,OK");
      }
      for (let i = 0; i < 6; i++) {
        assertEquals(await user.call("LMOVE", `${a}wait`, `${a}active`, "LEFT", "RIGHT"), JOB);
      }
      assertMatch(await finish("HSET", `${a}results`, round, RESULT), /disk is almost full/);
      assertMatch(await finish("RPUSH", `${a}active`, RESULT), /disk is almost full/);
      assertEquals(await finish("SET", `${a}moved ${round}`, JOB), "1,OK");
      const read = ["GROUP", "workers", "w", "COUNT", 30, "STREAMS", `${a}events`, ">"];
      assert(Array.isArray(await user.call("XREADGROUP", ...read)));
      assertEquals(await user.call("SET", `${a}lock`, "mine", "EX", 900), "OK");
      if (round === "after it") break;
      node.crash();
      node.start();
      await cluster.run(5000);
      user = await RedisUser.connect(cluster, node);
    }
  });
});
