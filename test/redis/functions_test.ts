// Tests FUNCTION and FCALL.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { REDIS_LIBRARIES_MAX, REDIS_LIBRARIES_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { PayloadWriter } from "../../src/redis/dump_payload.ts";
import { LIBRARIES_KEY, toLibraryKey } from "../../src/base/library_keys.ts";
import { largeTest } from "../support/scale.ts";
import { openGuarded } from "./commands/calls.ts";
import { plain } from "./comparable_replies.ts";
import { defineExchanges } from "./exchanges.ts";
import { TestRedisServer } from "./harness.ts";

/** Returns the code of a library with one function, which has the library's name. */
function toCode(name, body) {
  return `#!lua name=${name}\nredis.register_function('${name}', function(keys, args) ${body} end)`;
}

function load(name, body) {
  return ["FUNCTION", "LOAD", "REPLACE", toCode(name, body)];
}

/** Writes a key of libraries as a restore does. `libraries` has the result of each function. */
function store({ node }, key, libraries) {
  const toLibrary = ([name, results]) => ({
    name,
    code: `#!lua name=${name}\n` + Object.entries(results)
      .map(([own, result]) => `redis.register_function('${own}', function() return ${result} end)`)
      .join("\n"),
    functions: Object.keys(results).map((name) => ({ name, description: null, flags: [] })),
  });
  const text = JSON.stringify({ libraries: libraries && Object.entries(libraries).map(toLibrary) });
  const put = { kind: "put", key, value: bytesFromLatin1(text), contentType: "a/b" };
  return node.write({ kind: "txn", compares: [], then: [put], else: [] }, undefined, {});
}

const toSharedKey = (name) => toLibraryKey(LIBRARIES_KEY, name);

const REGISTERING = "error: ERR Error registering functions: ERR ";

Deno.test(defineExchanges("a malformed library gets the error of Redis, and the old one stays", [
  [load("f", "return 1"), "f"],
  ...[
    ["return 1", "error: ERR Missing library metadata"],
    ["#!js name=f\n", "error: ERR Engine 'js' not found"],
    ["#!lua\n", "error: ERR Library name was not given"],
    ["#!lua name=f\n", "error: ERR No functions registered"],
    [
      "#!lua name=f\nx y",
      "error: ERR Error compiling function: user_function:2: '=' expected near 'y'",
    ],
    ["#!lua name=f\nx = 1", `${REGISTERING}user_function:2: Attempt to modify a readonly table`],
    [
      "#!lua name=f\nredis.call('ping')",
      `${REGISTERING}user_function:2: Script attempted to access nonexistent global variable 'call'`,
    ],
    [
      "#!lua name=f\nredis.register_function{function_name='f'}",
      `${REGISTERING}redis.register_function must get a callback argument`,
    ],
    ["#!lua name=f\nwhile true do end", `${REGISTERING}FUNCTION LOAD timeout`],
    [toCode("F", "return 2"), "error: ERR Function F already exists"],
  ].map(([code, error]) => [["FUNCTION", "LOAD", "REPLACE", code], error]),
  ["FUNCTION RESTORE x FLUSH", "error: ERR DUMP payload version or checksum are wrong"],
  ["FCALL F 0", 1],
  ["FCALL_RO f 0", "error: ERR Can not execute a script with write flag using *_ro command."],
]));

Deno.test(defineExchanges("a call sees nothing that an earlier call or script has left", [
  [[
    "FUNCTION",
    "LOAD",
    `#!lua name=l
    local count = 0
    redis.register_function('count', function() count = count + 1 return count end)
    redis.register_function('peek', function() return _G.ARGV end)`,
  ], "l"],
  ["FCALL count 0", 1],
  ["EVAL return(ARGV[1]) 0 secret", "secret"],
  ["FCALL count 0", 1],
  [
    "FCALL peek 0",
    "error: ERR user_function:4: Script attempted to access nonexistent global variable 'ARGV' " +
    "script: peek, on @user_function:4.",
  ],
]));

Deno.test(defineExchanges("libraries are in no database, and survive FLUSHALL", [
  [load("f", "return redis.call('incrby', keys[1], args[1])"), "f"],
  ["KEYS *", []],
  ["INFO keyspace", "# Keyspace\r\n"],
  ["SET a 1", "OK"],
  ["SET z 1", "OK"],
  ["FLUSHALL", "OK"],
  ["DBSIZE", 0],
  [
    `DEL ${LIBRARIES_KEY}`,
    "error: ERR this key name is reserved for another database; use SELECT to access it",
  ],
  ["SELECT 4", "OK"],
  ["FCALL f 1 n 5", 5],
  ["GET n", "5"],
]));

Deno.test("pipelines, transactions and long calls run the code that was loaded before them", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const call = ["FCALL", "f", 0];
  const slow = "for i = 1, 3000 do redis.call('incr', 'n') end return redis.call('get', 'n')";
  const replies = await client.pipeline([
    ...[load("f", "return 1"), call, load("f", slow), call],
    ...[["MULTI"], call, load("f", "return 3"), call, ["EXEC"]],
  ]);
  assertEquals([...replies.slice(0, 4), replies.at(-1)], ["f", 1, "f", "3000", ["6000", "f", 3]]);
});

Deno.test("a call notices a change of the stored libraries that its node did not make", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call(...load("f", "return 1"));
  assertEquals(await client.call("FCALL", "f", 0), 1);
  await store(test, toSharedKey("f"), { f: { f: 2 } });
  assertEquals(await client.call("FCALL", "f", 0), 2);
  await store(test, toSharedKey("f"), null);
  await assertRejects(() => client.call("FCALL", "f", 0), Error, "Cannot decode the libraries");
  assertEquals(await client.pipeline([["FUNCTION", "FLUSH"], ["FUNCTION", "LIST"]]), ["OK", []]);
});

Deno.test("libraries that share one record get their own at the first change", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const callAll = async () => plain(await client.pipeline([..."abc"].map((f) => ["FCALL", f, 0])));
  await store(test, LIBRARIES_KEY, { a: { a: 1 }, b: { b: 2 }, c: { c: 3 } });
  assertEquals(await callAll(), [1, 2, 3]);
  await store(test, toSharedKey("b"), { b: { b: 4 } });
  assertEquals(await callAll(), [1, 2, 3]);
  await client.call("FUNCTION", "DELETE", "b");
  assertEquals(await callAll(), [1, "error: ERR Function not found", 3]);
  await store(test, LIBRARIES_KEY, { a: { a: 5 }, b: { b: 6 } });
  assertEquals(await callAll(), [5, 6, 3]);
});

Deno.test("a function that two stored libraries define blocks no other load", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call(...load("f", "return 1"));
  await store(test, LIBRARIES_KEY, { z: { f: 2 } });
  const call = ["FCALL", "f", 0];
  assertEquals(
    await client.pipeline([call, load("g", ""), call, ["FUNCTION", "DELETE", "f"], call]),
    [1, "g", 1, "OK", 2],
  );
});

Deno.test("owners with similar or unusual names have separate libraries", async () => {
  const names = ["a", "a!", "a/b", "a{", "a}", "a{}", "{a}"];
  await using test = await openGuarded(
    Object.fromEntries(names.map((name) => [name, { prefixes: ["x"] }])),
  );
  const clients = await Promise.all(names.map(test.login));
  await Promise.all(clients.map((client, i) => client.call(...load("f", `return ${i}`))));
  for (const [i, client] of clients.entries()) {
    assertEquals(
      await client.pipeline([["FCALL", "f", 0], ["FUNCTION", "FLUSH"], ["FUNCTION", "LIST"]]),
      [i, "OK", []],
    );
  }
});

Deno.test("concurrent loads all take effect", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const names = [..."abcde"];
  const clients = await Promise.all(names.map(() => test.client()));
  await Promise.all(names.map((name, i) => clients[i].call(...load(name, `return '${name}'`))));
  assertEquals(await clients[0].pipeline(names.map((name) => ["FCALL", name, 0])), names);
});

Deno.test("the cluster port accepts a change that another node has already made", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client({ isClusterMode: true });
  const add = (body) => ["FUNCTION", "LOAD", toCode("f", body)];
  const remove = ["FUNCTION", "DELETE", "f"];
  assertEquals(
    plain(
      await client.pipeline([
        add("return 1"),
        add("return 1"),
        add(""),
        ["FCALL", "f", 1, "k"],
        remove,
        remove,
      ]),
    ),
    ["f", "f", "error: ERR Library 'f' already exists", 1, "OK", "OK"],
  );
});

Deno.test("a token with prefixes cannot change the code that others run, nor leave its keys", async () => {
  await using test = await openGuarded({
    root: {},
    // The second prefix happens to cover the key of the shared libraries.
    a: { prefixes: ["a/", "r"] },
    b: { prefixes: ["b/"] },
    reader: { roles: ["read"] },
    writer: { roles: ["write"] },
  });
  const [root, a, b, reader, writer] = await Promise.all(
    "root a b reader writer".split(" ").map(test.login),
  );
  await root.call(...load("f", "return redis.call('incr', args[1])"));
  await a.pipeline([["FUNCTION", "FLUSH"], load("f", "return 'own'"), load("g", "return 1")]);
  assertEquals([await a.call("FCALL", "f", 0), await b.call("FCALL", "f", 0, "b/n")], ["own", 1]);
  assertEquals(await b.call("FUNCTION", "LIST"), []);
  for (const client of [root, b]) {
    await assertRejects(() => client.call("FCALL", "g", 0), Error, "Function not found");
  }
  for (
    const [client, request] of [
      [b, ["FCALL", "f", 0, "a/n"]],
      [reader, ["FCALL", "f", 0, "a/n"]],
      [reader, ["FUNCTION", "FLUSH"]],
      [writer, ["FUNCTION", "FLUSH"]],
      [writer, ["FUNCTION", "DELETE", "f"]],
      [writer, load("f", "")],
      [writer, ["FUNCTION", "DUMP"]],
      [writer, ["FUNCTION", "LIST", "WITHCODE"]],
    ]
  ) assertMatch(String(plain((await client.pipeline([request]))[0])), /NOPERM/, request.join(" "));
  assertEquals([await a.call("ACL", "WHOAMI"), await root.call("FCALL", "f", 0, "a/n")], ["a", 1]);
});

largeTest("libraries beyond the limits are rejected", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const half = `return '${"x".repeat(REDIS_LIBRARIES_SIZE_BYTES_MAX / 2)}'`;
  const writer = new PayloadWriter("library");
  for (let i = 0; i <= REDIS_LIBRARIES_MAX; i++) {
    writer.add({ contentType: "text/plain", value: toCode(`f${i}`, "") });
  }
  const restore = ["FUNCTION", "RESTORE", bytesFromLatin1(writer.finish())];
  const replies = await client.pipeline([
    load("a", half),
    load("b", half),
    load("a", half + half),
    restore,
  ]);
  for (const reply of replies.slice(1)) assertMatch(String(reply), /limit .*nothing was done$/);
});
