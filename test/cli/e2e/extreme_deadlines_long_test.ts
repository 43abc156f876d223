// Tests the tools with absolute deadlines that have passed, or that no TTL can express.

import { assertAlmostEquals, assertEquals } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { TTL_MS_MAX } from "../../../src/base/limits.ts";
import { readState } from "../../../src/cli/transfer/resume_file.ts";
import { run } from "../terminal.ts";

Deno.test("the tools copy keys with absolute deadlines", async (t) => {
  await using cluster = TestCluster.start({ nodes: 1, partitions: 1, redis: true });
  await cluster.ready();
  const [node] = cluster.nodes;
  const redis = new Redis(node.redis.plain);
  const folder = await Deno.makeTempDir();
  const kv = async (words: string[], expectedCode = 0) => {
    const { code, err } = await run([...words, "--endpoints", node.http]);
    assertEquals(code, expectedCode, err);
  };
  try {
    await t.step("a deadline in the year 9999 becomes the longest TTL", async () => {
      const [backup, exported] = [`${folder}/far`, `${folder}/far.ndjson`];
      await redis.set("text", 1);
      await redis.rpush("list", ...Array(3000).fill("item".repeat(10)));
      for (const key of ["text", "list"]) await redis.pexpireat(key, Date.UTC(9999, 0));
      await kv(["backup", backup]);
      await kv(["export", exported]);
      for (const words of [["restore", backup, "--expiry=restore-point"], ["import", exported]]) {
        await redis.flushall();
        await kv(words);
        for (const key of ["text", "list"]) {
          assertAlmostEquals(await redis.pttl(key), TTL_MS_MAX, 600_000);
        }
      }
    });

    await t.step("verify accepts a restore that has left out only expired keys", async () => {
      const backup = `${folder}/near`;
      await redis.flushall();
      await redis.set("session", 1, "PXAT", Date.now() + 3_600_000);
      await redis.set("token", 1, "PXAT", Date.now() + 2000);
      await kv(["backup", backup]);
      while (await redis.exists("token")) await new Promise((resolve) => setTimeout(resolve, 50));
      await redis.flushall();
      await kv(["restore", backup]);
      await kv(["verify", backup, "--cluster"]);
      await redis.del("session");
      await kv(["verify", backup, "--cluster"], 1);
    });

    await t.step("follow finishes although a TTL exceeds the longest that it can set", async () => {
      await using target = TestCluster.start({ nodes: 1, partitions: 1 });
      await target.ready();
      await redis.set("text", 1, "EX", 9_999_999_999);
      const follow = ["follow", node.http, target.nodes[0].http, "--state", `${folder}/state`];
      let timer;
      await run(follow, {
        onStart: (send) => {
          timer = setInterval(() => {
            if (readState(`${folder}/state`) === undefined) return;
            clearInterval(timer);
            send("SIGINT");
          }, 20);
        },
      }).finally(() => clearInterval(timer));
      const { code, err } = await run([...follow, "--finish"]);
      assertEquals(code, 0, err);
    });
  } finally {
    redis.disconnect();
    await Deno.remove(folder, { recursive: true });
  }
});
