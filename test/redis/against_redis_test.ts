// Differential tests against a real Redis server. The Redis frontend and the server receive the
// same commands and must return the same replies, including the exact error text.

import { assertEquals } from "@std/assert";
import { freePorts } from "../../scripts/support/ports.ts";
import { DenoNetwork } from "../../src/platform/deno/mod.ts";
import { type ParsedReply, ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { SeededRandom } from "../sim/random.ts";
import { lacks } from "../support/needs.ts";
import { testSeed } from "../support/seed.ts";
import { TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";
import { generateRequest, REQUESTS_BY_FAMILY } from "./random_requests.ts";

const REQUESTS = 6000;
const AT_ONCE = 100;

/** Lua expressions for numbers around the limits of 32 and 64 bits. */
const WIDE_NUMBERS = [
  ...["2^31 - 1", "2^31", "-2^31", "-2^31 - 1", "-1", "2^32 + 2", "-2^32 - 2", "1700000000000.9"],
  ...["'1700000000000'", "2^53", "-2^63"],
  // C leaves the integer conversion of these values undefined, and it differs between CPUs.
  ...Deno.build.arch === "x86_64" ? ["2^63", "2^63 + 2^40", "2^64", "1/0", "-1/0"] : [],
];

/** Lua scripts to compare. Each script runs with two keys and two arguments. */
const SCRIPTS = [
  "redis.call('set', KEYS[1], 'abc') return redis.call('get', KEYS[1])",
  "return {KEYS, ARGV, #ARGV[2]}",
  "return {1, 2.9, 'x', true, false, {3}, nil, 4}",
  "return {-2.9, 3e9, {ok = 'FINE'}, {err = 'ERR own'}, {double = 1.5}}",
  "return redis.status_reply('FINE')",
  "return redis.error_reply('MY own')",
  "return redis.call('incr', KEYS[1])",
  "return redis.pcall('incr', KEYS[1])",
  "return redis.pcall('incr', KEYS[1]).err",
  "\nlocal ok, e = pcall(redis.call, 'incr', KEYS[1]) return {ok, e.err}",
  "redis.call('set', 'n', 5)\nredis.call('lpush', 'n', 1)",
  "error('boom')",
  "error({err = 'MY own'})",
  "error()",
  "local a = b",
  "a = 1",
  "string.x = 1",
  "os.exit()",
  "syntax error",
  "local t = nil; return t.x",
  "return redis.call('nope')",
  "return redis.call('get')",
  "return redis.call('multi')",
  "return redis.call('eval', 'return 1', 0)",
  "return redis.call()",
  "return redis.call('get', {})",
  "return tostring(redis.call('get', 'none'))",
  "redis.setresp(3) return tostring(redis.call('get', 'none'))",
  "return redis.call('hset', KEYS[2], 'a', 1, ARGV[2], 1.5)",
  "return redis.call('hget', KEYS[2], ARGV[2])",
  "return redis.call('hgetall', KEYS[2])[1]",
  "redis.setresp(3) return redis.call('hgetall', KEYS[2]).map.a",
  "redis.setresp(3) return redis.call('hgetall', KEYS[2])",
  "redis.call('zadd', '{a}z', 1.5, 'm') return redis.call('zscore', '{a}z', 'm')",
  "redis.setresp(3) return redis.call('zscore', '{a}z', 'm')",
  "redis.setresp(3) return redis.call('zscore', '{a}z', 'm').double * 2",
  "redis.call('sadd', '{a}s', 'm') redis.setresp(3) return redis.call('smembers', '{a}s').set.m and 'yes'",
  "return redis.call('set', KEYS[1], 1734540000000123) and redis.call('get', KEYS[1])",
  "return redis.call('incrby', KEYS[1], '9007199254740993')",
  "return redis.sha1hex('abc')",
  "return redis.sha1hex()",
  "return cjson.encode({a = {1, 2, 'x/y\"', 1.5, cjson.null}})",
  "return cjson.encode({{}, true, 1e20, 0.1})",
  'return cjson.decode(\'[1, {"a": [null, "\\\\u20ac", -2.5e3]}]\')[2].a[2]',
  "return tostring(cjson.decode('[null]')[1] == cjson.null)",
  "return cmsgpack.pack(1, -1, 127, 128, 255, 256, 65535, 65536, 4294967295, 4294967296, 9007199254740992)",
  "return cmsgpack.pack(-32, -33, -128, -129, -32768, -32769, -2147483648, -2147483649, 0.5, 0.1, 1e300, 1/0)",
  "return cmsgpack.pack(nil, true, false, 'text', ('x'):rep(31), ('x'):rep(32), ('x'):rep(300), {}, {1, 2}, {a = 1})",
  "local t = {} for i = 1, 20 do t = {t} end return cmsgpack.pack(t, {1, nil, 3}, {[0] = 1})",
  "return {cmsgpack.unpack(cmsgpack.pack(1, 'two', {3, {four = 5}}, false, ('x'):rep(70000), -6, 1e10))}",
  "return cmsgpack.unpack(cmsgpack.pack({a = {b = 'c'}})).a.b",
  "return {cmsgpack.unpack(ARGV[1])}",
  "return cmsgpack.unpack('\\217abc')",
  "return cmsgpack.unpack('\\193')",
  "return cmsgpack.unpack('\\146\\1')",
  "return {2^63, -2^63, 2^64, -2^70, 1/0, 0/0, 2^62}",
  "return {redis.error_reply('-X'), redis.error_reply('X').err, redis.error_reply('-MY own'), redis.error_reply('')}",
  "return {err = 'X'}",
  "return redis.error_reply(5)",
  ...["2^63", "0.1", "1e17", "1e16", "1e-5", "-0.0", "1/0", "-123456.789", "2^53"].map((number) =>
    `return redis.call('echo', ${number})`
  ),
  "return cjson.encode({1e-5, 1e15, 123456789012345, 0.1, 1e100, -7})",
  "return cjson.encode({[1] = 1, [30] = 2})",
  "return cjson.encode({[true] = 1})",
  "return cjson.encode({[1.5] = 1})",
  "return cjson.encode(tostring)",
  "return cjson.encode(1/0)",
  "return cjson.encode()",
  "local t = {} t[1] = t return cjson.encode(t)",
  "local c = cjson.new() return {c.encode_sparse_array(true, 3), c.encode({[1] = 1, [30] = 2})}",
  "local c = cjson.new() return {c.encode_max_depth(2.9), c.encode({{1}}), c.encode({{{1}}})}",
  "local c = cjson.new() return {c.encode_number_precision(3), c.encode(1/3), c.encode_number_precision()}",
  "local c = cjson.new() return {c.encode_invalid_numbers('null'), c.encode({1/0, 0/0})}",
  "local c = cjson.new() return {c.encode_invalid_numbers(true), c.encode({1/0, 0/0, -1/0})}",
  "local c = cjson.new() return {c.encode_keep_buffer(false), c.decode_invalid_numbers(false), c.decode('nan')}",
  "local c = cjson.new() c.decode_invalid_numbers('off') return c.decode('01')",
  "local c = cjson.new() c.decode_max_depth(2) return c.decode('[[[1]]]')",
  "return {cjson._NAME, cjson._VERSION, type(cjson.safe), cjson.encode_max_depth()}",
  ...["0", "'x'", "1, 2"].map((given) => `return cjson.encode_max_depth(${given})`),
  "return cjson.encode_invalid_numbers('maybe')",
  "return cjson.encode_number_precision(15)",
  ...[
    "nope",
    "[1,2",
    '{"a":1',
    "nan",
    "-inf",
    "0x10",
    "0x1.8p3",
    "+5",
    "-x",
    "01",
    "1 2",
    "[1,]",
    "{1:2}",
    '{"a" 2}',
    "",
    '"\\\\x"',
    '"\\\\ud800"',
    '{"a":"x',
    "[1 2]",
    "[] []",
    '"\\\\u00e9\\\\ud83d\\\\ude00/"',
    "tru",
    " [ ] ",
    "\\0a",
    "[5.]",
    "[.5]",
  ].map((document) => `return tostring(cjson.decode('${document}')):gsub('table: .*', 'table')`),
  "return cjson.decode(5) + 1",
  "return cjson.decode({})",
  "return cjson.decode()",
  "return cmsgpack.pack()",
  "return cmsgpack.unpack()",
  "local packed = cmsgpack.pack(1, 2, 3) return {cmsgpack.unpack_one(packed, 2)}",
  "local packed = cmsgpack.pack(1, 2, 3) return {cmsgpack.unpack_limit(packed, 2)}",
  "return cmsgpack.unpack_one('a', 9)",
  "return cmsgpack.unpack_one('a', -1)",
  "return {bit.tobit(2^31), bit.tobit(2^40 + 5), bit.tobit(1.5), bit.tobit(2.5), bit.tobit(-1.5), bit.tobit('0x10')}",
  "return {bit.tohex(-1), bit.tohex(255, 4), bit.tohex(255, -4), bit.tohex(1, -9), bit.bswap(1), bit.bswap(-2)}",
  "return {bit.rol(5, 33), bit.rol(-5, 0), bit.ror(1, 1), bit.arshift(-8, 1), bit.rshift(-8, 1), bit.lshift(1, 31)}",
  "return {bit.bnot(0), bit.bor(1, 2, 4), bit.bxor(7, 2), bit.band(7, 14, 6)}",
  "return bit.band()",
  "return bit.lshift(1)",
  ..."'>i4d' '!8i4d' '!bd' 's' 'c0' 'c5'".split(" ").map((layout) =>
    `return struct.size(${layout})`
  ),
  ...[
    "'>I2', 5",
    "'i3', 1",
    "'i64', 1",
    "'q', 1",
    "'i16', 5",
    "'I9999999999999', 5",
    "'!3i', 5",
    "'i', 'x'",
    "",
    "'l', -1",
    "'f', 0.1",
    "'>d', 0.1",
    "'xb!i s', 1, 2, 'yo'",
    "'c5', 'abc'",
    "'c2c0', 'abc', 'def'",
    "'bBhHlL', -1, 255, -2, 9, -3, 4",
  ].map((given) => `return struct.pack(${given})`),
  ...[
    "'>I2c0', '\\0\\3abcdef'",
    "'c0', 'abc'",
    "'s', 'abc'",
    "'s', 'abc\\0d'",
    "'i', 'abc'",
    "'i', 'abcdefgh', 5",
    "'i', 'abcdefgh', 0",
    "'<b>hB', '\\255\\255\\254\\255'",
    "'f', struct.pack('f', 0.5)",
    "'>d', struct.pack('>d', 0.1)",
  ].map((given) => `local t = {struct.unpack(${given})} t[1] = tostring(t[1]) return t`),
  ...WIDE_NUMBERS.flatMap((n) => [
    `return ('%d|%i|%u|%o|%x|%X|%%|%5.1f|%s'):format(${n}, ${n}, ${n}, ${n}, ${n}, ${n}, 2^40, 2^40)`,
    `return ('%025d|%-25d|%+d|% d|%+030.22d|%#x|%#030X|%#o|%-#30.25o|%+u'):format(${
      Array(10).fill(n)
    })`,
    `return {('abc'):sub(${n}), ('abc'):sub(1, ${n}), ('abc'):byte(1, ${n})}`,
    `return {('abc'):find('', ${n}), ('abc'):match('.?', ${n}), ('aaaa'):gsub('a', 'b', ${n})}`,
    `return {struct.pack('lLTi', ${n}, ${n}, ${n}, ${n}), cmsgpack.pack(tonumber(${n}))}`,
    `return struct.unpack('b', 'abc', ${n})`,
    `return (pcall(cmsgpack.unpack_one, 'abcd', ${n})) and {cmsgpack.unpack_one('abcd', ${n})}`,
    `return cjson.new().encode_max_depth(${n})`,
  ]),
  ...[
    "('%d %d'):format(2^40)",
    "('%d %y'):format(2^40, 2^40)",
    "('%100d'):format(2^40)",
    "('%------d'):format(2^40)",
    "('%d %d'):format({}, 2^40)",
    "('%c|%.0d|%#.0o|%#x'):format(2^32 + 65, -0.5, -0.5, -0.5)",
    "('x'):rep(2^32 + 2), string.char(2^32 + 65), math.ldexp(1, 2^32 + 3), select(2^32 + 2, 1, 2)",
    "unpack({1, 2, 3}, 2^32 + 2, 2^32 + 3)",
    "table.concat({1, 2, 3}, '', 2^32 + 2, 2^32 + 3), table.remove({1, 2, 3}, 2^32 + 1)",
    "(function(t) table.insert(t, 2^40) table.insert(t, 2^32 + 1, 2^41) return t end)({}), 1",
    "math.random(1e10) > 0, math.random(2^32 + 5, 2^32 + 5), math.randomseed(1700000000000)",
    "math.random(2^40)",
    "pcall(error, 'x', 2^32)",
    "tonumber('7', 2^32 + 8), tonumber('1e2', 10), tonumber(1234567890123, 11), tonumber('0x1ffffffffff')",
    "tonumber('7', 37)",
    "tonumber({}, 16)",
    ...["1ffffffffff", " 0X1Ffffffffff ", "-1", "+zzzzzzzzzzzz", "0x", "", "1 1", "1\\0x", "12.5"]
      .concat("1".repeat(64), "1".repeat(70), "-" + "1".repeat(70), "0".repeat(70) + "1")
      .map((text) => [2, 8, 16, 36].map((base) => `tostring(tonumber('${text}', ${base}))`).join()),
  ].map((expressions) => `return cjson.encode({${expressions}})`),
  "redis.call('select', 2) redis.call('set', 'n', 'two') return redis.call('get', 'n')",
  "local n = redis.call('get', 'n') redis.call('select', 2) return {n, redis.call('get', 'n')}",
  "return {redis.pcall('select', 16), redis.pcall('select', 'x'), redis.call('get', 'n')}",
  "return {type(redis), type(string.format), tostring(redis.LOG_WARNING), _VERSION}",
  "local t = {} for k, v in ipairs(KEYS) do t[k] = v:upper():sub(2) end return t",
  "return loadstring('return 1 + 1')()",
  "return select('#', unpack({1, 2, 3}))",
  "#!lua flags=no-writes\nreturn redis.call('set', 'x', 1)",
  "#!lua flags=no-writes\nreturn redis.call('get', 'x')",
  "#!js\nreturn 1",
  "#!lua flags=odd\nreturn 1",
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end",
  "redis.call('set', 'x', 1, 'px', 100000) return redis.call('pttl', 'x') > 99000 and 'long'",
];

/**
 * Reports whether an XINFO field describes Redis's radix tree, whose size depends on the stream's
 * history and is not compared.
 */
function isRadixTreeField(name: unknown): boolean {
  return typeof name === "string" && name.startsWith("radix-tree-");
}

function plain(reply: ParsedReply): unknown {
  if (reply instanceof ServerError) return `error: ${reply.message}`;
  if (reply instanceof Map) {
    return [...reply].map(([key, value]) => [plain(key), isRadixTreeField(key) ? 0 : plain(value)]);
  }
  if (reply instanceof Set) return [...reply].map(plain);
  // Timestamps are masked because the fake node's clock does not advance.
  if (typeof reply === "number" && reply > 1e12) return 0;
  return Array.isArray(reply)
    ? reply.map((one, i) => isRadixTreeField(reply[i - 1]) ? 0 : plain(one))
    : reply;
}

/** Sorts a reply recursively, for commands whose order is unspecified. */
function ordered(reply: unknown): unknown {
  if (!Array.isArray(reply)) return reply;
  return reply.map((one) => JSON.stringify(ordered(one))).sort();
}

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
        // Redis does not count a change of a stream's groups or last ID as a change of its key,
        // and it does count an LTRIM that removes nothing.
        const skipped = /0\.001|block|^ltrim|^x(?:group|readgroup|ack|claim|autoclaim|setid)/;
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
        ...names.filter((name) => !/^sentinel|setinfo/.test(name))
          .flatMap((name) => tails.map((tail) => `${name} ${tail}`.split(/[ |]/))),
        ...["nope a", "config|get a", "sort a by store get store", "sort a store b store c"]
          .concat("xread streams a b 0", "xreadgroup group streams c streams a >")
          .map((line) => line.split(" ")),
      ].map((request) => ["COMMAND", "GETKEYS", ...request]);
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
