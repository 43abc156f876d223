// Differential tests against a real Redis server. The Redis frontend and the server receive the
// same commands and must return the same replies, including the exact error text.

import { assertEquals } from "@std/assert";
import { isDeepStrictEqual } from "node:util";
import { freePorts } from "../../../scripts/support/ports.ts";
import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import { DenoNetwork } from "../../../src/platform/deno/mod.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { lacks } from "../../support/needs.ts";
import { testSeed } from "../../support/seed.ts";
import { TestClient } from "../client.ts";
import { ordered, plain } from "../comparable_replies.ts";
import { TestRedisServer } from "../harness.ts";
import { SCRIPTS } from "../lua_scripts.ts";
import { generateRequest, REQUESTS_BY_FAMILY } from "../random_requests.ts";
import { expand, fillKeys, GRAMMAR, readKeys, SCANS } from "../request_grammar.ts";

const REQUESTS = 6000;
/** Number of times that the keys are filled, each followed by a few requests of the grammar. */
const FILLS = 150;
const AT_ONCE = 100;

async function listening(port: number): Promise<TestClient> {
  for (;;) {
    try {
      return new TestClient(await new DenoNetwork().dial(`127.0.0.1:${port}`, 1000));
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

/** Starts the frontend and a real Redis server, and passes a client of each to `compare`. */
async function compareWithRedis(
  resp: number,
  documentSizeBytesMax: number | undefined,
  compare: (clients: readonly TestClient[]) => Promise<void>,
): Promise<void> {
  const [port] = freePorts(1);
  const args = ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--daemonize", "no"];
  const server = new Deno.Command("redis-server", { args, stdout: "null", stderr: "null" }).spawn();
  try {
    await using test = await TestRedisServer.open();
    await test.setTime(await test.client(), Date.now());
    if (documentSizeBytesMax !== undefined) {
      test.door.encodings.set("structure-max-document-bytes", String(documentSizeBytesMax));
    }
    const clients = [await test.client(), await listening(port)];
    for (const client of clients) await client.call("HELLO", resp);
    await compare(clients);
  } finally {
    server.kill();
    await server.status;
  }
}

for (
  const [resp, documentSizeBytesMax, kind] of [
    [2, undefined, "inline collections"],
    [3, 0, "large collections"],
    [3, 40, "inline and large collections"],
  ] as const
) {
  Deno.test({
    name: `random commands on ${kind} return the same replies as Redis over RESP${resp}`,
    ignore: lacks("redis-server"),
    fn: () =>
      compareWithRedis(resp, documentSizeBytesMax, async (clients) => {
        const random = new SeededRandom(testSeed());
        for (let sent = 0; sent < REQUESTS; sent += AT_ONCE) {
          const templates = Array.from({ length: AT_ONCE }, () => random.pick(REQUESTS_BY_FAMILY));
          const requests = templates.map((template) => generateRequest(template, random));
          const [ours, theirs] = await Promise.all(
            clients.map((client) => client.pipeline(requests)),
          );
          requests.forEach((request, i) => {
            const shape = templates[i].startsWith("~") ? ordered : (reply: unknown) => reply;
            const [own, other] = [ours[i], theirs[i]].map((reply) => shape(plain(reply)));
            assertEquals(own, other, request.join(" "));
          });
        }
      }),
  });
}

for (const resp of [2, 3]) {
  Deno.test({
    name: `scripts return the same replies as Redis over RESP${resp}`,
    ignore: lacks("redis-server"),
    fn: () =>
      compareWithRedis(resp, undefined, async (clients) => {
        for (const script of SCRIPTS) {
          const request = ["EVAL", script, 2, "{a}text", "{a}hash", "1", "b\xff"];
          const [own, other] = await Promise.all(
            clients.map(async (client) => (await client.pipeline([request]))[0]),
          );
          assertEquals(plain(own), plain(other), script);
        }
        const end = [["HGETALL", "{a}hash"], ["MGET", "{a}text", "n"], ["EVAL", "return 1", "x"]];
        const [own, other] = await Promise.all(clients.map((client) => client.pipeline(end)));
        assertEquals(own.map(plain), other.map(plain));
      }),
  });
}

Deno.test({
  name: "HyperLogLogs give the counts of Redis, and each side reads the other's values",
  ignore: lacks("redis-server"),
  fn: () =>
    compareWithRedis(2, undefined, async (clients) => {
      const random = new SeededRandom(testSeed());
      const key = () => random.pick(["a", "b", "c", "d"]);
      const elements = (count: number) =>
        Array.from({ length: count }, () => `\xff${random.int(1e6)}`.repeat(random.int(4)));
      const expectSame = async (...requests: string[][]) => {
        const [ours, theirs] = await sendToBoth(clients, requests);
        assertEquals(ours, theirs, requests[0].slice(0, 5).join(" "));
      };
      for (let step = 0; step < 400; step++) {
        await expectSame(
          random.pick([
            ["PFADD", key(), ...elements(random.pick([0, 1, 10, 300, 3000]))],
            ["PFADD", key(), ...elements(random.int(50))],
            ["PFMERGE", key(), ...[key(), key()].slice(random.int(3))],
            ["DEL", key()],
          ]),
          ["PFCOUNT", key()],
          ["PFCOUNT", key(), key()],
        );
        const swapped = key();
        const values = await Promise.all(clients.map((client) => client.call("GET", swapped)));
        if (values[0] === null || random.chance(0.7)) continue;
        const [ours, theirs] = values.map(bytesFromLatin1);
        await clients[0].call("SET", swapped, theirs);
        await clients[1].call("SET", swapped, ours);
      }
      const damages = [["APPEND", "x", "hello"], ["SETRANGE", "x", "0", "0"], ["SET", "x", "HYLL"]]
        .concat(["x", "\0"].map((encoding) => ["SETRANGE", "x", "4", encoding]));
      for (const damage of damages) {
        const uses = [["PFCOUNT", "x"], ["PFCOUNT", "a", "x"], ["PFMERGE", "a", "x"]];
        await expectSame(["DEL", "x"], ["PFADD", "x", "a"], damage, ...uses);
      }
      await expectSame(["DEL", "x"], ["SADD", "x", "a"], ["PFADD", "x"], ["PFCOUNT", "x"]);
    }),
});

const KEYS = ["k0", "k1", "k2", "k3", "k4", "texts", "stream0", "stream1"];

/** Commands that leave the key `K` absent, or with each type. */
const FILLINGS = [
  "del K",
  "set K 0",
  "hset K a 0 b x c y",
  "rpush K x y 0",
  "sadd K a b c aa 5 10",
  "zadd K 0 a 1 b inf c",
];

/** Returns the replies of the frontend and of Redis to the same pipeline. */
function sendToBoth(clients: readonly TestClient[], requests: readonly (readonly string[])[]) {
  return Promise.all(clients.map(async (client) => (await client.pipeline(requests)).map(plain)));
}

for (const [documentSizeBytesMax, kind] of [[undefined, "short"], [0, "long"]] as const) {
  Deno.test({
    name: `a command on ${kind} collections touches a watched key only if it does so in Redis`,
    ignore: lacks("redis-server"),
    fn: () =>
      compareWithRedis(2, documentSizeBytesMax, async (clients) => {
        const random = new SeededRandom(testSeed());
        // Redis does not count a change of a stream's groups or last ID as a change of its key.
        const skipped = /0\.001|block|^x(?:group|readgroup|ack|claim|autoclaim|setid)/;
        const templates = REQUESTS_BY_FAMILY.filter((template) => !skipped.test(template));
        const differences = new Set<string>();
        for (const template of templates) {
          for (const filling of FILLINGS) {
            const request = generateRequest(template, random);
            const keys = [...new Set(request.filter((word) => KEYS.includes(word)))];
            const setup = keys.filter((key) => key.startsWith("k") && random.int(8) > 0)
              .flatMap((key) => [["DEL", key], filling.replace("K", key).split(" ")]);
            // The second run of a write is the one that is likely to change nothing.
            const runs = [...keys, ...keys];
            const requests = runs.flatMap((
              key,
            ) => [["WATCH", key], request, ["MULTI"], ["EXEC"]]);
            const [own, other] = (await sendToBoth(clients, [...setup, ...requests]))
              .map((all) => runs.map((_, i) => all[setup.length + 4 * i + 3] === null));
            if (own.join() !== other.join()) {
              differences.add(`${request.join(" ")} after ${filling}`);
            }
          }
        }
        assertEquals([...differences].sort(), []);
      }),
  });
}

Deno.test({
  name: "BITFIELD handles overflow of wide fields as Redis does",
  ignore: lacks("redis-server"),
  fn: () =>
    compareWithRedis(2, undefined, async (clients) => {
      const random = new SeededRandom(testSeed());
      const operands = [0n, 1n, -1n, 2n ** 31n, -(2n ** 53n), 2n ** 62n, -(2n ** 61n)].map(String);
      const requests = Array.from({ length: 500 }, () => {
        const type = random.pick(["i64", "i62", "u62", "u32", "i1", "u1"]);
        const mode = random.pick(["wrap", "sat", "fail"]);
        const operation = [random.pick(["set", "incrby"]), type, String(random.int(20))];
        return ["BITFIELD", "k", "OVERFLOW", mode, ...operation, random.pick(operands)];
      }).flatMap((request) => [request, ["GET", "k"]]);
      const [own, other] = await Promise.all(clients.map((client) => client.pipeline(requests)));
      requests.forEach((request, i) => assertEquals(own[i], other[i], request.join(" ")));
    }),
});

Deno.test({
  name: "COMMAND GETKEYS returns the same replies as Redis",
  ignore: lacks("redis-server"),
  fn: () =>
    compareWithRedis(2, undefined, async (clients) => {
      const random = new SeededRandom(testSeed());
      const [names] = await clients[0].pipeline([["COMMAND", "LIST"]]) as string[][];
      const tails = [
        "a",
        "a b",
        "a b c d e",
        "0 a",
        "1 a b",
        "2 a b c",
        "5 a b",
        "d 0 a",
        "d 2 a b c",
      ]
        .concat("d 5 a b", "d -1 a", "a b db 3");
      const requests = [
        ...REQUESTS_BY_FAMILY.map((template) => generateRequest(template, random)),
        // Redis 7.0 lacks these commands, or their last argument.
        ...names.filter((name) =>
          !/^(sentinel|delex|hgetdel|msetex|z(rev)?rank)|setinfo/.test(name)
        )
          .flatMap((name) => tails.map((tail) => `${name} ${tail}`.split(/[ |]/))),
        ...["nope a", "config|get a", "sort a by store get store", "sort a store b store c"]
          .concat("xread streams a b 0", "xreadgroup group streams c streams a >")
          .map((line) => line.split(" ")),
      ]
        // Redis 7.0 accepts a PFMERGE without sources, but fails to find its key.
        .filter(([name, ...keys]) => name.toLowerCase() !== "pfmerge" || keys.length > 1)
        .map((request) => ["COMMAND", "GETKEYS", ...request]);
      const [own, other] = await sendToBoth(clients, requests);
      const describe = (replies: unknown[]) =>
        replies.map((reply, i) => `${requests[i].slice(2).join(" ")}: ${JSON.stringify(reply)}`);
      const expected = describe(other);
      assertEquals(
        describe(own).flatMap((line, i) => line === expected[i] ? [] : [line, expected[i]]),
        [],
      );
    }),
});

Deno.test({
  name: "COMMAND LIST names subcommands, and filters them as Redis does",
  ignore: lacks("redis-server"),
  fn: () =>
    compareWithRedis(2, undefined, async (clients) => {
      const [[ours], [theirs]] = await sendToBoth(clients, [["COMMAND", "LIST"]]) as string[][][];
      const common = ours.filter((name) => theirs.includes(name));
      assertEquals(["config", "config|get", "config|help"].filter((n) => !common.includes(n)), []);
      const categories = await clients[1].call("ACL", "CAT") as string[];
      const filters = [
        ...[...categories, "HASH", "none"].map((name) => ["ACLCAT", name]),
        ...["CONFIG*", "*|help", "z*store"].map((pattern) => ["PATTERN", pattern]),
      ];
      const requests = filters.map((filter) => ["COMMAND", "LIST", "FILTERBY", ...filter]);
      const [own, other] = (await sendToBoth(clients, requests) as string[][][])
        .map((lists) => lists.map((names) => names.filter((n) => common.includes(n)).sort()));
      filters.forEach((filter, i) => assertEquals(own[i], other[i], filter.join(" ")));
    }),
});

const RUN_ARGUMENTS = ["EVAL", "return redis.pcall(unpack(ARGV))", "0"];

/** Removes from a reply what depends on the clock or on the order of a hash table. */
function toComparable([name, ...args], reply, syntax = "") {
  if (name === "TTL" && reply > 0) return Math.round(reply / 1e5);
  if (!Array.isArray(reply)) return reply;
  if (name === "XPENDING" && args.length > 2) return reply.map((entry) => entry.with(2, 0));
  if (syntax.startsWith("?")) return [reply.length, args[1] > 0 && new Set(reply).size];
  return syntax.startsWith("~") || name === "SMEMBERS" || name === "HGETALL"
    ? ordered(reply)
    : reply;
}

/** Returns the distinct items of a complete scan. */
async function scanAll(client, request) {
  const at = request.indexOf("0");
  const step = /^[HZ]/.test(request[0]) ? 2 : 1;
  const found = new Set();
  for (let cursor = "0", page; page === undefined || cursor !== "0";) {
    [cursor, page] = await client.call(...request.with(at, cursor));
    for (let i = 0; i < page.length; i += step) found.add(page.slice(i, i + step).join());
  }
  return [...found].sort();
}

for (
  const [resp, documentSizeBytesMax, kind] of [[2, undefined, "inline"], [3, 0, "large"]] as const
) {
  Deno.test({
    name: `counts, limits and combined options act on ${kind} collections as in Redis`,
    ignore: lacks("redis-server"),
    fn: () =>
      compareWithRedis(resp, documentSizeBytesMax, async (clients) => {
        const random = new SeededRandom(testSeed());
        const differences = [];
        const compare = (what, [own, other]) => {
          if (!isDeepStrictEqual(own, other)) {
            differences.push(JSON.stringify({ what, own, other }));
          }
          return isDeepStrictEqual(own, other);
        };
        for (let fill = 0; fill < FILLS; fill++) {
          await sendToBoth(clients, fillKeys(random));
          const scan = expand(random.pick(SCANS), random);
          compare(scan.join(" "), await Promise.all(clients.map((one) => scanAll(one, scan))));
          for (let i = 0, isEqual = true; i < 12 && isEqual; i++) {
            const syntax = random.pick(GRAMMAR);
            const request = expand(syntax, random);
            const requests = [request, ...readKeys(request)];
            const sent = random.chance(0.2) ? [...RUN_ARGUMENTS, ...request] : request;
            const both = await sendToBoth(clients, requests.with(0, sent));
            isEqual = requests.every((words, j) =>
              compare(
                j === 0 ? sent.join(" ") : `${words.join(" ")} after ${sent.join(" ")}`,
                both.map((replies) => toComparable(words, replies[j], j === 0 ? syntax : "")),
              )
            );
          }
        }
        assertEquals(differences, []);
      }),
  });
}
