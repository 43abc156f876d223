// Tests `kv import --redis`. One cluster's Redis frontend acts as the source server, and a second
// cluster is the target.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { Buffer } from "node:buffer";
import { Redis } from "ioredis";
import { freePorts } from "../../../scripts/support/ports.ts";
import { run } from "../../cli/terminal.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";

Deno.test("import copies the keys of a running Redis with their values and TTLs", async () => {
  await using source = TestCluster.start({ nodes: 1, partitions: 2, redis: true });
  const flags = ["--value-size-max", "100000"];
  await using target = TestCluster.start({ nodes: 1, redis: true, flags });
  await Promise.all([source.ready(), target.ready()]);
  const sourcePort = source.nodes[0].redis.plain;
  const [from, to] = [new Redis(sourcePort), new Redis(target.nodes[0].redis.plain)];
  const bytes = Buffer.from([0, 255, 13, 10]);
  const pipeline = from.pipeline().set("text", "värde", "EX", 1000).set("a:bytes", bytes);
  for (let i = 0; i < 1500; i++) pipeline.set(`a:${i}`, i);
  pipeline.set("long", "x".repeat(600_000)).set("longer", "x".repeat(900_000));
  // Together, these members exceed the target cluster's value size limit.
  const members = Array.from({ length: 3000 }, (_, i) => `${i} ${"x".repeat(60)}`);
  const structures = [
    ["rpush", "b:long", ...members],
    ["zadd", "b:ranks", ...members.flatMap((member, i) => [i % 7, member])],
    ["hset", "b:hash", "a", "1", "b", bytes],
    ["rpush", "b:list", "x", "y", "x"],
    ["sadd", "b:set", "x", "y"],
    ["zadd", "b:sorted", "1.5", "x", "-inf", "y"],
    ["xadd", "b:stream", "5-1", "a", "1", "b", bytes],
    ["xadd", "b:stream", "6-0", "a", "2"],
    ["xgroup", "create", "b:stream", "group", "0"],
    ["xreadgroup", "group", "group", "me", "count", "1", "streams", "b:stream", ">"],
  ];
  for (const member of members) structures.push(["xadd", "b:events", "*", "event", member]);
  structures.push(
    ["xgroup", "create", "b:events", "mailers", "0"],
    ["xgroup", "create", "b:events", "späte", "$"],
    ["xreadgroup", "group", "mailers", "me", "count", "2000", "streams", "b:events", ">"],
    ["xreadgroup", "group", "mailers", "you", "count", "5", "streams", "b:events", ">"],
  );
  for (const [command, ...rest] of structures) pipeline.call(command as string, ...rest);
  await pipeline.exec();
  await to.set("a:0", "mine");

  const env = { PONTOON_ENDPOINTS: target.nodes[0].http };
  const some = ["import", "--redis", `127.0.0.1:${sourcePort}`, "--match", "a:*", "--if-absent"];
  const first = await run(some, { env });
  assertEquals([first.code, first.out], [0, ""], first.err);
  assertStringIncludes(first.err, "1 key already existed");
  assertEquals(
    [await to.get("a:0"), await to.get("text"), await to.dbsize()],
    ["mine", null, 1501],
  );

  const all = await run(["import", "--redis", `redis://127.0.0.1:${sourcePort}`], { env });
  assertEquals(all.code, 1, all.err);
  assertMatch(
    all.err,
    /\n2 keys exceed the size limit .* skipped: (long, longer|longer, long)\n/,
  );
  assertEquals(
    [await to.get("a:0"), await to.get("text"), await to.dbsize()],
    ["0", "värde", 1510],
  );
  assertEquals(await to.getBuffer("a:bytes"), bytes);
  assertEquals(await to.hgetallBuffer("b:hash"), await from.hgetallBuffer("b:hash"));
  assertEquals(await to.lrange("b:list", 0, -1), ["x", "y", "x"]);
  assertEquals(await to.lrange("b:long", 0, -1), members);
  assertEquals(await to.zrange("b:ranks", 0, -1), await from.zrange("b:ranks", 0, -1));
  assertEquals((await to.smembers("b:set")).sort(), ["x", "y"]);
  assertEquals(await to.zrange("b:sorted", 0, -1, "WITHSCORES"), ["y", "-inf", "x", "1.5"]);
  for (const key of ["b:stream", "b:events"]) {
    const full = ["xinfo", "stream", key, "full", "count", "0"] as const;
    assertEquals(await to.callBuffer(...full), await from.callBuffer(...full), key);
  }
  const ttl = await to.ttl("text");
  assert(ttl > 900 && ttl <= 1000, `${ttl}`);
  const nowhere = await run(["import", "--redis", `127.0.0.1:${freePorts(1)[0]}`], { env });
  assertStringIncludes(nowhere.err, "Cannot reach Redis");
  from.disconnect();
  to.disconnect();
});
