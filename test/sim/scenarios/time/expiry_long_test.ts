// Tests key expiry when one node's wall clock is off by a day. Whether or not that node
// leads, keys must not expire early and must disappear within 200 ms of their deadline (invariants:
// partition-time, logical-expiry).

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const DAY_MS = 24 * 3600 * 1000;
const PARTITION = 1;
/** Maximum time until an expiry becomes visible, given a stable leader. */
const VISIBLE_MS = 200;
/** Upper bound on the time to commit an entry. */
const COMMIT_MS = 10;
/** Simulated time allowed for the reads of one check. */
const SLACK_MS = 40;

class Keys {
  readonly #cluster: IdleCluster;

  constructor(cluster: IdleCluster) {
    this.#cluster = cluster;
  }

  /** Puts a key and returns the simulated time of the acknowledgement. */
  async put(node: SimNode, key: string, ttlMs: number): Promise<number> {
    const path = `/key/${key}?ttl=${ttlMs / 1000}`;
    const response = await this.#cluster.fetch(node, path, { method: "PUT", body: "v" });
    assertEquals(response.status, 201);
    return this.#cluster.scheduler.nowMs;
  }

  async exists(node: SimNode, key: string): Promise<boolean> {
    const { status } = await this.#cluster.fetch(node, `/key/${key}`);
    assert(status === 200 || status === 404, `${status}`);
    return status === 200;
  }

  /** Puts a key and asserts that every node serves it for its TTL and no longer. */
  async assertExpiresOnTime(key: string, ttlMs: number): Promise<void> {
    const { nodes, scheduler } = this.#cluster;
    const putMs = await this.put(nodes[0], key, ttlMs);
    await this.#cluster.run(ttlMs - 100);
    for (const node of nodes) assert(await this.exists(node, key), `${key} expired early`);
    assert(scheduler.nowMs < putMs + ttlMs, "the reads took too long");
    await this.#cluster.run(putMs + ttlMs + VISIBLE_MS - scheduler.nowMs);
    for (const node of nodes) assert(!await this.exists(node, key), `${key} did not expire`);
    assert(
      scheduler.nowMs < putMs + ttlMs + VISIBLE_MS + SLACK_MS,
      "the reads took too long",
    );
  }
}

async function transferLeadership(cluster: IdleCluster, to: SimNode): Promise<void> {
  await cluster.fetch(cluster.findLeader(PARTITION)!, "/cluster/transfer", {
    method: "POST",
    body: JSON.stringify({ partition: PARTITION, to: to.name }),
    headers: { "content-type": "application/json" },
  });
  await cluster.until(
    `${to.name} leads`,
    5000,
    () => to.process!.running!.node.hosting!.data(PARTITION)!.replica.isLeader,
  );
}

Deno.test("a key expires at its deadline rather than at the next tick", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { scheduler } = cluster;
    const keys = new Keys(cluster);
    const leader = cluster.findLeader(PARTITION)!;
    const { store } = leader.process!.running!.node.hosting!.data(PARTITION)!.data;
    for (let ttlMs = 100; ttlMs < 150; ttlMs += 7) {
      const putMs = await keys.put(leader, "k", ttlMs);
      await scheduler.runUntil("the key has expired", 1000, () => store.get("k") === undefined);
      const lateMs = scheduler.nowMs - putMs - ttlMs;
      assert(lateMs > -COMMIT_MS && lateMs < COMMIT_MS, `${lateMs} ms late`);
    }
  });
});

for (const offsetMs of [DAY_MS, -DAY_MS]) {
  const skew = offsetMs > 0 ? "a day ahead" : "a day behind";
  Deno.test(`TTLs are honoured across leader changes when one wall clock is ${skew}`, async () => {
    await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
      const keys = new Keys(cluster);
      const first = cluster.findLeader(PARTITION)!;
      const skewed = cluster.nodes.find((node) => node !== first)!;
      skewed.jumpWall(offsetMs);
      await keys.put(first, "steady", 3_600_000);
      await keys.assertExpiresOnTime("before", 3000);
      const putMs = await keys.put(first, "across", 4000);
      await transferLeadership(cluster, skewed);
      await cluster.run(putMs + 3900 - cluster.scheduler.nowMs);
      assert(await keys.exists(first, "across"), "the key expired early under the new leader");
      await cluster.run(1000);
      assert(!await keys.exists(first, "across"), "the key did not expire under the new leader");
      await keys.assertExpiresOnTime("while", 2000);
      await transferLeadership(cluster, first);
      await keys.assertExpiresOnTime("after", 2000);
      assert(await keys.exists(skewed, "steady"), "a key with a one-hour TTL expired");
    });
  });
}

/** Fetches `path` and returns the response body. */
async function fetchText(cluster: IdleCluster, node: SimNode, path: string): Promise<string> {
  const response = await cluster.fetch(node, path);
  let text: string | undefined;
  response.text().then((read) => text = read);
  await cluster.until(`the body of ${path}`, 1000, () => text !== undefined);
  return text!;
}

Deno.test("the reported TTL counts down in an idle partition", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const keys = new Keys(cluster);
    const putMs = await keys.put(cluster.nodes[0], "k", 20_000);
    for (const idleMs of [15_000, 1000]) {
      await cluster.run(idleMs);
      for (const node of cluster.nodes) {
        for (const path of ["/key/k", "/key/k?consistency=stale", "/keys", "/keys?keysOnly"]) {
          const text = await fetchText(cluster, node, path);
          const ttlMs = Number(/"ttlMs":(\d+)/.exec(text)?.[1]);
          const remainingMs = putMs + 20_000 - cluster.scheduler.nowMs;
          // A follower observes an entry's timestamp only at its next tick.
          assert(
            Math.abs(ttlMs - remainingMs) < 100,
            `${node.name} ${path}: TTL is ${ttlMs}, expected ${remainingMs}`,
          );
        }
      }
    }
  });
});

Deno.test("keys do not expire early after a leader was elected with a slow disk", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const keys = new Keys(cluster);
    const slow = cluster.nodes.find((node) => node !== cluster.findLeader(PARTITION)!)!;
    const other = cluster.nodes.find((node) => node !== slow)!;
    // The other votes arrive long before the candidate's own vote is durable.
    slow.slowSyncs(400, 1000);
    await transferLeadership(cluster, slow);
    await cluster.run(1000);
    const putMs = await keys.put(slow, "k", 2000);
    await transferLeadership(cluster, other);
    await cluster.run(putMs + 1900 - cluster.scheduler.nowMs);
    assert(await keys.exists(slow, "k"), "the key expired early under the next leader");
  });
});

Deno.test("a busy leader whose own disk hangs serves no expired key", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const leader = cluster.findLeader(PARTITION)!;
    const { process, config } = cluster.nodes.find((node) => node !== leader)!;
    const send = (key: string, init: RequestInit) =>
      new Promise<Response>((resolve) => {
        const request = new Request(`http://${config.http}/key/${key}`, init);
        process!.incarnation.run(() => resolve(process!.handler!(request)));
      });
    await new Keys(cluster).put(leader, "k", 700);
    for (let writer = 0; writer < 16; writer++) {
      const write = async () => {
        await send(`w${writer}`, { method: "PUT", body: "v" });
        cluster.scheduler.schedule(25 + 5 * writer, write);
      };
      void write();
    }
    await cluster.run(400);
    leader.slowSyncs(30_000, 30_000);
    await cluster.run(300);
    const reads = [];
    for (; reads.length < 10; await cluster.run(100)) {
      reads.push(send("k", { headers: { "pontoon-timeout-ms": "600" } }));
    }
    const responses = await cluster.scheduler.settle(Promise.all(reads));
    assertEquals(responses.map(({ status }) => status), reads.map(() => 404));
  });
});
