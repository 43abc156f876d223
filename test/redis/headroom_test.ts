// Tests requests that need far more memory than their own size (invariant: sizes-before-work).

import { assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { bytesFromLatin1, latin1FromBytes } from "../../src/base/bytes.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";
import { PayloadWriter } from "../../src/redis/dump_payload.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import { encodeLibraries, measureDocument } from "../../src/redis_data/libraries.ts";
import { largeTest } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

const SHARED = "local s, t = ('x'):rep(10000), {} for i = 1, 200 do t[i] = s end";
const TREE = "local t = {1} for i = 1, 8 do t = {t, t, t, t} end";
const SCRIPTS = [
  `${SHARED} return t`,
  `${SHARED} return #cjson.encode(t)`,
  `${SHARED} return #cmsgpack.pack(t)`,
  `${SHARED} return #struct.pack(('s'):rep(#t), unpack(t))`,
  `${SHARED} return redis.pcall('rpush', 'list', unpack(t))`,
  `${SHARED} for i = 1, #t do redis.pcall('publish', 'news', s) end`,
  `${TREE} return t`,
  `${TREE} return #cmsgpack.pack(t)`,
  "return #struct.pack(('x'):rep(20000))",
  "for i = 1, 20 do redis.call('setrange', 'wide', 5e5, i) end",
];

largeTest(
  "a node without headroom rejects requests that expand, and serves small ones",
  async () => {
    const ledger = new MemoryLedger(16 * 2 ** 20);
    await using test = await TestRedisServer.open({ clock: new ManualClock(), ledger });
    const client = await test.client();
    const [contentType, document] = [CONTENT_TYPES.list, JSON.stringify(Array(9000).fill(""))];
    const put = { kind: "put", key: "document", value: bytesFromLatin1(document), contentType };
    await test.node.write({ kind: "txn", compares: [], then: [put], else: [] }, undefined, {});
    await client.call("MSET", ...Array.from({ length: 6000 }, (_, i) => `key:${i}`));
    await client.call("RPUSH", "binary", new Uint8Array(20_000).fill(255));
    const payload = new PayloadWriter("value");
    payload.add({ contentType, value: document });
    const requests = [
      ["LLEN", "document"],
      ["RESTORE", "copy", 0, bytesFromLatin1(payload.finish())],
      ["DUMP", "binary"],
      ["KEYS", "key:*"],
      ["EVAL", "for i = 0, 5998, 2 do redis.call('del', 'key:' .. i) end", 0],
      ...SCRIPTS.map((script) => ["EVAL", `redis.call('incr', 'runs') ${script}`, 0]),
    ];
    ledger.onAnnounced = () => false;
    for (const request of requests) {
      const [reply] = await client.pipeline([request]);
      assertMatch(`${reply?.message}`, /this node has free/, request.slice(0, 2).join(" "));
      assertEquals(await client.call("EVAL", "return redis.call('exists', 'runs')", 0), 0);
    }
    ledger.onAnnounced = () => true;
    for (const request of requests) await client.call(...request);
    assertEquals(await client.call("GET", "runs"), `${SCRIPTS.length}`);
  },
);

Deno.test("a library whose functions share a long description is rejected inside Lua", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const code = `#!lua name=l
    local own = {callback = function() end, description = ('x'):rep(1e5)}
    for i = 1, 100 do own.function_name = 'f' .. i redis.register_function(own) end`;
  const [reply] = await (await test.client()).pipeline([["FUNCTION", "LOAD", code]]);
  assertMatch(reply.message, /descriptions exceed the limit/);
});

Deno.test("the size of libraries is known before they are encoded", async () => {
  const text = fc.oneof(
    fc.string(),
    fc.constant("\xc3\xa9\n"),
    fc.uint8Array().map(latin1FromBytes),
  );
  const own = fc.record({ name: text, description: fc.option(text), flags: fc.array(text) });
  const library = fc.record({ name: text, code: text, functions: fc.array(own) });
  await fc.assert(
    fc.property(fc.array(library), (libraries) => {
      assertEquals(measureDocument(libraries), encodeLibraries(libraries).length);
    }),
    { seed: testSeed() },
  );
});
