// Tests that the requests of all frontends count in the same metrics.

import { assertEquals } from "@std/assert";
import { preloadSchemaRoutes } from "../../src/http/app.ts";
import { DENO_KV, GuardedNode } from "../auth/harness.ts";
import { failureOf } from "../http/fake_node.ts";

await preloadSchemaRoutes();

Deno.test("reads, writes and unknown outcomes count alike for Redis, Deno KV and HTTP", async () => {
  await using node = await GuardedNode.open({});
  const client = await node.client("owner");
  const redis = (lines) => () => client.pipeline(lines.split("; ").map((line) => line.split(" ")));
  const post = (path, body) => async () => (await node.fetch("owner", "POST", path, body)).bytes();
  const readSamples = async () => {
    const text = await (await node.fetch("owner", "GET", "/metrics")).text();
    const samples = text.matchAll(
      /^pontoon_answers_total.*operation="(\w+)",status="(\d+)".* (\d+)$/gm,
    );
    return new Map(
      samples.map(([, operation, status, count]) => [`${operation} ${status}`, +count]),
    );
  };
  const expect = async (send, expected) => {
    const before = await readSamples();
    await send();
    const counted = [...await readSamples()]
      .flatMap(([labels, count]) => Array(count - (before.get(labels) ?? 0)).fill(labels));
    assertEquals(counted.sort().join(", "), expected);
  };
  await expect(redis("PING; SET a 1; GET a; LPUSH a 1"), "get 200, put 200, put 400");
  await expect(redis("DEL a; SCAN 0; EVAL return 0"), "delete 200, scan 200, txn 200");
  await expect(redis("MULTI; GET a; SET a 1; EXEC"), "txn 200");
  await expect(redis("MULTI; SET a 1; DISCARD; MULTI; GET a; EXEC"), "get 200");
  await expect(post("/txn", { then: [{ op: "get", key: "a" }] }), "get 200");
  await expect(post("/txn", { then: [{ op: "delete", key: "a" }] }), "txn 200");
  await expect(post("/lock", { name: "l", ttl: 5 }), "txn 200");
  await expect(post("/kv/d/atomic_write", DENO_KV.set("v")), "txn 200");
  await expect(post("/kv/d/snapshot_read", DENO_KV.read), "get 200");

  const { count } = node.redis.node.meters.requests.put;
  await expect(redis("BLPOP none 0.01"), "put 200");
  assertEquals(node.redis.node.meters.requests.put.count, count, "waiting is no latency");

  node.redis.node.write = () => Promise.resolve({ ...failureOf("timeout"), outcome: "unknown" });
  await expect(post("/kv/d/atomic_write", DENO_KV.set("v")), "txn 504");
  await expect(redis("SET a 1"), "put 504");
});
