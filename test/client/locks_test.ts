// Checks the SDK's locks: requests per handover, FIFO order, and clusters without long polls.

import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Kv } from "../../src/client/mod.ts";
import { FakeCluster } from "./fake_cluster.ts";

const NAME = "job";

/**
 * Fake cluster with a running clock. It records the target of each
 * batched call.
 */
class Cluster extends FakeCluster implements Disposable {
  readonly asked: string[] = [];
  override showsBatches = true;
  readonly #tick = setInterval(() => this.api.scheduler.runFor(5), 1);

  override connect(): Promise<Kv> {
    const listening: typeof fetch = (url, init) => {
      if (String(url).endsWith("/calls")) {
        this.asked.push(...JSON.parse(init.body).calls.map(([, target]) => target));
      }
      return this.fetch(url, init);
    };
    return super.connect({ fetch: listening });
  }

  [Symbol.dispose](): void {
    clearInterval(this.#tick);
  }
}

/** Resolves when the wait queue has `count` entries. */
async function inLine({ api }: FakeCluster, count: number): Promise<void> {
  while (api.node.store.size < count) await new Promise((resolve) => setTimeout(resolve, 1));
}

Deno.test("a free lock takes one call, and a waiter is woken by one long poll", async () => {
  using cluster = new Cluster();
  await using kv = await cluster.connect();
  const first = await kv.lock(NAME);
  assertEquals(cluster.asked.splice(0), ["/txn"]);
  const next = kv.lock(NAME);
  while (cluster.asked.length < 2) await new Promise((resolve) => setTimeout(resolve, 1));
  await first.release();
  const second = await next;
  assert(second.token > first.token);
  assertEquals(cluster.asked, ["/txn", "/lock/wait", "/txn"]);
  await second.release();
});

Deno.test("a lock name can be almost as long as a key", async () => {
  using cluster = new Cluster();
  await using kv = await cluster.connect();
  const name = "x".repeat(4000);
  const first = await kv.lock(name);
  const next = kv.lock(name);
  await inLine(cluster, 2);
  await first.release();
  await (await next).release();
});

Deno.test("waiters acquire a lock in FIFO order", async () => {
  using cluster = new Cluster();
  await using kv = await cluster.connect();
  const first = await kv.lock(NAME);
  const tokens: number[] = [];
  const all = Array.from({ length: 9 }, async () => {
    await using lease = await kv.lock(NAME);
    tokens.push(lease.token);
  });
  await inLine(cluster, 10);
  await first.release();
  await Promise.all(all);
  assertEquals(tokens, tokens.toSorted((a, b) => a - b));
  assertEquals(tokens.length, 9);
});

Deno.test("a lock is handed over on a cluster without long polls", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const first = await kv.lock(NAME);
  const next = kv.lock(NAME);
  await inLine(cluster, 2);
  await first.release();
  await using second = await next;
  assert(second.token > first.token);
  await assertRejects(() => kv.lock(NAME, { timeoutMs: 100 }));
});

Deno.test("a waiter whose entry is removed rejoins the queue", async () => {
  using cluster = new Cluster();
  await using kv = await cluster.connect();
  const first = await kv.lock(NAME);
  const next = kv.lock(NAME);
  await inLine(cluster, 2);
  // Remove the entry, as a node does when the waiter disconnects.
  const [, { key }] = await Array.fromAsync(kv.list({ prefix: "{lock/job}/" }));
  await kv.delete(key);
  await first.release();
  await (await next).release();
});

Deno.test("close() rejects a pending lock()", async () => {
  using cluster = new Cluster();
  await using holder = await cluster.connect();
  await using _held = await holder.lock(NAME);
  const kv = await cluster.connect();
  const waiting = assertRejects(() => kv.lock(NAME), Error, "closed");
  await inLine(cluster, 2);
  await kv.close();
  await waiting;
});
