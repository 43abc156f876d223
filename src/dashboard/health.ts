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
import { dataPartitions, type Finding, type Tone } from "./finding.ts";
import {
  busyMembers,
  farMembers,
  fewNodes,
  fewPartitions,
  leavingMembers,
  mixedVersions,
  movesInProgress,
  unfitMoves,
  wrongClocks,
} from "./notices.ts";
import {
  brokenLinks,
  describeTolerance,
  lostZones,
  narrowLinks,
  reducedRedundancy,
  saturatedLinks,
  stalledDisks,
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
/** Grace period in which a newly started node discovers its peers and the leaders. */
const STARTUP_GRACE_MS = 10_000;

export function summarizeHealth(whole: DashboardView): Health {
  const starting = startupStatus(whole);
  if (starting !== undefined) return { tone: "busy", ...starting, more: [] };
  const view = withoutReadReplicas(whole);
  const outages = leaderless(view);
  // Among findings of one tone, causes come before their effects.
  const findings = [
    ...lostZones(view, outages.every(({ tone }) => tone !== "broken")),
    ...brokenLinks(view),
    ...narrowLinks(view),
    ...stalledDisks(view),
    ...outages,
    ...lockedKeys(view),
    ...unreachableMembers(view),
    ...fullDisks(view),
    ...fullMemories(view),
    ...unfitMoves(view),
    ...damagedReplicas(view),
    ...tieringFaults(whole),
    ...saturatedLinks(whole),
    ...laggingReplicas(view),
    ...slowDisks(view),
    ...reducedRedundancy(view),
    ...readReplicaFaults(whole),
    ...leavingMembers(whole),
    ...movesInProgress(view),
    ...unknownMembers(view),
    ...zoneAtRisk(view),
    ...wrongClocks(whole),
    ...busyMembers(view),
    ...farMembers(view),
    ...mixedVersions(whole),
    ...fewNodes(view),
    ...fewPartitions(view),
  ].sort((a, b) => ORDER.indexOf(a.tone) - ORDER.indexOf(b.tone));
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
  return {
    tone: "well",
    sentence: view.tolerance?.isSingleNode
      ? "The cluster is healthy, with one copy of the data."
      : "The cluster is healthy.",
    doing: `${counted(view.members.length, "node")} and ${
      counted(partitions, "partition")
    }; every partition has a leader, and every replica keeps up with it. ${describeTolerance(view)}`
      .trim(),
  };
}
