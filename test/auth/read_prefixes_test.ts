// Tests tokens that read further prefixes than they write. The isolation tests send every route and
// every command with such a token.

import { assert, assertEquals } from "@std/assert";
import { REVOCATION_POLL_MS } from "../../src/auth/mod.ts";
import { EventStream } from "../http/event_stream.ts";
import { replies } from "../redis/client.ts";
import { codes, Follower } from "../redis/contention_harness.ts";
import { GuardedNode, RW } from "./harness.ts";

const till = {
  roles: RW,
  prefixes: ["{s}sales/"],
  readPrefixes: ["{s}prices/", "redis-select-1/"],
};
const [PRICE, SALE] = ["{s}prices/tea", "{s}sales/1"];

async function transact(node: GuardedNode, token: string, document: object) {
  const response = await node.fetch(token, "POST", "/txn", document);
  return { status: response.status, ...await response.json() };
}

Deno.test("a transaction compares a read-only key, and fails whole if a branch writes it", async () => {
  await using node = await GuardedNode.open({ till });
  await transact(node, "owner", { then: [{ op: "put", key: PRICE, value: "3" }] });
  const sale = {
    if: [{ key: PRICE, op: "=", value: "3" }],
    then: [{ op: "put", key: SALE, value: "3" }],
  };
  const before = await node.dump();
  const denied = await transact(node, "till", { ...sale, else: [{ op: "delete", key: PRICE }] });
  assertEquals([denied.status, await node.dump()], [403, before]);
  assertEquals(
    denied.detail,
    'The token "till" does not allow these keys: its prefixes are "{s}sales/", ' +
      'and it may only read "{s}prices/", "redis-select-1/"',
  );
  assertEquals((await transact(node, "till", sale)).succeeded, true);
});

Deno.test("a key cannot join the lease of a read-only key", async () => {
  await using node = await GuardedNode.open({ till });
  const { revision: lease } = await transact(node, "owner", {
    then: [{ op: "grant", key: PRICE, ttl: 99 }],
  });
  const join = (token, named) =>
    transact(node, token, { then: [{ op: "put", key: SALE, value: "3", lease, ...named }] });
  for (const named of [{}, { leaseKey: PRICE }]) {
    assertEquals((await join("till", named)).code, "no-lease");
  }
  assertEquals((await join("owner", {})).succeeded, true);
});

Deno.test("a cache rule needs a writable prefix", async () => {
  await using node = await GuardedNode.open({ till: { ...till, roles: [...RW, "admin"] } });
  const setRule = async (prefix) =>
    (await node.fetch("till", "POST", "/cluster/caches", { prefix, policy: "allkeys-lru" })).status;
  assertEquals([await setRule("{s}prices/"), await setRule("{s}sales/")], [403, 200]);
});

Deno.test("a read-only database can be listed, counted and copied from, but not flushed", async () => {
  await using node = await GuardedNode.open({ till });
  await replies(await node.client("owner"), "select 1", "set k v");
  const received = await replies(
    await node.client("till"),
    "select 1",
    "keys *",
    "dbsize",
    "randomkey",
    `copy k ${SALE} db 0`,
    "copy k other",
    "flushdb",
    "get k",
  );
  assertEquals(received.map((reply) => String(reply).replace(/.*NOPERM.*/, "NOPERM")), [
    "OK",
    "k",
    "1",
    "k",
    "1",
    "NOPERM",
    "NOPERM",
    "v",
  ]);
});

Deno.test("an offloaded script reads a read-only key, and cannot write it", async () => {
  await using node = await GuardedNode.open({ till });
  await using follower = await Follower.open(node.redis);
  const [owner, client] = [await node.client("owner"), await follower.server.client()];
  await owner.call("SET", PRICE, "3");
  await client.call("AUTH", "till");
  await follower.contend(client, "{s}sales/contended", SALE);
  const run = async (call) =>
    codes((await client.pipeline([["EVAL", `return ${call}`, 2, PRICE, SALE]]))[0]);
  assertEquals(await run("redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))") > 0, true);
  assertEquals(await run("redis.pcall('DEL', KEYS[1])"), "NOPERM");
  assertEquals(follower.sentCount, 2);
  assertEquals([await owner.call("GET", PRICE), await owner.call("RPOP", SALE)], ["3", "3"]);
});

Deno.test("a watch survives when its prefix becomes writable, and ends when it is lost", async () => {
  await using node = await GuardedNode.open({ till });
  const owner = await node.client("owner");
  const response = await node.fetch("till", "GET", "/watch?prefix=%7Bs%7Dprices/");
  const watch = new EventStream(response);
  const subscriber = await node.client("till");
  subscriber.send("subscribe {s}prices/news\r\n");
  await subscriber.call("ping");

  node.setTokens({ till: { ...till, prefixes: ["{s}"], readPrefixes: ["redis-"] } });
  node.clock.advanceSync(REVOCATION_POLL_MS);
  assertEquals(await replies(owner, `set ${PRICE} 3`, "publish {s}prices/news x"), ["OK", 1]);
  assertEquals((await watch.changes(1))[0].data.key, PRICE);

  node.setTokens({ till: { ...till, readPrefixes: ["redis-select-1/"] } });
  node.clock.advanceSync(REVOCATION_POLL_MS);
  await subscriber.closed;
  const metrics = await (await node.fetch("owner", "GET", "/metrics")).text();
  assert(/^pontoon_watchers\S* 0$/m.test(metrics));
  await watch.cancel().catch(() => {});
});
