// Tests `kv import --redis` against real Redis servers: restricted users, clusters, TLS, and keys that
// change during the copy.

import { assert, assertEquals, assertMatch, equal } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import { parseRedisAddress, RedisConnection } from "../../src/cli/import/redis_connection.ts";
import { LOSSES, RedisReader } from "../../src/cli/import/redis_reader.ts";
import { parseXinfoStream } from "../../src/redis_data/stream_import.ts";
import { Kv } from "../../src/client/client.ts";
import { lacks } from "../support/needs.ts";
import { Folder } from "../cli/backup/loopback_cluster.ts";
import { run } from "../cli/terminal.ts";

const ignore = lacks("redis-server");
const cluster = TestCluster.start({ nodes: 1, partitions: 2, redis: true });
await cluster.ready(60_000);
const target = new Redis(cluster.nodes[0].redis.plain);
const importFrom = (...args) => run(["import", "-e", cluster.nodes[0].http, "--redis", ...args]);

Deno.test.afterAll(() => {
  target.disconnect();
  return cluster[Symbol.asyncDispose]();
});

async function startRedis(...flags) {
  const [port] = freePorts(1);
  const dir = Deno.makeTempDirSync();
  const args = ["--port", `${port}`, "--bind", "127.0.0.1", "--dir", dir, "--save", "", ...flags];
  const child = new Deno.Command("redis-server", { args, stdout: "null" }).spawn();
  const client = new Redis(port, "127.0.0.1", { maxRetriesPerRequest: 50 }).on("error", () => {});
  await client.ping();
  return {
    port,
    client,
    async [Symbol.asyncDispose]() {
      client.disconnect();
      child.kill("SIGKILL");
      await child.status;
      Deno.removeSync(dir, { recursive: true });
    },
  };
}

Deno.test(
  "a restricted user copies all that it may read, and the rest is named",
  { ignore },
  async () => {
    await using source = await startRedis("--databases", "20");
    const { client, port } = source;
    await client.pipeline().set("acl:0", 0).expireat("acl:0", 253402300799).set("secret", 1)
      .select(2).rpush("acl:2", "x").select(17).set("acl:17", 1).exec();
    await client.acl("SETUSER", "app", "on", ">pä ss", "~acl:*", "+@read", "+select");
    const { code, err } = await importFrom(`redis://app:pä%20ss@127.0.0.1:${port}`);
    assertEquals(code, 1);
    for (const cause of [/Database 17 was skipped/, /NOPERM.*: secret/, /shortened.*: acl:0/]) {
      assertMatch(err, cause);
    }
    assert(await target.ttl("acl:0") > 3e9);
    const copied = await target.pipeline().select(2).lrange("acl:2", 0, -1).select(0).exec();
    assertEquals(copied[1], [null, ["x"]]);
  },
);

Deno.test(
  "--if-absent names the partial collections of an interrupted import",
  { ignore },
  async () => {
    await using source = await startRedis();
    const { client, port } = source;
    const members = Array.from({ length: 6000 }, (_, i) => `${i}é`.padEnd(200, "x"));
    await client.rpush("list", members);
    await client.sadd("set", members);
    await client.hset("hash", members.flatMap((member) => [member, "v"]));
    await client.zadd("zset", members.flatMap((member, i) => [i % 7, member]));
    await client.pipeline(members.map((member) => ["xadd", "stream", "*", "f", member])).exec();
    await client.xgroup("CREATE", "stream", "group", 0);
    await client.xreadgroup("GROUP", "group", "reader", "COUNT", 10, "STREAMS", "stream", ">");
    const readAll = async (redis) => [
      await redis.lrange("list", 0, -1),
      (await redis.smembers("set")).sort(),
      await redis.hgetall("hash"),
      await redis.zrange("zset", 0, -1, "WITHSCORES"),
      await redis.xrange("stream", "-", "+"),
      await redis.xpending("stream", "group"),
    ];

    // Each run fails at the third page of the first collection that it creates.
    const args = [`127.0.0.1:${port}`, "--if-absent"];
    const { addItems } = Kv.prototype;
    try {
      for (let i = 0; i < 5; i++) {
        let pages = -Infinity;
        Kv.prototype.addItems = async function (key, items, options) {
          if (pages === 2) throw new Error("interrupted");
          const result = await addItems.call(this, key, items, options);
          pages = result.ok && options.ifRevision === 0 ? 1 : pages + 1;
          return result;
        };
        assertMatch((await importFrom(...args)).err, /interrupted/);
      }
    } finally {
      Kv.prototype.addItems = addItems;
    }
    const refused = await importFrom(...args);
    assertEquals(refused.code, 1);
    assertMatch(refused.err, /5 keys .*first pages.*\n.*import is incomplete/);
    assert(await target.llen("list") < members.length, "an existing collection was extended");

    await target.del("list", "set", "hash", "zset", "stream");
    assertEquals((await importFrom(...args)).code, 0);
    const { code, err } = await importFrom(...args);
    assertEquals(code, 0, err);
    assert(
      equal(await readAll(target), await readAll(client)),
      "the target differs from the source",
    );
    assertMatch(err, /5 keys already existed and were skipped\n$/);

    await client.lpush("list", "new");
    assertMatch((await importFrom(...args)).err, /1 key .*other items.*: list\n$/);
    assertEquals(await target.llen("list"), members.length);
  },
);

Deno.test("all shards of a cluster are copied", { ignore }, async () => {
  const buses = freePorts(2);
  await using a = await startRedis("--cluster-enabled", "yes", "--cluster-port", `${buses[0]}`);
  await using b = await startRedis("--cluster-enabled", "yes", "--cluster-port", `${buses[1]}`);
  await a.client.cluster("ADDSLOTSRANGE", 0, 8191);
  await b.client.cluster("ADDSLOTSRANGE", 8192, 16383);
  await a.client.cluster("MEET", "127.0.0.1", b.port, buses[1]);
  for (const { client } of [a, b]) {
    await until(
      "the cluster is up",
      60_000,
      async () => /state:ok/.test(await client.cluster("INFO")),
    );
  }
  await a.client.set("{b}", "first");
  await b.client.set("{a}", "second");
  const { code, err } = await importFrom(`127.0.0.1:${b.port}`);
  assertEquals(code, 0, err);
  assertEquals([await target.get("{b}"), await target.get("{a}")], ["first", "second"]);
});

Deno.test("rediss:// verifies the server", { ignore: ignore || lacks("openssl") }, async () => {
  const dir = Deno.makeTempDirSync();
  try {
    const [cert, key, [port]] = [`${dir}/cert`, `${dir}/key`, freePorts(1)];
    const request =
      "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=redis " +
      "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE";
    const args = [...request.split(" "), "-keyout", key, "-out", cert];
    assert((await new Deno.Command("openssl", { args }).output()).success);
    const files = ["--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert];
    await using source = await startRedis("--tls-port", `${port}`, ...files);
    await source.client.set("tls", "yes");
    const address = [`rediss://127.0.0.1:${port}`, "--redis-cert", cert, "--redis-key", key];
    assertMatch((await importFrom(...address)).err, /certificate/);
    const { code, err } = await importFrom(...address, "--redis-ca", cert);
    assertEquals([code, await target.get("tls")], [0, "yes"], err);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

for (const announces of [true, false]) {
  Deno.test(
    `a TLS cluster is reached by a host name that it ${announces ? "announces" : "does not know"}`,
    { ignore: ignore || lacks("openssl") },
    async () => {
      using folder = new Folder();
      const [cert, key, [port, bus]] = [folder.file("cert"), folder.file("key"), freePorts(2)];
      const request =
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=redis " +
        "-addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE";
      const args = [...request.split(" "), "-keyout", key, "-out", cert];
      assert((await new Deno.Command("openssl", { args }).output()).success);
      await using source = await startRedis(
        ...["--tls-port", `${port}`, "--tls-cluster", "yes", "--tls-ca-cert-file", cert],
        ...["--tls-cert-file", cert, "--tls-key-file", key, "--cluster-enabled", "yes"],
        ...["--cluster-port", `${bus}`, "--cluster-announce-ip", "127.0.0.1"],
        ...announces ? ["--cluster-announce-hostname", "localhost"] : [],
      );
      const { client } = source;
      await client.cluster("ADDSLOTSRANGE", 0, 16383);
      await until("the cluster", 60_000, async () => /state:ok/.test(await client.cluster("INFO")));
      const value = `${announces}`.repeat(100_000);
      await client.set("named", value);
      const files = ["--redis-ca", cert, "--redis-cert", cert, "--redis-key", key];
      const { code, err } = await importFrom(`rediss://localhost:${port}`, ...files);
      assertEquals([code, await target.get("named") === value], [0, true], err);
    },
  );
}

Deno.test("a full Redis is copied, with its functions", { ignore }, async () => {
  await using source = await startRedis();
  const { client, port } = source;
  await client.pfadd("visitors", "a");
  await client.rpush("queue", Array.from({ length: 50_000 }, (_, i) => i));
  const library = "#!lua name=shop\nredis.register_function('f', function() return 1 end)";
  await client.call("FUNCTION", "LOAD", library);
  await client.config("SET", "maxmemory", 1);
  const { code, err } = await importFrom(`127.0.0.1:${port}`);
  assertEquals(code, 0, err);
  assertEquals(await target.call("FCALL", "f", 0), 1);
  assertEquals(await target.pfcount("visitors"), 1);
  assertEquals([await target.lpop("queue"), await target.llen("queue")], ["0", 49_999]);
});

Deno.test("a pending stream entry without a consumer stays pending", () => {
  const group = ["name", "g", "last-delivered-id", "1-1", "consumers", []];
  const { groups } = parseXinfoStream([
    ...["last-generated-id", "1-1", "entries", [["1-1", ["task", "x"]]]],
    ...["groups", [[...group, "pending", [["1-1", "", 0, 1]]]]],
  ]);
  assertEquals([groups.get("g").consumers, groups.get("g").countOf("")], [[""], 1]);
});

Deno.test("keys that change between the passes keep a consistent state", { ignore }, async () => {
  await using source = await startRedis();
  const { client, port } = source;
  await client.pipeline().rpush("gone", "x").set("retyped", 1).set("renewed", 1).hset("h", "f", 1)
    .set("large", "x".repeat(3_000_000)).exec();
  const address = parseRedisAddress({ redis: `127.0.0.1:${port}` });
  using server = await RedisConnection.open(address, new AbortController().signal);
  const reader = await RedisReader.open(server);
  const pipeline = server.pipeline.bind(server);
  server.pipeline = async (commands) => {
    // Redis before 7.4 has no field expiry, so its reply is simulated.
    if (commands[0]?.[0] === "HPTTL") return [[600]];
    if (commands[0]?.[0] === "MULTI") {
      await client.pipeline().del("gone", "retyped").sadd("retyped", "m")
        .set("renewed", 2, "EX", 600).exec();
    }
    return await pipeline(commands);
  };
  const losses = [];
  const keys = ["gone", "retyped", "renewed", "h", "large"];
  const found = (await Array.fromAsync(reader.read(keys, (...loss) => losses.push(loss)))).flat();
  assertEquals(found.map(({ key, value, ttlMs }) => [key, value.length, ttlMs > 0]), [
    ["renewed", 1, true],
    ["h", '{"f":"1"}'.length, false],
    ["large", 3_000_000, false],
    ["retyped", '["m"]'.length, false],
  ]);
  assertEquals(losses, [[LOSSES.fieldExpiry, "h"]]);
});

Deno.test("the password can come from REDISCLI_AUTH, and unreadable functions are a loss", {
  ignore,
}, async () => {
  await using source = await startRedis();
  const { client, port } = source;
  await client.call(
    "FUNCTION",
    "LOAD",
    "#!lua name=own\nredis.register_function('g', function() return 1 end)",
  );
  await client.call("ACL", "SETUSER", "reader", "on", ">sécret", "~*", "+@all", "-function");
  await client.set("by-reader", "v");
  const args = [
    "import",
    "--redis",
    `redis://reader@127.0.0.1:${port}`,
    "-e",
    cluster.nodes[0].http,
  ];
  const { code, err } = await run(args, { env: { REDISCLI_AUTH: "sécret" } });
  assertEquals([code, await target.get("by-reader")], [1, "v"]);
  assertMatch(err, /functions were not copied: NOPERM/);
});
