// Tests how a node learns the Redis addresses of the others, and the master names in use.

import { assertEquals } from "@std/assert";
import { ClusterTopology } from "../../src/redis/cluster_topology.ts";
import { FakeNode } from "../http/fake_node.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { spy } from "./doubles.ts";
import { joinCluster } from "./fake_cluster.ts";

Deno.test("a known address outlasts a missing report, but not a report without one", async () => {
  const node = new FakeNode();
  const clock = new VirtualClock({ runsDeferred: true, skipsUpToMs: 20 });
  const topology = new ClusterTopology(node, clock);
  const known = new Map([["a", { report: { redis: "a:7" } }]]);
  for (
    const [reports, count] of [[known, 1], [new Map(), 1], [new Map([["a", { report: {} }]]), 0]]
  ) {
    node.reportCollector.reports = () => reports;
    await topology.refresh();
    assertEquals(
      [topology.masters().length, clock.nowMs, topology.moved("far")],
      [count, 0, undefined],
    );
  }
});

Deno.test("a read replica lists itself, but no other read replica", async () => {
  for (const [nodeId, expected] of [["a", "abcd"], ["e", "abcde"]]) {
    const node = new FakeNode();
    joinCluster(node);
    node.cluster = spy({ ...node.cluster(), nodeId });
    const topology = new ClusterTopology(node, new VirtualClock({ runsDeferred: true }));
    await topology.refresh();
    assertEquals(topology.masters().map((master) => master.nodeId).join(""), expected);
  }
});
