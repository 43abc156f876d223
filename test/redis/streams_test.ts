// Tests the stream commands on entries. `stream_groups_test.ts` covers consumer groups.

import { assertEquals, assertRejects } from "@std/assert";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

async function errorOf(promise: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => promise, ServerError)).message;
}

const GREATEST = "18446744073709551615";

Deno.test("generated stream IDs follow the clock and never decrease", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await test.setTime(client, 1000);
  assertEquals(await replies(client, "XADD s * a b", "XADD s * a b", "XADD s 2000-* a b"), [
    "1000-0",
    "1000-1",
    "2000-0",
  ]);
  const small = "ERR The ID specified in XADD is equal or smaller than the target stream top item";
  const invalid = "ERR Invalid stream ID specified as stream command argument";
  assertEquals(
    await replies(
      client,
      "XADD s * a b",
      "XADD s 2000-* a b",
      "XADD s 1999-* a b",
      "XADD s 2000-2 a b",
      "XADD s 0-0 a b",
      "XADD s 5-5-* a b",
      "XADD s x a b",
      "XADD s * a",
      "XADD s * a b c",
      "XADD none NOMKSTREAM * a b",
      "XADD other 0-* a b",
      `XADD s ${GREATEST}-${GREATEST} a b`,
      "XADD s * a b",
    ),
    [
      "2000-1",
      "2000-2",
      small,
      small,
      "ERR The ID specified in XADD must be greater than 0-0",
      invalid,
      invalid,
      "ERR wrong number of arguments for 'xadd' command",
      "ERR wrong number of arguments for 'xadd' command",
      null,
      "0-1",
      `${GREATEST}-${GREATEST}`,
      "ERR The stream has exhausted the last possible ID, unable to add more items",
    ],
  );
});

Deno.test("ranges support inclusive and exclusive bounds in both directions", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await replies(client, ...["1-1", "1-2", "2-1", "3-0"].map((id) => `XADD s ${id} f ${id}`));
  const idsOf = async (line: string) =>
    ((await replies(client, line))[0] as string[][]).map(([id]) => id);
  assertEquals(await client.call("XRANGE", "s", "3", "+"), [["3-0", ["f", "3-0"]]]);
  assertEquals(await idsOf("XRANGE s 1 1"), ["1-1", "1-2"]);
  assertEquals(await idsOf("XRANGE s (1-1 (3"), ["1-2", "2-1", "3-0"]);
  assertEquals(await idsOf("XRANGE s (1-1 (3-0"), ["1-2", "2-1"]);
  assertEquals(await idsOf("XREVRANGE s + - COUNT 2"), ["3-0", "2-1"]);
  assertEquals(await idsOf("XREVRANGE s 2-0 1-2"), ["1-2"]);
  assertEquals(
    await replies(
      client,
      "XRANGE none - +",
      "XRANGE s - + COUNT 0",
      `XRANGE s (${GREATEST}-${GREATEST} +`,
    ),
    [[], null, "ERR invalid start ID for the interval"],
  );
});

Deno.test("streams are trimmed by length or ID, and in multiples of 100 with ~", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const adding = Array.from({ length: 250 }, (_, i) => `XADD s ${i + 1} n ${i}`);
  await replies(client, ...adding);
  assertEquals(
    await replies(
      client,
      "XTRIM s MAXLEN ~ 149",
      "XTRIM s MAXLEN ~ 10 LIMIT 99",
      "XTRIM s MINID = 121",
      "XADD s MAXLEN 3 * n last",
      "XLEN s",
      "XTRIM s MAXLEN 3 LIMIT 5",
      "XTRIM s LIMIT 5",
      "XTRIM s MAXLEN -1",
      "XADD s MAXLEN 0 * n none",
      "XLEN s",
      "EXISTS s",
    ),
    [
      100,
      0,
      20,
      "250-1",
      3,
      "ERR syntax error, LIMIT cannot be used without the special ~ option",
      "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
      "ERR The MAXLEN argument must be >= 0.",
      "250-2",
      0,
      1,
    ],
  );
});

Deno.test("generic key commands work on streams", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const seen = await replies(
    client,
    "XADD s 1-0 a b",
    "SET text x",
    "TYPE s",
    "OBJECT ENCODING s",
    "SCAN 0 TYPE stream",
    "EXPIRE s 100",
    "COPY s t",
    "XADD s 2-0 a b",
    "TTL s",
    "RENAME t u",
    "XLEN u",
    "GET s",
    "XADD text * a b",
    "DEL s u",
  );
  const wrong = "WRONGTYPE Operation against a key holding the wrong kind of value";
  assertEquals(seen, [
    ...["1-0", "OK", "stream", "stream", ["0", ["s"]], 1, 1, "2-0", 100, "OK", 1],
    ...[wrong, wrong, 2],
  ]);
});

Deno.test("stream commands run in transactions and scripts without blocking", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await test.setTime(client, 9);
  const done = await replies(
    client,
    "MULTI",
    "XADD s * a 1",
    "XADD s * a 2",
    "XGROUP CREATE s g 0",
    "XREADGROUP GROUP g me COUNT 1 STREAMS s >",
    "XREAD BLOCK 0 STREAMS s $",
    "XACK s g 9-0",
    "EXEC",
  );
  assertEquals(done.at(-1), ["9-0", "9-1", "OK", [["s", [["9-0", ["a", "1"]]]]], null, 1]);
  const script = `local id = redis.call('XADD', KEYS[1], 'MAXLEN', '~', 100, '*', 'a', 3)
    return {id, redis.call('XREAD', 'STREAMS', KEYS[1], '9-1'), redis.call('XLEN', KEYS[1])}`;
  assertEquals(await client.call("EVAL", script, 1, "s"), [
    "9-2",
    [["s", [["9-2", ["a", "3"]]]]],
    3,
  ]);
  const waiting = "return redis.call('XREAD', 'BLOCK', 0, 'STREAMS', KEYS[1], '$')";
  assertEquals(
    (await errorOf(client.call("EVAL", waiting, 1, "s"))).split(" script:")[0],
    "ERR XREAD command is not allowed with BLOCK option from scripts",
  );
});

Deno.test("XREAD and XINFO return maps in RESP3", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HELLO", 3);
  await client.call("XADD", "s", "1-0", "a", "b");
  assertEquals(
    await client.call("XREAD", "STREAMS", "s", "0"),
    new Map([["s", [["1-0", ["a", "b"]]]]]),
  );
  assertEquals(
    (await client.call("XINFO", "STREAM", "s") as Map<string, unknown>).get("length"),
    1,
  );
});
