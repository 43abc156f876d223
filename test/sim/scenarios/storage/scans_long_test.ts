// Tests multi-partition scans and polls: the peer requests that they send, and their results in
// mixed-version and degraded clusters.

import { assert, assertEquals } from "@std/assert";
import { RequestKind } from "../../../../src/node/peer/peer_codec.ts";
import { EventParser } from "../../../../src/client/watches/sse.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const KEYS = Array.from({ length: 120 }, (_, i) => `k${String(i).padStart(3, "0")}`);

// deno-lint-ignore no-explicit-any -- responses are untyped JSON
async function list(cluster: IdleCluster, node: SimNode, query: string): Promise<any> {
  const response = await cluster.fetch(node, `/keys?${query}`);
  assertEquals(response.status, 200);
  return await response.json();
}

async function keysOf(cluster: IdleCluster, node: SimNode, query: string): Promise<string[]> {
  const { keys } = await list(cluster, node, query);
  return keys.map(({ key }: { key: string }) => key);
}

/** Returns the kinds of the page requests that `node` sends while `body` runs. */
async function asked(node: SimNode, body: () => Promise<void>): Promise<number[]> {
  const { transport } = node.process!.running!.node;
  const request = transport.request.bind(transport);
  const kinds: number[] = [];
  transport.request = (to, bytes, ...rest) => {
    kinds.push(bytes[0]);
    return request(to, bytes, ...rest);
  };
  await body();
  transport.request = request;
  return kinds.filter((kind) =>
    kind === RequestKind.Page || kind === RequestKind.MultiPartitionPage
  );
}

Deno.test("a scan sends one request per node", async () => {
  await withCluster({ nodes: 3, partitions: 12, gathersLeaders: false }, async (cluster) => {
    const [first, second] = cluster.nodes;
    cluster.start();
    await cluster.settle();
    for (const key of KEYS) {
      await cluster.fetch(second, `/key/${key}`, { method: "PUT", body: key });
    }
    const kinds = await asked(first, async () => {
      assertEquals(await keysOf(cluster, first, "limit=10"), KEYS.slice(0, 10));
    });
    assertEquals(kinds, [RequestKind.MultiPartitionPage, RequestKind.MultiPartitionPage]);
    for (const node of cluster.nodes) {
      assertEquals(await keysOf(cluster, node, ""), KEYS);
      assertEquals(await keysOf(cluster, node, "reverse&start=k100"), KEYS.slice(100).reverse());
      assertEquals((await list(cluster, node, "countOnly")).count, KEYS.length);
    }
    // A stale scan reads local replicas without any peer request.
    const none = await asked(first, async () => {
      assertEquals(await keysOf(cluster, first, "consistency=stale"), KEYS);
    });
    assertEquals(none, []);
  });
});

Deno.test("bounded-staleness scans query each node once for the indexes of all its leaders", async () => {
  await withIdleCluster({ nodes: 3, partitions: 12, gathersLeaders: false }, async (cluster) => {
    const [first] = cluster.nodes;
    const bounded = "consistency=stale&maxStaleness=500";
    const kinds = await asked(first, async () => {
      await list(cluster, first, bounded);
      await cluster.run(100);
    });
    // Expect two page requests, since no replica is known to be fresh, and two freshness probes.
    assertEquals(kinds, Array.from({ length: 4 }, () => RequestKind.MultiPartitionPage));
    assertEquals(await asked(first, () => list(cluster, first, bounded)), []);
  });
});

Deno.test("a poll skips partitions that have lost their majority, with little extra delay", async () => {
  await withIdleCluster({ nodes: 5, partitions: 8 }, async (cluster) => {
    const [requested, ...others] = cluster.nodes;
    const { watchCursor } = await list(cluster, requested, "");
    const lost = others.slice(0, 2);
    const ids = new Map(cluster.view(requested).members.map(({ name, nodeId }) => [name, nodeId]));
    const gone = new Set(lost.map(({ name }) => ids.get(name)!));
    const living = cluster.view(requested).routing
      .filter(({ replicas }) => replicas.filter((id) => gone.has(id)).length < 2)
      .map(({ partition }) => String(partition));
    assert(living.length > 0 && living.length < 8, `${living}`);
    for (const node of lost) node.crash();
    await cluster.run(5000);
    const startedMs = cluster.scheduler.nowMs;
    const path = `/watch?prefix=&until=now&after=${watchCursor}`;
    const response = await cluster.fetch(requested, path, {
      headers: { "pontoon-timeout-ms": "10000" },
    });
    assert(
      cluster.scheduler.nowMs - startedMs < 2500,
      "the poll waited for the unavailable partitions",
    );
    const end = new EventParser().push(await response.text()).at(-1)!;
    assertEquals([end.event, Object.keys(JSON.parse(end.data).applied)], ["end", living]);
  });
});
