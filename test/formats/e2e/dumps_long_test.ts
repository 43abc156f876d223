// Backward compatibility test against the payloads that `../record_dumps.ts` recorded.

import { assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { parseRedisAddress, RedisConnection } from "../../../src/cli/import/redis_connection.ts";

Deno.test("the DUMP payloads of level 27 restore every type, and a library", async () => {
  const lines = Deno.readTextFileSync(new URL("../dumps_v27.jsonl", import.meta.url)).trim().split(
    "\n",
  );
  assertEquals(lines.length, 10);
  await using cluster = TestCluster.start({ nodes: 1, partitions: 2, redis: true });
  await cluster.ready(60_000);
  const address = parseRedisAddress({ redis: `redis://127.0.0.1:${cluster.nodes[0].redis.plain}` });
  using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));
  for (const { restore, payload, reads } of lines.map((line) => JSON.parse(line))) {
    await redis.run(
      ...restore.split(" "),
      gunzipSync(Buffer.from(payload, "base64")).toString("latin1"),
    );
    for (const [command, reply] of reads) {
      assertEquals(await redis.run(...command.split(" ")), reply, command);
    }
  }
});
