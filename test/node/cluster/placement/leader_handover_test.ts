// Tests of when an impaired or stopping node transfers its leaderships, and to which node.

import { assertEquals } from "@std/assert";
import { ClusterHealth } from "../../../../src/node/cluster/health/cluster_health.ts";
import { LeaderHandover } from "../../../../src/node/cluster/placement/leader_handover.ts";
import { transferLeaderships } from "../../../../src/node/cluster/placement/leadership_drain.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const NODES = ["a", "b", "c"];

/** Creates the replicas of node a. It leads one group, in which b has a longer log than c. */
function createHosting(onTransfer: (to: string) => void) {
  const progress = [1, 2, 3].map((id) => ({ id, recentActive: true, match: 10 - id }));
  const replica = {
    isLeader: true,
    core: { id: 1, committed: 8, status: () => ({ progress, config: { incoming: [1, 2, 3] } }) },
    isUnfitToLead: () => false,
    transferLeadership: (id: number) => onTransfer(NODES[id - 1]),
  };
  const hosted = [
    { kind: "damaged" },
    { kind: "data", partition: 0, replica: { ...replica, isLeader: false } },
    { kind: "data", partition: 0, replica },
  ];
  return { hosting: { all: () => hosted }, replica, progress };
}

/** Ticks every 50 ms for 4 s. Each word of `faults`, such as `slow:a`, impairs one node or link. */
function listTransfers(faults: string, voterCount = 3): string {
  const has = (fault: string, id: string) => faults.split(" ").includes(`${fault}:${id}`);
  const clock = new VirtualClock();
  const transfers: string[] = [];
  const members = NODES.map((nodeId) => ({ nodeId }));
  const deps = {
    clock,
    nodeId: "a",
    hosting: createHosting((to) => transfers.push(`${to}@${clock.nowMs}`)).hosting,
    wal: { diskSlow: has("slow", "a"), diskLow: has("full", "a") },
    peerShortages: { findDiskRoomBytes: (id) => has("noticed", id) ? 0 : undefined },
    cpuPressure: { isSlow: (id) => has("cpu", id) },
    liveness: { isFull: (id: string) => has("full", id) },
    memberPolls: {
      isSlow: (id: string) => has("slow", id) || has("cpu", id),
      isStalled: (id: string) => has("stalled", id),
    },
    linkCosts: {
      lasting: () => new Set(NODES.filter((id) => has("relayed", id) || has("cut", id))),
      of: (id: string) =>
        has("old", id) ? undefined : { unusable: +has("cut", id), relayed: +has("relayed", id) },
      reaches: (from: string, to: string) => from === to || !has("isolated", from),
    },
    topology: {
      map: { members, partitions: [{ replicas: members.slice(0, voterCount) }] },
      member: (id: string) => ({ state: has("leaving", id) ? "leaving" : "active" }),
      nodeOf: (_: number, id: number) => NODES[id - 1],
    },
  };
  const handover = new LeaderHandover({ ...deps, health: new ClusterHealth(deps) });
  for (clock.nowMs = 0; clock.nowMs < 4000; clock.nowMs += 50) handover.tick();
  return transfers.join();
}

Deno.test("leadership goes only to a less impaired voter that can win an election", () => {
  const rows = [
    ["cpu:a", "b"],
    ["cpu:a cpu:b", "c"],
    ["slow:a slow:b", "c"],
    ["slow:a slow:b slow:c", ""],
    ["slow:a full:b", "c"],
    ["slow:a noticed:b", "c"],
    ["full:a", "b"],
    ["full:a slow:b", "b"],
    // c lacks a committed entry.
    ["full:a full:b", ""],
    ["slow:a stalled:b", "c"],
    ["slow:a leaving:b", "c"],
    ["slow:a cut:b", "c"],
    ["slow:a relayed:b", "b"],
    ["cut:a slow:b", "b"],
    ["relayed:a old:b", "c"],
    ["slow:a isolated:b", "c"],
    ["slow:a stalled:a stalled:c", ""],
  ];
  for (const [faults, to] of rows) assertEquals(listTransfers(faults).slice(0, 1), to, faults);
});

Deno.test("half of the votes cannot win an election", () => {
  assertEquals(listTransfers("slow:a stalled:a slow:c stalled:c", 2), "");
});

Deno.test("a transfer in progress keeps its target, unless that target may not lead", () => {
  const targets = [];
  const { hosting, replica, progress } = createHosting((to) => targets.push(to));
  replica.core.leadTransferee = 3;
  transferLeaderships(hosting);
  transferLeaderships(hosting, (_, id) => id !== 3);
  progress[2].recentActive = false;
  transferLeaderships(hosting);
  assertEquals(targets, ["c", "b", "b"]);
});
