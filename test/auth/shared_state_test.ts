// Tests that node-wide state neither discloses one token's keys to another nor can be monopolized
// by one token.

import { assert, assertEquals } from "@std/assert";
import { PARTITION } from "../http/fake_node.ts";
import { GuardedNode, RW } from "./harness.ts";
import { LIBRARIES_KEY, toLibraryKey } from "../../src/base/library_keys.ts";

Deno.test("the dashboard names locked keys only to a token that may read all keys", async () => {
  await using node = await GuardedNode.open({ app: { roles: RW, prefixes: ["a/"] } });
  const service = node.redis.node;
  const locks = { forMs: 4000, count: 1, keys: ["b/SECRET"], partitions: [PARTITION] };
  const replica = { partition: PARTITION, replicaId: 1, role: "leader", term: 1, locks };
  const report = { replicas: [replica], work: {}, sends: [], happenings: [] };
  service.reportCollector.reports = () =>
    new Map([[service.cluster().nodeId, { report, ageMs: 0 }]]);
  const readers = [];
  for (const token of ["owner", "app"]) {
    const { body } = await node.fetch(token, "GET", "/dashboard/events");
    readers.push(body!.pipeThrough(new TextDecoderStream()).getReader());
  }
  // The first view is sent when a stream opens, and later views on a timer.
  for (const count of [1, 2]) {
    const [all, limited] = await Promise.all(readers.map(async (one) => (await one.read()).value!));
    assert(all.includes("SECRET"), all);
    assert(limited.includes(`"count":${count},"keys":[]`), limited);
    assert(!limited.includes("SECRET"), limited);
    locks.count++;
    node.clock.advanceSync(1000);
  }
  await Promise.all(readers.map((reader) => reader.cancel()));
});

Deno.test("an inverted range within a prefix is empty for every request that takes a range", async () => {
  await using node = await GuardedNode.open({ app: { roles: RW, prefixes: ["{t}b/"] } });
  for (const key of ["{t}a", "{t}b/0", "{t}b/5", "{t}b/z", "{t}c"]) {
    await node.fetch("owner", "PUT", `/key/${encodeURIComponent(key)}`, "value");
  }
  const before = await node.dump();
  const send = async (method: string, target: string, body?: unknown) => {
    const response = await node.fetch("app", method, target, body);
    return { status: response.status, ...await response.json() };
  };
  const [start, end] = ["{t}b/9", "{t}b/1"];
  const range = `/keys?${new URLSearchParams({ start, end })}`;
  for (const option of ["", "&reverse", "&keysOnly", "&moment=new"]) {
    assertEquals((await send("GET", range + option)).keys, [], option);
  }
  assertEquals((await send("GET", `${range}&countOnly`)).count, 0);
  assertEquals((await send("DELETE", range)).deletedCount, 0);
  const remove = (start: string, end: string) =>
    send("POST", "/txn", { then: [{ op: "deleteRange", start, end }] });
  assertEquals((await remove(start, end)).results, [{ op: "deleteRange", deletedCount: 0 }]);
  assertEquals((await remove(start, "{t}a")).status, 403);
  assertEquals((await remove("{t}c", end)).status, 403);
  assertEquals(await node.dump(), before);
});

Deno.test("a token sees and sets only the cache rules within its prefixes", async () => {
  await using node = await GuardedNode.open({
    app: { roles: RW, prefixes: ["a/x/"] },
    admin: { roles: ["admin"], prefixes: ["a/x/"] },
  });
  const rule = (prefix, policy = "allkeys-lru") => ({ prefix, policy });
  node.redis.node.caches = () => [rule("a/"), rule("a/x/1", "noeviction"), rule("b/SECRET")];
  const { caches } = await (await node.fetch("app", "GET", "/cluster/status")).json();
  assertEquals(caches, [rule("a/x/"), rule("a/x/1", "noeviction")]);
  const statuses = [];
  for (const [token, prefix] of [["app", "a/x/"], ["admin", "a/"], ["admin", "a/x/2"]]) {
    const response = await node.fetch(token, "POST", "/cluster/caches", rule(prefix));
    await response.body.cancel();
    statuses.push(response.status);
  }
  assertEquals(statuses, [403, 403, 200]);
});

Deno.test("a prefix that covers the key of the libraries by accident cannot change them", async () => {
  await using node = await GuardedNode.open({
    app: { roles: RW, prefixes: ["r"] },
    deployer: { roles: RW, prefixes: ["redis-select-functions"] },
  });
  const put = async (token, key) => (await node.fetch(token, "PUT", `/key/${key}`, "{}")).status;
  for (const key of ["redis-select-functions", "redis-select-functions%2Fother"]) {
    assertEquals([await put("app", key), await put("deployer", key) < 300], [403, true], key);
  }
  assert(await put("app", "redis-select-1%2Fk") < 300);
});

Deno.test("no HTTP request changes a library without the rights of FUNCTION LOAD", async () => {
  await using node = await GuardedNode.open({
    writer: { roles: ["write"] },
    databases: { roles: RW, prefixes: ["redis-select-"] },
  });
  const code = "#!lua name=f\nredis.register_function('f', function() end)";
  await (await node.client("owner")).call("FUNCTION", "LOAD", code);
  const before = await node.dump();
  const key = toLibraryKey(LIBRARIES_KEY, "f");
  const requests = [
    ["PUT", `/key/${encodeURIComponent(key)}`, {}],
    ["DELETE", `/key/${encodeURIComponent(key)}`],
    ["DELETE", `/keys?prefix=${LIBRARIES_KEY}`],
    ["POST", "/txn", { then: [{ op: "touch", key, ttl: 1 }] }],
    ["POST", "/txn", { then: [{ op: "deleteRange", start: key, end: `${key}z` }] }],
  ];
  for (const token of ["writer", "databases"]) {
    for (const request of requests) {
      const response = await node.fetch(token, ...request);
      assertEquals(response.status, 403, `${token} ${request} ${await response.text()}`);
    }
  }
  assertEquals(await node.dump(), before);
});
