// Tests of the safe-to-stop check.

import { assertEquals, assertMatch } from "@std/assert";
import type { ReplicaReport } from "../../src/node/report/node_report.ts";
import { initialMap } from "../../src/partition/mod.ts";
import { stopBlocker } from "../../src/node/report/safe_to_stop.ts";

/** Returns a map with three members and one data partition of the given replication factor. */
function mapOf(replication: number) {
  const members = [1, 2, 3].map((n) => ({
    nodeId: String(n).repeat(32),
    name: `n${n}`,
    peer: `n${n}:1`,
    http: `n${n}:80`,
    weight: 1,
  }));
  const clusterId = "c".repeat(32);
  return initialMap({ level: 1, clusterId, replication, partitionCount: 1, members });
}

const MAP = mapOf(3);
const [, { replicas }] = MAP.partitions;

/**
 * Returns why the second member cannot be stopped. The first leads both groups, and `change` alters
 * the third's data replica.
 */
function obstacle(change: Partial<ReplicaReport>, behind: Record<string, number> = {}) {
  const reports = new Map(MAP.members.map((member, i) => {
    const reported = MAP.partitions.map(({ partition, replicas }): ReplicaReport => ({
      partition,
      replicaId: replicas.find((one) => one.nodeId === member.nodeId)!.replicaId,
      role: i === 0 ? "leader" : "voter",
      term: 3,
      commitIndex: 9,
      unapplied: 0,
      ...(i === 0 ? { behind } : {}),
      ...(i === 2 && partition === 1 ? change : {}),
    }));
    return [member.nodeId, reported] as const;
  }));
  return stopBlocker(MAP, MAP.members[1].nodeId, reports);
}

Deno.test("a node can be stopped if the other replicas are healthy", () => {
  assertEquals(obstacle({}), undefined);
  assertEquals(obstacle({}, { [MAP.members[2].nodeId]: 20 }), undefined, "a busy group");
});

Deno.test("a learner, or a lagging, damaged or replaced replica, does not count toward the quorum", () => {
  const lost = /partition 1 would lose its majority$/;
  assertMatch(obstacle({ role: "learner" }) ?? "", lost);
  assertMatch(obstacle({ trouble: "corrupt: x" }) ?? "", lost);
  assertMatch(obstacle({ replicaId: replicas.length + 9 }) ?? "", lost);
  assertMatch(obstacle({}, { [MAP.members[2].nodeId]: 5000 }) ?? "", lost);
});

Deno.test("the reason names an only replica and the members that did not respond", () => {
  const map = mapOf(1);
  const [{ nodeId: holder }] = map.partitions[1].replicas;
  const reports = new Map([[
    holder,
    [{
      partition: 1,
      replicaId: 1,
      role: "leader",
      term: 1,
      commitIndex: 1,
      unapplied: 0,
    }] satisfies ReplicaReport[],
  ]]);
  const text = stopBlocker(map, holder, reports) ?? "";
  assertMatch(text, /partition 1 would lose its last complete copy/);
  assertMatch(text, /No response from n\d, n\d$/);
});
