// Tests stale reads. They must respect their staleness bound, even on a partitioned replica or a
// deposed leader, and never be older than what their session has seen.
// See `docs/reference/http/keys.md`.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";

const PARTITION = 1;

interface Read {
  readonly status: number;
  readonly value: string;
  /** Whether the replica served the read locally instead of falling back to the leader. */
  readonly local: boolean;
  readonly ageMs: number | undefined;
  readonly index: number;
}

async function read(
  cluster: IdleCluster,
  node: SimNode,
  query: string,
  headers: HeadersInit = {},
): Promise<Read> {
  const response = await cluster.fetch(node, `/key/k?raw&consistency=stale${query}`, {
    headers: { "pontoon-timeout-ms": "500", ...headers },
  });
  const age = response.headers.get("pontoon-staleness-ms");
  const appliedAt = response.headers.get("pontoon-applied-at");
  return {
    status: response.status,
    value: response.ok ? await response.text() : "",
    local: appliedAt !== null,
    ageMs: age === null ? undefined : Number(age),
    index: Number(appliedAt ?? response.headers.get("pontoon-applied")),
  };
}

/** Puts a value and returns the index at which it was applied. */
async function put(cluster: IdleCluster, node: SimNode, value: string): Promise<number> {
  const response = await cluster.fetch(node, "/key/k", { method: "PUT", body: value });
  assert(response.ok, `${response.status}`);
  return Number(response.headers.get("pontoon-applied"));
}

Deno.test("a partitioned replica serves unbounded stale reads but rejects bounded ones", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const leader = cluster.findLeader(PARTITION)!;
    const [cut, other] = cluster.nodes.filter((node) => node !== leader);
    await put(cluster, leader, "1");
    // The first read falls back to the leader and starts the replica's freshness probes.
    assertEquals((await read(cluster, cut, "&maxStaleness=300")).local, false);
    await cluster.run(500);
    const fresh = await read(cluster, cut, "&maxStaleness=300");
    assertEquals([fresh.value, fresh.local], ["1", true]);
    assert(fresh.ageMs! <= 300, `${fresh.ageMs}`);
    cluster.network.partition([cut.name], [leader.name, other.name]);
    await put(cluster, other, "2");
    await cluster.run(1000);
    const bounded = await read(cluster, cut, "&maxStaleness=300");
    assertEquals(bounded.status, 503);
    const unbounded = await read(cluster, cut, "");
    assertEquals([unbounded.value, unbounded.local], ["1", true]);
    assert(unbounded.ageMs! >= 1000, `${unbounded.ageMs}`);
  });
});

Deno.test("a deposed leader in a minority rejects bounded stale reads", async () => {
  await withIdleCluster({ nodes: 5, partitions: 1 }, async (cluster) => {
    const leader = cluster.findLeader(PARTITION)!;
    const others = cluster.nodes.filter((node) => node !== leader).map(({ name }) => name);
    await put(cluster, leader, "1");
    await read(cluster, leader, "&maxStaleness=300");
    await cluster.run(500);
    assertEquals((await read(cluster, leader, "&maxStaleness=300")).local, true);
    cluster.network.partition([leader.name], others);
    await cluster.run(310);
    // The node still believes that it leads, but its last quorum confirmation is older than the
    // bound.
    const response = await read(cluster, leader, "&maxStaleness=300");
    assertEquals(response.status, 503);
  });
});

Deno.test("stale reads in a session are monotonic and see the session's writes", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const random = new SeededRandom(7);
    let seen = 0;
    let local = 0;
    for (let i = 1; i <= 40; i++) {
      const value = String(i);
      seen = await put(cluster, cluster.nodes[random.int(3)], value);
      for (let j = 0; j < 3; j++) {
        const node = cluster.nodes[random.int(3)];
        const response = await read(cluster, node, "", { "pontoon-min-applied": String(seen) });
        assertEquals(response.value, value);
        assert(response.index >= seen, `${response.index} behind ${seen}`);
        seen = response.index;
        if (response.local) local++;
        await cluster.run(random.int(5));
      }
    }
    assert(local > 20, `only ${local} of 120 reads were served locally`);
  });
});

Deno.test("stale reads under write load are never older than their reported staleness", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { scheduler } = cluster;
    const random = new SeededRandom(11);
    /** Acknowledgement time of each value. */
    const acknowledgedMs: number[] = [];
    for (let i = 0; i < 150; i++) {
      await put(cluster, cluster.nodes[random.int(3)], String(i));
      acknowledgedMs[i] = scheduler.nowMs;
      if (random.int(10) === 0) {
        const [a, b] = [cluster.nodes[random.int(3)].name, cluster.nodes[random.int(3)].name];
        if (a !== b) cluster.network.clog(a, b, random.int(60));
      }
      const startMs = scheduler.nowMs;
      const response = await read(cluster, cluster.nodes[random.int(3)], "&maxStaleness=60");
      if (response.status !== 200) continue;
      const ageMs = response.local ? response.ageMs! : 0;
      assert(ageMs <= 60);
      // The read must include every write acknowledged at least `ageMs` before it started.
      const due = acknowledgedMs.findLastIndex((atMs) => atMs <= startMs - ageMs);
      assert(
        Number(response.value) >= due,
        `read ${response.value}, but ${due} was acknowledged at least ${ageMs} ms earlier`,
      );
    }
  });
});
