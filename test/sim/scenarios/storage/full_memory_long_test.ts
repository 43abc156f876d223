// Tests the memory limit. A full cluster rejects writes that need more memory, serves all other
// requests, and recovers when memory is freed.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const MiB = 1024 * 1024;
/** A value sized so that five fill a page. */
const VALUE = new Uint8Array(200 * 1024).fill(7);
/**
 * Memory limit. It exceeds the size of a partition's watch history, which references recent values.
 */
const MEMORY_MAX_BYTES = 32 * MiB;

/** Sends a request and returns its status, followed by the error code and outcome if it failed. */
async function ask(
  cluster: IdleCluster,
  node: number,
  method: string,
  path: string,
  body?: BodyInit,
): Promise<string> {
  const response = await cluster.fetch(cluster.nodes[node], path, { method, body });
  if (response.ok) {
    response.body?.cancel();
    return String(response.status);
  }
  let code: string | undefined;
  response.json().then((problem) => code = `${problem.code} ${problem.outcome}`);
  await cluster.until("the error body", 1000, () => code !== undefined);
  return `${response.status} ${code}`;
}

/** Puts new keys until a put is rejected. Returns the number accepted. */
async function fill(cluster: IdleCluster, prefix: string): Promise<number> {
  for (let i = 0; i < 1000; i++) {
    const response = await ask(cluster, i % 3, "PUT", `/key/${prefix}${i}`, VALUE);
    if (response === "201") continue;
    assertEquals(response, "503 memory-full none");
    return i;
  }
  throw new Error("the memory limit was never reached");
}

Deno.test("a cluster at its memory limit rejects puts and accepts them again after deletes", async () => {
  const options = { nodes: 3, partitions: 1, memoryMaxBytes: MEMORY_MAX_BYTES };
  await withIdleCluster(options, async (cluster) => {
    const apis = cluster.nodes.map(({ api }) => api);
    assertEquals(apis.map((api) => api.stats().memory.isFull), [false, false, false]);
    const count = await fill(cluster, "a");
    // A few values are accepted between two measurements.
    assert((count - 3) * VALUE.length <= MEMORY_MAX_BYTES, `${count} values were accepted`);
    assert(count * VALUE.length > MEMORY_MAX_BYTES * 0.8, `only ${count} values were accepted`);
    await cluster.run(1000);

    for (const node of [0, 1, 2]) {
      const { isFull, fill, maxBytes } = apis[node].stats().memory;
      assert(isFull && fill >= 0.95 && maxBytes === MEMORY_MAX_BYTES);
      // The leader and the followers must respond the same way.
      assertEquals(await ask(cluster, node, "PUT", "/key/b", "v"), "503 memory-full none");
      assertEquals(await ask(cluster, node, "GET", "/key/a0"), "200");
    }
    const { json } = await cluster.post(cluster.nodes[0], "/txn", {
      then: [{ op: "put", key: "b", value: "v" }],
    });
    assertEquals(json.code, "memory-full");

    for (let i = 0; i < 16; i++) {
      assertEquals(await ask(cluster, i % 3, "DELETE", `/key/a${i}`), "200");
      assertEquals(await ask(cluster, i % 3, "GET", "/key/a40"), "200");
    }
    await cluster.until(
      "memory is available",
      10_000,
      () => apis.every((api) => !api.stats().memory.isFull),
    );
    // The leader hears of the followers' memory by gossip.
    await cluster.run(2000);
    assert(await fill(cluster, "c") > 0);
  });
});

Deno.test("the leader rejects puts when a follower with less memory is full", async () => {
  const options = {
    nodes: 3,
    partitions: 1,
    memoryMaxBytes: 4 * MEMORY_MAX_BYTES,
    memoryMaxBytesOf: { n2: MEMORY_MAX_BYTES },
  };
  await withIdleCluster(options, async (cluster) => {
    const apis = cluster.nodes.map(({ api }) => api);
    const [small] = apis.slice(2);
    await cluster.fetch(cluster.nodes[0], "/cluster/transfer", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ partition: 1, to: "n0" }),
    });
    const count = await fill(cluster, "a");
    const { isFull, fill: share } = small.stats().memory;
    // The report can take a tick, during which such a small limit is overshot noticeably.
    assert(isFull && share < 1.25, `memory usage is ${share} of the limit after ${count} values`);
    assertEquals(apis.map((api) => api.stats().memory.isFull), [false, false, true]);
    // Delete enough to cover the overshoot plus the margin that a full node must free.
    for (let i = 0; i < 48; i++) assertEquals(await ask(cluster, 0, "DELETE", `/key/a${i}`), "200");
    await cluster.until("memory is available", 10_000, () => !small.stats().memory.isFull);
    await cluster.run(3000);
    assertEquals(await ask(cluster, 0, "PUT", "/key/b", "v"), "201");
  });
});

Deno.test("overwriting a few keys never fills memory, because the watch history is trimmed", async () => {
  const options = { nodes: 3, partitions: 4, memoryMaxBytes: MEMORY_MAX_BYTES };
  await withIdleCluster(options, async (cluster) => {
    const apis = cluster.nodes.map(({ api }) => api);
    // Write three times the limit. Untrimmed, the four watch histories could use twice the limit.
    for (let i = 0; i < 500; i++) {
      const response = await ask(cluster, i % 3, "PUT", `/key/k${i % 8}`, VALUE);
      assertEquals(response, i < 8 ? "201" : "200", `write ${i}`);
    }
    for (const api of apis) assert(api.stats().memory.fill < 1);
  });
});
