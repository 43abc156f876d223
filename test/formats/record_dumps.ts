// Records the fixture for `e2e/dumps_long_test.ts`: the `DUMP` payloads that a node returns, which
// users may have stored. It was run once, on a checkout of release 904f76e9:
//
//   deno run -A test/formats/record_dumps.ts CHECKOUT > test/formats/dumps_v27.jsonl

import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { parseRedisAddress, RedisConnection } from "../../src/cli/import/redis_connection.ts";

/** Enough data for a large collection, which has a format of its own. */
const items = Array.from({ length: 1200 }, (_, i) => `${i}`.padEnd(1000, "x"));
const LIBRARY = "#!lua name=kept\nredis.register_function('kept', function() return 'yes' end)";

/** For each key, the commands that write it and the commands that read it. */
const KEYS = {
  string: [["SET string gr\xfc\0e"], ["GET string"]],
  integer: [["SET integer -42"], ["GET integer"]],
  list: [["RPUSH list a 1 b"], ["LRANGE list 0 -1"]],
  long: [[`RPUSH long ${items.join(" ")}`], ["LLEN long", "LINDEX long 0", "LINDEX long -1"]],
  set: [["SADD set b a 1"], ["SORT set ALPHA"]],
  hash: [["HSET hash f v n 1"], ["HMGET hash f n", "HLEN hash"]],
  zset: [["ZADD zset 0.5 a -inf b"], ["ZRANGE zset 0 -1 WITHSCORES"]],
  visitors: [["PFADD visitors a b c"], ["PFCOUNT visitors"]],
  stream: [
    [
      "XADD stream 1-1 f v",
      "XADD stream 2-1 g w",
      "XGROUP CREATE stream g 0",
      "XREADGROUP GROUP g c COUNT 1 STREAMS stream >",
    ],
    ["XRANGE stream - +", "XPENDING stream g"],
  ],
};

await using cluster = TestCluster.start({
  nodes: 1,
  partitions: 2,
  redis: true,
  checkout: Deno.args[0],
});
await cluster.ready(120_000);
const address = parseRedisAddress({ redis: `redis://127.0.0.1:${cluster.nodes[0].redis.plain}` });
using redis = await RedisConnection.open(address, AbortSignal.timeout(60_000));

async function record(restore, payload, commands) {
  const reads = [];
  for (const command of commands) reads.push([command, await redis.run(...command.split(" "))]);
  console.log(
    JSON.stringify({
      restore,
      payload: gzipSync(Buffer.from(payload, "latin1")).toString("base64"),
      reads,
    }),
  );
}

for (const [key, [writes, reads]] of Object.entries(KEYS)) {
  for (const command of writes) await redis.run(...command.split(" "));
  await record(`RESTORE ${key} 0`, await redis.run("DUMP", key), reads);
}
await redis.run("FUNCTION", "LOAD", LIBRARY);
await record("FUNCTION RESTORE", await redis.run("FUNCTION", "DUMP"), ["FCALL kept 0"]);
