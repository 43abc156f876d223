// Tests SCAN, KEYS, DBSIZE, RANDOMKEY and the flushes.

import { assertEquals, assertRejects } from "@std/assert";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { listMatching } from "../../../src/redis/commands/keyspace.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { failureOf } from "../../http/fake_node.ts";
import { createPrincipal, recordWith, show } from "./calls.ts";
import { createKeyspace, shortenPages } from "./fake_keyspace.ts";

/** Keys of database 0 on both sides of the other databases, and in both partitions. */
const KEYS = "a b c redis-select-1/x redis-select-1/y s t far1 far2";
const VISIBLE = "a b c s t far1 far2".split(" ");

/** Follows the cursors of a scan, and returns its pages. */
async function scanAll({ send }, options) {
  const pages = [];
  let cursor = "0";
  do {
    const [next, names] = await send(`SCAN ${cursor} ${options}`);
    pages.push(names);
    cursor = next;
  } while (cursor !== "0" && pages.length < 20);
  return pages;
}

Deno.test("SCAN returns every key once, in pages of up to COUNT keys", async () => {
  for (const hasShortPages of [false, true]) {
    const keyspace = createKeyspace(KEYS);
    if (hasShortPages) shortenPages(keyspace.node);
    for (let count = 1; count <= VISIBLE.length + 1; count++) {
      const pages = await scanAll(keyspace, `COUNT ${count}`);
      assertEquals(pages.flat(), VISIBLE, `COUNT ${count}`);
      assertEquals(pages[0].length, Math.min(count, VISIBLE.length), `COUNT ${count}`);
      assertEquals(pages.filter(({ length }) => length > count), [], `COUNT ${count}`);
    }
  }
});

Deno.test("SCAN with a pattern examines more keys than COUNT, but returns no more", async () => {
  const keyspace = createKeyspace("a1 b1 c2 d1 e2 f2 g1");
  assertEquals(await scanAll(keyspace, "MATCH ?1 COUNT 2"), [["a1", "b1"], ["d1", "g1"]]);
  assertEquals(await scanAll(keyspace, "TYPE hash COUNT 99"), [[]]);
  keyspace.node.pages.length = 0;
  await keyspace.send("SCAN 0 COUNT 999999");
  assertEquals(keyspace.node.pages[0].query.limit, 100_000);
});

Deno.test("a listing reads only the ranges of its database, pattern and token", async () => {
  const principal = createPrincipal("p", { prefixes: ["ab", "t"] });
  for (
    const [pattern, options, ranges] of [
      ["*", {}, [["", "redis-select-"], ["redis-select.", undefined]]],
      ["a*", {}, [["a", "b"]]],
      ["s*", {}, [["s", "t"]]],
      ["r*", {}, [["r", "redis-select-"], ["redis-select.", "s"]]],
      ["x*", { database: 1 }, [["redis-select-1/x", "redis-select-1/y"]]],
      ["a*", { principal }, [["ab", "ac"]]],
    ]
  ) {
    const { node, send } = createKeyspace("", options);
    node.partitions = node.partitions.slice(0, 1);
    await send(`KEYS ${pattern}`);
    assertEquals(node.pages.map(({ query }) => [query.start, query.end]), ranges, pattern);
  }
});

Deno.test("KEYS and DBSIZE read all pages, and fail with a page that fails", async () => {
  const { node, send } = createKeyspace(KEYS);
  shortenPages(node);
  assertEquals(
    [await send("KEYS *"), await send("KEYS *2"), await send("DBSIZE")],
    [VISIBLE, [
      "far2",
    ], 7],
  );
  node.nextFailure = failureOf("no-leader");
  await assertRejects(() => send("KEYS *"), CommandError, "CLUSTERDOWN");
});

Deno.test("KEYS fails once its names exceed the reply limit", async () => {
  const { node, send } = createKeyspace("", { database: 1 });
  // Each name has 12 bytes of framing.
  const record = { key: "redis-select-1/" + "x".repeat(REDIS_REPLY_SIZE_BYTES_MAX / 64 - 12) };
  const records = new Array(32).fill(record);
  node.scanPage = () => Promise.resolve({ ok: true, records });
  assertEquals((await send("KEYS *")).length, 64);
  records.push({ key: "redis-select-1/" });
  await assertRejects(() => send("KEYS *"), CommandError, "request less at a time, with SCAN");
});

Deno.test("records are matched by database, pattern and type, like stored keys", () => {
  const records = [
    recordWith("", { key: "redis-select-1/a1" }),
    recordWith("", { key: "redis-select-1/b1", contentType: CONTENT_TYPES.set }),
    recordWith("", { key: "redis-select-2/a2" }),
  ];
  const names = ["keys *", "keys a*", "scan 0 TYPE set", "scan 0 MATCH a*"]
    .map((request) => listMatching({ words: request.split(" "), database: 1 }, records).join(" "));
  assertEquals(names, ["a1 b1", "a1", "b1", "a1"]);
});

Deno.test("RANDOMKEY draws evenly across prefixes, ranges and partitions", async () => {
  const keys = [..."0123456789"].flatMap((n) => [`order:${n}`, `order:1${n}`, `user:${n}`]);
  const { send } = createKeyspace([...keys, "far", "redis-select-1/x"].join(" "));
  const draws = [];
  while (draws.length < 3100) draws.push(await send("RANDOMKEY"));
  const counts = Map.groupBy(draws, (key) => key);
  assertEquals([...counts.keys()].sort(), [...keys, "far"].sort());
  assertEquals([...counts].filter(([, { length }]) => length < 60 || length > 140), []);
});

Deno.test("RANDOMKEY returns a key that it has seen, if the others vanish meanwhile", async () => {
  for (const [pages, expected] of [[["a"], "a"], [["a", "z"], "z"], [["", "z"], null]]) {
    const { node, context, send } = createKeyspace("");
    context.random = { int: () => 0, float: () => 0 };
    // The even draw finds no key, so a key beside a random position is taken.
    node.scanPage = (_, { want }) => {
      const keys = want === "count" ? "" : pages.shift() ?? "";
      return Promise.resolve({ ok: true, count: 0, records: Array.from(keys, (key) => ({ key })) });
    };
    assertEquals(await send("RANDOMKEY"), expected);
  }
});

Deno.test("a command on a whole database needs a token for all of its keys", async () => {
  const principal = createPrincipal("p", {
    prefixes: ["a", "redis-select-1/", "redis-select-2/a"],
  });
  for (const request of ["DBSIZE", "RANDOMKEY", "FLUSHDB", "FLUSHALL"]) {
    const allowed = [];
    for (const database of [0, 1, 2]) {
      const { send } = createKeyspace("", { database, principal });
      await send(request).then(() => allowed.push(database), ({ message }) => {
        assertEquals(message.split(" ")[0], "NOPERM");
      });
    }
    assertEquals(allowed, request === "FLUSHALL" ? [] : [1], request);
  }
});

Deno.test("FLUSHDB deletes its own database, and FLUSHALL every one", async () => {
  for (const [request, left] of [["FLUSHDB", 7], ["FLUSHALL", 0]]) {
    const { call, send } = createKeyspace(KEYS, { database: 1 });
    assertEquals([show(await send(request)), await send("DBSIZE")], ["OK", 0]);
    call.database = 0;
    assertEquals(await send("DBSIZE"), left);
  }
});
