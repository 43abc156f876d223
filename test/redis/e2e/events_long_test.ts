// A differential test of keyspace notifications. The Redis frontend and a real Redis server receive
// the same random commands, and must announce the same events in the same order.

import { assertEquals } from "@std/assert";
import { startRealServer } from "../../sim/workloads/api/redis/real_server.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { times } from "../../support/arrays.ts";
import { lacks } from "../../support/needs.ts";
import { testSeed } from "../../support/seed.ts";
import { TestRedisServer } from "../harness.ts";
import { generateRequest, REQUESTS_BY_FAMILY } from "../random_requests.ts";

const ROUNDS = 150;
const AT_ONCE = 25;
const CALL_ALL = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.pcall(unpack(words)) end";
const TEMPLATES = [
  // Redis also creates a consumer that receives nothing.
  ...REQUESTS_BY_FAMILY.filter((template) => !/^x(readgroup|claim|autoclaim)/.test(template)),
  ..."incr|decr K; decrby K N; setex K 1000 V; set K V ex 1000; getex K ex 1000; pexpire K 0|-1|999999; unlink K K; mset K V K V; spop K 100; pfadd P M; pfmerge P P; geoadd G 1 2 M; geosearchstore K G fromlonlat 1 2|9 byradius 1 km; georadius G 1 2|9 1 km store K; copy K K db 1 |replace; select 0|0|1"
    .split("; "),
];

/** Ways to send a round's requests. The last write keeps a commit from being empty. */
const SENDERS = {
  "one by one": async (client, requests) => {
    for (const request of requests) await client.pipeline([request]);
  },
  "in a pipeline": (client, requests) => client.pipeline(requests),
  "in MULTI": (client, requests) =>
    client.pipeline([["MULTI"], ...requests, ["INCR", "n"], ["EXEC"]]),
  "in a script": (client, requests) =>
    client.call(
      "EVAL",
      CALL_ALL,
      0,
      JSON.stringify([...requests.filter(([name]) => !/^b[lrz]/.test(name)), ["INCR", "n"]]),
    ),
};

/** Subscribes to all events. Returns a function that sends requests and returns their events. */
async function observe(connect) {
  const [writer, subscriber] = [await connect(), await connect()];
  await writer.call("CONFIG", "SET", "notify-keyspace-events", "EAn");
  await subscriber.call("PSUBSCRIBE", "__keyevent@*");
  return async (send, requests, ends = ["end"]) => {
    await send(writer, requests);
    await writer.call("SELECT", 0);
    for (const key of ends) await writer.call("SET", key, "");
    const events = [];
    for (let left = ends.length; left > 0;) {
      const [, , channel, key] = await subscriber.reply();
      if (!ends.includes(key)) events.push(`${channel.slice("__keyevent@".length)} ${key}`);
      else if (channel.endsWith(":set")) left--;
    }
    return events;
  };
}

async function withBoth(documentSizeBytesMax, body) {
  await using real = startRealServer();
  await using test = await TestRedisServer.open();
  await test.setTime(await test.client(), Date.now());
  test.door.encodings.set("structure-max-document-bytes", String(documentSizeBytesMax));
  await body(await observe(() => test.client()), await observe(() => real.connect()));
}

for (const [kind, sizeBytes] of [["inline", 4096], ["inline and large", 40]]) {
  Deno.test({
    name: `random commands on ${kind} collections announce the events of Redis, in its order`,
    ignore: lacks("redis-server"),
    fn: () =>
      withBoth(sizeBytes, async (ours, theirs) => {
        const random = new SeededRandom(testSeed());
        for (let round = 0; round < ROUNDS; round++) {
          const [how, send] = random.pick(Object.entries(SENDERS));
          const requests = times(AT_ONCE, () => generateRequest(random.pick(TEMPLATES), random));
          assertEquals(
            await ours(send, requests),
            await theirs(send, requests),
            `${how}: ${requests.map((words) => words.join(" ")).join("; ")}`,
          );
        }
      }),
  });
}

Deno.test({
  name: "each partition of a transaction announces its events in order",
  ignore: lacks("redis-server"),
  fn: () =>
    withBoth(40, async (ours, theirs) => {
      const random = new SeededRandom(testSeed());
      const spread = (word) => word.replace(/^(k[01]|stream0)$/, "far$1");
      const byPartition = (events) => Object.groupBy(events, (event) => /^0__:\S+ far/.test(event));
      for (let round = 0; round < ROUNDS / 3; round++) {
        const [how, send] = random.pick(Object.entries(SENDERS));
        const requests = times(AT_ONCE, () => generateRequest(random.pick(TEMPLATES), random))
          .map((words) => words.map(spread)).concat([["INCR", "farn"]]);
        const [own, other] = await Promise.all(
          [ours, theirs].map((side) => side(send, requests, ["end", "farend"])),
        );
        assertEquals(byPartition(own), byPartition(other), `${how}: ${requests.join("; ")}`);
      }
    }),
});

Deno.test({
  name: "consumer groups and RESTORE announce the events of Redis",
  ignore: lacks("redis-server"),
  fn: () =>
    withBoth(4096, async (ours, theirs) => {
      const send = async (client) => {
        const lines =
          "xadd s 1 f v; xgroup create s g 0; xreadgroup group g a streams s >; xadd s 2 f v; xreadgroup group g a streams s >; xclaim s g b 0 1; xautoclaim s g c 0 -; xautoclaim s g c 0 -; xack s g 1; rpush l a; set t v";
        await client.pipeline(lines.split("; ").map((line) => line.split(" ")));
        for (const key of ["l", "t"]) {
          const restore =
            "redis.call('restore', ARGV[1], ARGV[2], redis.call('dump', KEYS[1]), 'replace', 'absttl')";
          await client.call("EVAL", restore, 1, key, "copy", 0);
          await client.call("EVAL", restore, 1, key, key, 1);
        }
      };
      assertEquals(await ours(send), await theirs(send));
    }),
});
