// Runs all health checks on a dashboard view and summarizes the result: the most severe problem,
// its duration, and the cluster's response.

import {
  damagedReplicas,
  fullDisks,
  fullMemories,
  laggingReplicas,
  leaderless,
  lockedKeys,
  slowDisks,
  tieringFaults,
  unreachableMembers,
} from "./faults.ts";
import {
  capitalize,
  dataPartitions,
  type Finding,
  STARTUP_GRACE_MS,
  type Tone,
} from "./finding.ts";
import {
  absentEdges,
  farMembers,
  fewNodes,
  fewPartitions,
  joiningMembers,
  leavingMembers,
  mixedVersions,
  movesInProgress,
  troubledOutboxes,
  wrongClocks,
} from "./notices.ts";
import {
  describeTolerance,
  lostZones,
  saturatedLinks,
  sharedConditions,
  unknownMembers,
  zoneAtRisk,
} from "./partial_failures.ts";
import { readReplicaFaults, withoutReadReplicas } from "./read_replicas.ts";
import type { DashboardView } from "./view.ts";
import { counted } from "./format.ts";

export type { Tone } from "./finding.ts";

interface Health {
  readonly tone: Tone;
  /** Headline: the most severe finding, or a statement that the cluster is healthy. */
  readonly sentence: string;
  readonly doing: string;
  readonly forMs?: number;
  /** The remaining findings, most severe first. */
  readonly more: readonly Finding[];
}

const ORDER: readonly Tone[] = ["broken", "degraded", "busy", "note", "well"];

export function summarizeHealth(whole: DashboardView): Health {
  const starting = startupStatus(whole);
  if (starting !== undefined) return { tone: "busy", ...starting, more: [] };
  const view = withoutReadReplicas(whole);
  const outages = leaderless(view);
  // Among findings of one tone, causes come before their effects.
  const found = [
    ...lostZones(view, outages.every(({ tone }) => tone !== "broken")),
    ...sharedConditions(view, "brokenLinks", "narrowLinks", "stalledDisks"),
    ...outages,
    ...lockedKeys(view),
    ...unreachableMembers(view),
    ...fullDisks(view),
    ...fullMemories(view),
    ...sharedConditions(view, "unfitMoves"),
    ...damagedReplicas(view),
    ...tieringFaults(whole),
    ...saturatedLinks(whole),
    ...laggingReplicas(view),
    ...slowDisks(view),
    ...sharedConditions(view, "slowFollowers", "stalledMoves", "belowReplication"),
    ...readReplicaFaults(whole),
    ...leavingMembers(whole),
    ...movesInProgress(view),
    ...joiningMembers(view),
    ...unknownMembers(view),
    ...troubledOutboxes(view),
    ...absentEdges(view),
    ...zoneAtRisk(view),
    ...wrongClocks(whole),
    ...sharedConditions(view, "overloaded", "slowCpus"),
    ...farMembers(view),
    ...mixedVersions(whole),
    ...fewNodes(view),
    ...fewPartitions(view),
  ].sort((a, b) => ORDER.indexOf(a.tone) - ORDER.indexOf(b.tone));
  const isServing = found.every(({ tone }) => tone !== "broken");
  const findings = found.map((finding) =>
    isServing && finding.reassurance !== undefined
      ? { ...finding, doing: `${finding.doing} ${finding.reassurance}`.trim() }
      : finding
  );
  const [first, ...more] = findings;
  if (first === undefined || first.tone === "note") {
    return { ...healthySummary(whole), more: findings };
  }
  return { tone: first.tone, sentence: first.what, doing: first.doing, forMs: first.forMs, more };
}

/** Describes this node's own startup, during which its incomplete view would raise false alarms. */
function startupStatus(view: DashboardView): { sentence: string; doing: string } | undefined {
  if (view.waitsFor?.startsWith("loading")) {
    return {
      sentence: "This node is loading its data.",
      doing: "It accepts requests once loading is complete; the other nodes serve until then.",
    };
  }
  const uptimeMs = view.members.find(({ isSelf }) => isSelf)?.uptimeMs ?? Infinity;
  if (view.waitsFor === undefined || uptimeMs >= STARTUP_GRACE_MS) return undefined;
  return {
    sentence: "This node has just started.",
    doing: "It is connecting to the other nodes and catching up.",
  };
}

function healthySummary(view: DashboardView): { tone: Tone; sentence: string; doing: string } {
  const partitions = dataPartitions(view).length;
  if (partitions === 0) {
    return {
      tone: "busy",
      sentence: "This node does not belong to a cluster yet.",
      doing: "It is waiting for the other initial members, or for the cluster that it should join.",
    };
  }
  // The margin comes from reports of another age than the leaders, and applies stricter rules.
  const { failures = 1, limit = "" } = view.tolerance?.tolerates.node ?? {};
  if (failures < 0) {
    return {
      tone: "degraded",
      sentence: `${capitalize(limit)}.`,
      doing: "Its replicas respond, but too few of them are up to date.",
    };
  }
  const isSettled = failures > 0 && view.partitions.every(({ leader }) => leader !== undefined);
  return {
    tone: "well",
    sentence: view.tolerance?.isSingleNode
      ? "The cluster is healthy, with one copy of the data."
      : "The cluster is healthy.",
    doing: `${counted(view.members.length, "node")} and ${counted(partitions, "partition")}${
      isSettled ? "; every partition has a leader, and every replica keeps up with it" : ""
    }. ${describeTolerance(view)}`.trim(),
  };
}
