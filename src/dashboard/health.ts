// Runs all health checks on a dashboard view and summarizes the result: the most severe problem,
// its duration, and the cluster's response.

import {
  damagedReplicas,
  fullDisks,
  fullMemories,
  laggingReplicas,
  leaderless,
  lockedKeys,
  silentMembers,
  slowDisks,
} from "./faults.ts";
import { dataPartitions, type Finding, type Tone } from "./finding.ts";
import {
  farMembers,
  fewNodes,
  leavingMembers,
  movesUnderWay,
  versionsApart,
  wrongClocks,
} from "./notes.ts";
import type { DashboardView } from "./view.ts";
import { counted } from "./words.ts";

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
const FINDING_MS = 10_000;

export function healthOf(view: DashboardView): Health {
  const starting = ownStart(view);
  if (starting !== undefined) return { tone: "busy", ...starting, more: [] };
  const findings = [
    ...leaderless(view),
    ...lockedKeys(view),
    ...silentMembers(view),
    ...fullDisks(view),
    ...fullMemories(view),
    ...damagedReplicas(view),
    ...laggingReplicas(view),
    ...slowDisks(view),
    ...leavingMembers(view),
    ...movesUnderWay(view),
    ...wrongClocks(view),
    ...farMembers(view),
    ...versionsApart(view),
    ...fewNodes(view),
  ].sort((a, b) => ORDER.indexOf(a.tone) - ORDER.indexOf(b.tone));
  const [first, ...more] = findings;
  if (first === undefined || first.tone === "note") return { ...allWell(view), more: findings };
  return { tone: first.tone, sentence: first.what, doing: first.doing, forMs: first.forMs, more };
}

/** Describes this node's own startup, during which its incomplete view would raise false alarms. */
function ownStart(view: DashboardView): { sentence: string; doing: string } | undefined {
  if (view.waitsFor?.startsWith("loading")) {
    return {
      sentence: "This node is loading its data.",
      doing: "It takes requests when that is done; the other nodes serve meanwhile.",
    };
  }
  const uptimeMs = view.members.find(({ isSelf }) => isSelf)?.uptimeMs ?? Infinity;
  if (view.waitsFor === undefined || uptimeMs >= FINDING_MS) return undefined;
  return {
    sentence: "This node has just started.",
    doing: "It looks for the other nodes, and catches up with them.",
  };
}

function allWell(view: DashboardView): { tone: Tone; sentence: string; doing: string } {
  const partitions = dataPartitions(view).length;
  if (partitions === 0) {
    return {
      tone: "busy",
      sentence: "This node belongs to no cluster yet.",
      doing: "It waits for the other first nodes, or for the cluster it was told to join.",
    };
  }
  return {
    tone: "well",
    sentence: "All is well.",
    doing: `${counted(view.members.length, "node")} and ${
      counted(partitions, "partition")
    }; every partition has a leader, and every replica is up to date.`,
  };
}
