// Rolling upgrades and rollbacks between an earlier version and this one, with real processes and
// wiped nodes. No write may be lost or applied twice, and replicas must not diverge.

import { assert, assertEquals } from "@std/assert";
import { deepStrictEqual } from "node:assert";
import { Redis } from "ioredis";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { connect, type Kv } from "../../src/client/mod.ts";
import { until } from "../../scripts/support/wait.ts";
import { clusterView, TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import {
  buildRelease,
  commitNamed,
  earlierCommit,
  PEER_RELEASES,
} from "../support/earlier_version.ts";
import { compareStates } from "./state_hashes.ts";

const WAIT_MS_MAX = 60_000;
const PARTITIONS = 3;
const COUNTERS = 6;
const PAUSE_MS = 150;
/** A low snapshot threshold, so that a wiped node must recover from a snapshot. */
const SNAPSHOT_LOG_BYTES = 1024 * 1024;

const commit = earlierCommit();
// Installing software cannot provide the history, so this is always a skip and never a failure.
if (commit === undefined) console.log("skipped: this clone's history has no earlier version");

/** Writes each kind of value, and enough data to trigger snapshots. */
async function seed(kv: Kv): Promise<Map<string, unknown>> {
  const values = new Map<string, unknown>([
    ["text", "plain"],
    ["json", { nested: [1, 2, { three: "ü" }] }],
    ["bytes", new Uint8Array([0, 1, 254, 255])],
    ["long", "compressible ".repeat(20_000)],
  ]);
  for (let i = 0; i < 40; i++) {
    const noise = crypto.getRandomValues(new Uint8Array(65_000)); // Incompressible data.
    values.set(`noise-${i}`, noise);
  }
  for (const [key, value] of values) await kv.set(key, value);
  await kv.set("leased", "for a day", { ttlMs: 86_400_000 });
  values.set("leased", "for a day");
  return values;
}

/** Increments counters by compare-and-swap until `stopped`, and returns their values. */
async function count(kv: Kv, stopped: () => boolean): Promise<number[]> {
  return await Promise.all(Array.from({ length: COUNTERS }, async (_, i) => {
    let counted = 0;
    while (!stopped()) {
      const { value, revision } = await kv.get<number>(`counter-${i}`);
      assertEquals(value ?? 0, counted, `counter-${i}`);
      const result = await kv.set(`counter-${i}`, counted + 1, { ifRevision: revision });
      assert(result.ok, "the counter has no other writer");
      counted++;
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
    return counted;
  }));
}

/** Sends a write with a fixed idempotency key, which every node must deduplicate. */
async function putOnce(node: TestNode): Promise<{ revision: number; replayed: boolean }> {
  const response = await fetch(`http://${node.http}/key/once`, {
    method: "PUT",
    headers: { "idempotency-key": "upgrade" },
    body: "done once",
  });
  assertEquals(response.status, 201);
  const { revision } = await response.json();
  return { revision, replayed: response.headers.get("pontoon-replayed") === "true" };
}

for (const { version, commit: name } of PEER_RELEASES) {
  const commit = commitNamed(name);
  Deno.test({
    name: `nodes of ${version} are replaced one by one`,
    ignore: commit === undefined,
    async fn() {
      const dir = buildRelease(commit!);
      await using cluster = TestCluster.start({
        nodes: 3,
        partitions: PARTITIONS,
        checkout: dir,
        flags: ["--snapshot-log-bytes", String(SNAPSHOT_LOG_BYTES)],
      });
      await cluster.ready(WAIT_MS_MAX);
      await using kv = await connect(cluster.nodes.map(({ http }) => http));
      const values = await seed(kv);
      const { revision } = await putOnce(cluster.nodes[0]);

      const read = async () => {
        for (const node of cluster.nodes) {
          assertEquals(await putOnce(node), { revision, replayed: true });
          await using own = await connect(node.http);
          for (const [key, value] of values) {
            // `assertEquals` compares bytes one by one, which takes seconds.
            deepStrictEqual((await own.get(key)).value, value, `${key} through ${node.name}`);
          }
        }
      };
      /** Replaces a node under writes, then stops the writes and compares all replicas. */
      const replace = async (node: TestNode, checkout: string | undefined, wipe = false) => {
        let stopped = false;
        const counting = count(kv, () => stopped).finally(() => stopped = true);
        try {
          cluster.signal(node, "SIGTERM");
          assertEquals((await node.process!.status).code, 0, `${node.name} stops gracefully`);
          if (wipe) Deno.removeSync(node.dataDir, { recursive: true });
          node.checkout = checkout;
          cluster.spawn(node);
          await cluster.ready(WAIT_MS_MAX);
          if (wipe) await settled(cluster);
        } finally {
          stopped = true;
        }
        for (const counted of await counting) assert(counted > 0);
        for (let i = 0; i < COUNTERS; i++) await kv.delete(`counter-${i}`);
        await read();
        await compareStates(cluster.nodes, PARTITIONS, WAIT_MS_MAX);
      };

      const [n1, n2, n3] = cluster.nodes;
      await read();
      await replace(n1, undefined, true); // Recovers from leaders of the earlier version.
      await replace(n2, undefined);
      await replace(n3, dir, true); // The earlier version recovers from the new one.
      await replace(n2, dir);
      await replace(n2, undefined);
      await replace(n3, undefined);
    },
  });
}

/** Counters that every transaction increments together. */
const LEDGER = Array.from({ length: 8 }, (_, i) => `ledger-${i}`);

/** Runs cross-partition `WATCH`, `MULTI` and `EXEC` through every node and counts the outcomes. */
class RedisLoad {
  /** Transactions that committed, by node. */
  readonly committed = new Map<TestNode, number>();
  /** Transactions that ended with an error or a lost connection. */
  unknown = 0;
  #isStopped = false;
  #round = 0;

  constructor(readonly nodes: readonly TestNode[]) {}

  get total(): number {
    return this.committed.values().reduce((sum, count) => sum + count, 0);
  }

  /** Runs `change` under load, and continues until every node has committed more transactions. */
  async during(change: () => Promise<unknown>): Promise<void> {
    this.#isStopped = false;
    const all = Promise.all(this.nodes.map((node) => this.#work(node)));
    all.catch(() => this.#isStopped = true);
    try {
      await change();
      const before = new Map(this.committed);
      const advanced = (node: TestNode) => this.committed.get(node)! >= (before.get(node) ?? 0) + 3;
      await until(
        "every node commits transactions",
        WAIT_MS_MAX,
        () => Promise.resolve(this.#isStopped || this.nodes.every(advanced)),
      );
    } finally {
      this.#isStopped = true;
      await all;
    }
  }

  async #work(node: TestNode): Promise<void> {
    while (!this.#isStopped) {
      const options = { lazyConnect: true, retryStrategy: null, enableOfflineQueue: false };
      const redis = new Redis(node.redis.plain, "127.0.0.1", options).on("error", () => {});
      try {
        let isOpen = await redis.connect().then(() => true, () => false);
        do {
          isOpen &&= await this.#transact(redis, node);
          await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
        } while (isOpen && !this.#isStopped);
      } finally {
        redis.disconnect();
      }
    }
  }

  /** Returns false after an error. */
  async #transact(redis: Redis, node: TestNode): Promise<boolean> {
    const watched = `absent-${this.#round++}`;
    if (await redis.watch(watched).catch(() => undefined) === undefined) return false;
    const multi = redis.multi().set(watched, "1");
    for (const key of LEDGER) multi.incr(key);
    const replies = await multi.exec().catch(() => undefined);
    if (replies === null) return true;
    if (replies === undefined) {
      this.unknown++;
      return false;
    }
    const counts = replies.slice(1).map(([error, count]) => error ?? count);
    assertEquals(counts, LEDGER.map(() => counts[0]), "the counters are equal");
    this.committed.set(node, (this.committed.get(node) ?? 0) + 1);
    return true;
  }
}

Deno.test({
  name: "an upgrade and a rollback under cross-partition Redis transactions keep replicas equal",
  ignore: commit === undefined,
  async fn() {
    const dir = buildRelease(commit!);
    await using cluster = TestCluster.start({
      nodes: 3,
      partitions: PARTITIONS,
      checkout: dir,
      redis: true,
    });
    await cluster.ready(WAIT_MS_MAX);
    const { nodes } = cluster;
    await using kv = await connect(nodes.map(({ http }) => http));
    assertEquals(new Set(LEDGER.map((key) => kv.partitionOf(key))).size, PARTITIONS);
    const load = new RedisLoad(nodes);
    const step = async (change: () => Promise<unknown>) => {
      await load.during(change);
      const counts = (await kv.getMany(LEDGER)).map(({ value }) => Number(value));
      assertEquals(counts, LEDGER.map(() => counts[0]));
      const { total, unknown } = load;
      const message = `${counts[0]} applied, ${total} acknowledged, ${unknown} unknown`;
      assert(counts[0] >= total && counts[0] <= total + unknown, message);
      await compareStates(nodes, PARTITIONS, WAIT_MS_MAX);
    };
    const replace = (node: TestNode, checkout: string | undefined) =>
      step(async () => {
        cluster.signal(node, "SIGTERM");
        assertEquals((await node.process!.status).code, 0, `${node.name} stops gracefully`);
        node.checkout = checkout;
        cluster.spawn(node);
        await cluster.ready(WAIT_MS_MAX);
      });

    // Upgrade all nodes, roll all of them back, and upgrade them again.
    for (const checkout of [undefined, dir, undefined]) {
      for (const node of nodes) await replace(node, checkout);
    }
    await step(() => raiseLevel(nodes));
    // A restart replays the prepares of both levels.
    await replace(nodes[0], undefined);
  },
});

function raiseLevel(nodes: readonly TestNode[]): Promise<unknown> {
  return until("every node is at the newest level", WAIT_MS_MAX, async () => {
    const response = await fetch(`http://${nodes[0].http}/cluster/level`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ action: "raise" }),
    });
    await response.body?.cancel();
    const views = await Promise.all(nodes.map(({ http }) => clusterView(http)));
    return views.every((view) => view?.featureLevel?.level === NEWEST_LEVEL);
  });
}

/** Waits until every partition has three voters and no move is in progress. */
function settled(cluster: TestCluster): Promise<unknown> {
  return until("every partition has its replicas", WAIT_MS_MAX, async () => {
    const views = await Promise.all(cluster.nodes.map(({ http }) => clusterView(http)));
    return views.every((view) =>
      view !== undefined && view.moves.length === 0 && view.members.length === 3 &&
      [0, 1, 2, 3].every((partition) => {
        const row = view.partitions.find((one) => one.partition === partition);
        return row?.health === "ok" &&
          row.replicas.filter(({ role }) => role === "voter").length === 3;
      })
    );
  });
}
