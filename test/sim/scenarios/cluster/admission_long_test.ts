// Every frontend waits at the admission gate of a simulated node. The tests close the gate by
// delaying writes, or by keeping the node's event loop busy.

import { assert, assertEquals } from "@std/assert";
import { Cost } from "../../../../src/node/admission/cost.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const CLUSTER = { nodes: 1, partitions: 1, redis: true, memoryMaxBytes: 256 << 20 };

function open({ cluster, fetch }) {
  const { incarnation, running: { node: { admission: gate } } } = cluster.nodes[0].process;
  const post = (path, document, headers = {}) =>
    fetch(`http://n0:80${path}`, {
      method: "POST",
      headers: { "content-type": "application/json", ...headers },
      body: JSON.stringify(document),
    });
  return {
    gate,
    post,
    put: (key, body, headers) => fetch(`http://n0:80/key/${key}`, { method: "PUT", body, headers }),
    dialRedis: () => cluster.dialRedis(cluster.nodes[0]),
    /** Keeps the node busy and its window full for `durationMs`. */
    async saturate(durationMs) {
      const permits = [];
      for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
        incarnation.charge(30);
        // The second one takes the headroom.
        for (const permit of [0, 1].map(() => gate.createPermit(Cost.call))) {
          permit.enter(1e6);
          permits.push(permit);
        }
        await sleep(31);
      }
      for (const permit of permits) permit.release();
    },
  };
}

/** Returns an object whose `value` is set when the promise resolves. */
function observe(promise) {
  const observed = { promise: promise.then((value) => observed.value = value) };
  return observed;
}

Deno.test("delayed writes wait in every frontend and then succeed, while reads go on", () =>
  withSdkCluster(CLUSTER, async (context) => {
    const { gate, put, dialRedis } = open(context);
    const [kv, redis, reader] = [await context.connect(), await dialRedis(), await dialRedis()];
    const large = "x".repeat(100_000);
    gate.delayWrites(500);
    const writes = [
      kv.set("sdk", "v"),
      put("http", "v"),
      put("large", large),
      redis.call("SET", "redis", "v"),
      (await dialRedis()).call("SET", "redis-large", large),
    ].map(observe);
    await sleep(300);
    assertEquals([(await kv.get("sdk")).value, await reader.call("EXISTS", "redis")], [null, 0]);
    assertEquals(writes.filter((write) => "value" in write), []);
    await Promise.all(writes.map(({ promise }) => promise));
    assertEquals(await reader.call("EXISTS", "sdk", "http", "large", "redis", "redis-large"), 5);
  }));

Deno.test("an overloaded node rejects in time and without effect, but renews leases", () =>
  withSdkCluster(CLUSTER, async (context) => {
    const { post, put, dialRedis, saturate } = open(context);
    const kv = await context.connect();
    const lease = await kv.lease("held", { ttlMs: 1000 });
    const busy = saturate(2500);
    await sleep(200);
    const timeout = { "pontoon-timeout-ms": "500" };
    const patient = observe(put("patient", "v"));
    const sinceMs = performance.now();
    const responses = await Promise.all([
      put("hasty", "v", timeout),
      put("hasty", "v".repeat(100_000), timeout),
      post("/txn", { then: [{ op: "put", key: "hasty", value: "v" }] }, timeout),
      post("/lock", { name: "hasty", ttl: 10 }, timeout),
    ]);
    assert(performance.now() - sinceMs < 500);
    for (const response of responses) {
      const { code, outcome } = await response.json();
      assertEquals([response.status, code, outcome], [503, "overloaded", "none"]);
    }
    const renewal = await post(
      "/txn",
      { then: [{ op: "renew", key: "held", lease: lease.id }] },
      timeout,
    );
    assertEquals([renewal.status, `${await (await dialRedis()).call("PING")}`], [200, "PONG"]);
    const error = await kv.set("hasty", "v", { timeoutMs: 800 }).catch((error) => error);
    assertEquals([error.outcome, patient.value], ["none", undefined]);
    const { overloaded } = await (await context.fetch("http://n0:80/cluster/status")).json();
    assert(overloaded[0].waiting > 0 && overloaded[0].rejected >= responses.length);
    await busy;
    assertEquals([(await patient.promise).status, (await kv.get("hasty")).value], [201, null]);
    assertEquals(lease.signal.aborted, false);
  }));

Deno.test("an overloaded node rejects a small put without waiting for its body", () =>
  withSdkCluster(CLUSTER, async (context) => {
    const { incarnation, handler } = context.cluster.nodes[0].process;
    const busy = open(context).saturate(1500);
    await sleep(200);
    const headers = { "pontoon-timeout-ms": "500", "content-length": "1" };
    const init = { method: "PUT", headers, body: new ReadableStream() };
    const response = await new Promise((resolve) =>
      incarnation.run(() => resolve(handler(new Request("http://localhost/key/k", init))))
    );
    const { code, outcome } = await response.json();
    assertEquals([code, outcome], ["overloaded", "none"]);
    await busy;
  }));

Deno.test("a Redis client that disconnects while it waits writes, but takes no job", () =>
  withSdkCluster(CLUSTER, async (context) => {
    const { dialRedis, saturate } = open(context);
    const [producer, ...workers] = await Promise.all([0, 1, 2, 3, 4].map(dialRedis));
    await producer.call("RPUSH", "jobs", "a", "b", "c");
    await workers[2].pipeline([["MULTI"], ["LPOP", "jobs"]]);
    const busy = saturate(1000);
    await sleep(200);
    workers[0].send("SET sent 1\r\nLPOP jobs\r\n");
    workers[1].send("BRPOP jobs 0\r\n");
    workers[2].send("EXEC\r\n");
    workers[3].send(`EVAL "return redis.call('LPOP', KEYS[1])" 1 jobs\r\n`);
    await sleep(200);
    for (const worker of workers) worker.close();
    await busy;
    await sleep(200);
    assertEquals(await producer.pipeline([["LLEN", "jobs"], ["EXISTS", "sent"]]), [3, 1]);
  }));
