// Tests how `composeView()` merges local state with peer reports: leaders, lag, moves and clock
// skew.

import { assertEquals } from "@std/assert";
import { composeView, type ViewInputs } from "../../src/http/dashboard/build_view.ts";
import type { ReplicaReport } from "../../src/node/report/node_report.ts";
import type { ClusterView } from "../../src/node/service.ts";

const NODES = ["a", "b", "c"];

function clusterOf(change: Partial<ClusterView> = {}): ClusterView {
  return {
    clusterId: "c",
    nodeId: "a",
    name: "n1",
    version: "1",
    epoch: 5,
    featureLevel: { level: 1, newest: 1, heldBackBy: [] },
    members: [...NODES, "k"].map((nodeId, i) => ({
      nodeId,
      name: nodeId === "k" ? "n10" : `n${i + 1}`,
      http: "h:1",
      peer: "h:2",
      state: "active" as const,
      replicas: 1,
      weight: 1,
      reachable: true,
      ...(nodeId === "a" ? {} : { gossip: "alive" as const, gossipForMs: 50 }),
    })).reverse(),
    partitions: [],
    routing: [{ partition: 1, slots: [[0, 16384]], replicas: NODES, leader: "a" }],
    moves: [],
    ...change,
  };
}

function replica(change: Partial<ReplicaReport> = {}): ReplicaReport {
  return {
    partition: 1,
    replicaId: 1,
    role: "voter",
    term: 2,
    commitIndex: 10,
    unapplied: 0,
    ...change,
  };
}

function partsOf(
  replicas: Readonly<Record<string, ReplicaReport>>,
  change: Partial<ClusterView> = {},
  ages: Readonly<Record<string, number>> = {},
): ViewInputs {
  const reports = new Map(
    Object.entries(replicas).map(([nodeId, one]) => [nodeId, {
      ageMs: ages[nodeId] ?? 0,
      report: { replicas: [one], sends: [], deadAfterMs: 60_000, uptimeMs: 9.5 },
    }]),
  );
  return {
    cluster: clusterOf(change),
    figures: {
      requestsInFlight: 0,
      logBytes: 1,
      diskFreeBytes: 2,
      diskLow: false,
      links: [],
      partitions: [],
    },
    reports: reports as unknown as ViewInputs["reports"],
    happenings: [],
    nowMs: 77,
  };
}

Deno.test("composeView() sorts members in natural order and marks the serving node", () => {
  const { members, atMs } = composeView(partsOf({}));
  assertEquals(members.map(({ name }) => name), ["n1", "n2", "n3", "n10"]);
  assertEquals(members.map(({ isSelf }) => isSelf), [true, false, false, false]);
  assertEquals([atMs, members[0].uptimeMs, members[0].leads], [77, undefined, 1]);
});

Deno.test("composeView() takes the leader and lag from the highest term", () => {
  const { partitions: [row], members } = composeView(partsOf({
    a: replica({ role: "leader", term: 2, behind: { b: 99 } }),
    b: replica({ role: "leader", term: 3, behind: { a: 7 }, commitIndex: 12 }),
    c: replica({ unapplied: 4, term: 3 }),
  }));
  assertEquals([row.leader, row.term, row.commitIndex], [1, 3, 12]);
  assertEquals(row.replicas.map(({ role, behind }) => [role, behind]), [
    ["voter", 7],
    ["leader", 0],
    ["voter", 0],
  ]);
  assertEquals(row.replicas[2].unapplied, 4);
  assertEquals(members.map(({ leads }) => leads), [0, 1, 0, 0]);
});

Deno.test("composeView() ignores stale reports", () => {
  const { partitions: [row], members } = composeView(partsOf(
    { a: replica(), b: replica({ role: "leader", term: 9 }) },
    { routing: [{ partition: 1, slots: [[0, 16384]], replicas: NODES }] },
    { b: 6000 },
  ));
  assertEquals(
    [row.leader, row.replicas[1].behind, row.replicas[1].unapplied],
    [undefined, undefined, undefined],
  );
  assertEquals([members[0].uptimeMs, members[1].uptimeMs], [10, undefined]);
});

Deno.test("composeView() reports a move's snapshot progress", () => {
  const parts = partsOf(
    { a: replica({ role: "leader", behind: { k: 500 } }) },
    {
      moves: [{
        partition: 1,
        beganEpoch: 4,
        adding: ["k"],
        removing: ["c"],
        phase: "learning",
        cancelled: false,
      }],
    },
  );
  const { report } = parts.reports.get("a")!;
  const sends = [{ partition: 1, to: "k", sentBytes: 5, sizeBytes: 20 }];
  const reports = new Map([["a", { ageMs: 0, report: { ...report, sends } }]]);
  // The lag exceeds the commit index and no snapshot is in flight, so the replica is empty.
  const { moves: [waiting] } = composeView(parts);
  assertEquals([waiting.empty, waiting.behind], [true, 500]);
  const { moves: [move], partitions: [row] } = composeView({ ...parts, reports });
  assertEquals(
    [move.to, move.from, move.sentBytes, move.sizeBytes, move.behind, move.empty],
    [["n10"], ["n3"], 5, 20, 500, undefined],
  );
  assertEquals(row.replicas.map(({ change }) => change), [
    undefined,
    undefined,
    "removing",
    "adding",
  ]);
  assertEquals(row.replicas[3].role, "learner");
});

Deno.test("composeView() computes clock skew from the median of at least three clocks", () => {
  const parts = partsOf({});
  const link = (to: string, wallOffsetMs: number | null) => ({
    to,
    up: true,
    queuedBytes: 0,
    writtenBytes: 0,
    readBytes: 0,
    droppedMessages: 0,
    roundTripMs: 1,
    wallOffsetMs,
  });
  const errors = (...links: ReturnType<typeof link>[]) =>
    composeView({ ...parts, figures: { ...parts.figures, links } }).members
      .map(({ clockErrorMs }) => clockErrorMs);
  // The serving node has the wrong clock.
  assertEquals(errors(link("n2", 60_000), link("n3", 60_010)), [-60_000, 0, 10, undefined]);
  assertEquals(errors(link("n2", 60_000), link("n3", null)), [
    undefined,
    undefined,
    undefined,
    undefined,
  ]);
});
