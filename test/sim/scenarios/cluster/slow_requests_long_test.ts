// Tests that the slow request log attributes latency to the right cause: the disk, replication or
// forwarding. Each test injects exactly one cause.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const SLOW_MS = 100;
const DELAY_MS = 300;

interface Line {
  readonly node: string;
  // deno-lint-ignore no-explicit-any -- log fields are untyped
  readonly fields: any;
}

function withLines(body: (cluster: IdleCluster, lines: Line[]) => Promise<void>): Promise<void> {
  const lines: Line[] = [];
  const options = {
    nodes: 3,
    partitions: 1,
    slowRequestMs: SLOW_MS,
    onLog: (node: string, message: string, fields: Record<string, unknown>) => {
      if (message === "slow request") lines.push({ node, fields });
    },
  };
  return withIdleCluster(options, async (cluster) => {
    lines.length = 0; // boot may be slow
    await body(cluster, lines);
  });
}

/** Returns the leader of the only partition, followed by the two followers. */
function rolesIn(cluster: IdleCluster): [SimNode, SimNode, SimNode] {
  const leads = (node: SimNode) =>
    cluster.replicas([node]).some(({ kind, replica }) => kind === "data" && replica.isLeader);
  const leader = cluster.nodes.find(leads)!;
  const [one, other] = cluster.nodes.filter((node) => node !== leader);
  return [leader, one, other];
}

async function put(cluster: IdleCluster, node: SimNode): Promise<void> {
  const { status } = await cluster.fetch(node, "/key/some%2Fkey", { method: "PUT", body: "v" });
  assert(status === 200 || status === 201, `${status}`);
}

Deno.test("a fast request is not logged", async () => {
  await withLines(async (cluster, lines) => {
    const [leader] = rolesIn(cluster);
    await put(cluster, leader);
    assertEquals((await cluster.fetch(leader, "/key/some%2Fkey")).status, 200);
    assertEquals(lines, []);
  });
});

Deno.test("latency from the leader's slow disk is attributed to fsync", async () => {
  await withLines(async (cluster, lines) => {
    const [leader, one] = rolesIn(cluster);
    leader.slowSyncs(DELAY_MS, 5000);
    one.slowSyncs(DELAY_MS, 5000);
    await put(cluster, leader);
    const [{ node, fields }] = lines;
    assertEquals([lines.length, node], [1, leader.name]);
    const { operation, target, status, partition, term, spent } = fields;
    assertEquals([operation, target, status, partition], ["put", "/key/some%2Fkey", 201, 1]);
    assert(term > 0 && spent.ledHere);
    assert(spent.fsyncMs >= DELAY_MS, JSON.stringify(spent));
    assert(spent.queueMs + spent.applyMs + spent.answerMs < 50, JSON.stringify(spent));
    assert(!JSON.stringify(fields).includes('"v"'), "values must never be logged");
  });
});

Deno.test("latency from slow links is attributed to replication for writes and ReadIndex for reads", async () => {
  await withLines(async (cluster, lines) => {
    const [leader, ...followers] = rolesIn(cluster);
    for (const { name } of followers) cluster.network.slow(leader.name, name, DELAY_MS);
    await put(cluster, leader);
    const { spent } = lines[0].fields;
    assert(spent.replicationMs >= DELAY_MS, JSON.stringify(spent));
    assert(spent.fsyncMs < 50, JSON.stringify(spent));
    lines.length = 0;
    assertEquals((await cluster.fetch(leader, "/key/some%2Fkey")).status, 200);
    const { operation, spent: read } = lines[0].fields;
    assertEquals(operation, "get");
    assert(read.readIndexMs >= DELAY_MS, JSON.stringify(read));
  });
});

Deno.test("a slow forwarded request is logged by both nodes, with the breakdown on the leader", async () => {
  await withLines(async (cluster, lines) => {
    const [leader, one, other] = rolesIn(cluster);
    for (const { name } of [one, other]) cluster.network.slow(leader.name, name, DELAY_MS);
    await put(cluster, one);
    const byNode = new Map(lines.map(({ node, fields }) => [node, fields]));
    assertEquals(byNode.get(one.name).spent, { ledHere: false });
    const { operation, from, spent } = byNode.get(leader.name);
    assertEquals([operation, from], ["peer write", one.process!.running!.node.nodeId]);
    assert(spent.replicationMs >= DELAY_MS, JSON.stringify(spent));
  });
});

Deno.test("the log is limited to ten lines per second and reports the number suppressed", async () => {
  await withLines(async (cluster, lines) => {
    const [leader, ...followers] = rolesIn(cluster);
    for (const { name } of followers) cluster.network.slow(leader.name, name, DELAY_MS);
    const { slowRequests } = leader.api;
    const request = { operation: "put", partition: 1, index: undefined, startedMs: 0 };
    for (let i = 0; i < 25; i++) slowRequests.record(request);
    assertEquals(lines.length, 10);
    await cluster.run(1100);
    slowRequests.record(request);
    assertEquals([lines.length, lines[10].fields.notTold], [11, 15]);
  });
});
