// The `Finding` type that the dashboard's health checks return, and helpers that they share.

import type { Condition } from "../base/views/conditions.ts";
import type { DashboardView, MemberRow, PartitionRow, ReplicaCell } from "./view.ts";

/** Grace period in which a newly started node discovers its peers and the leaders. */
export const STARTUP_GRACE_MS = 10_000;

/**
 * Severity of a finding. `broken`: some requests cannot be served. `degraded`: redundancy or
 * performance is reduced. `busy`: the cluster is reconfiguring. `note`: informational.
 */
export type Tone = "broken" | "degraded" | "busy" | "note" | "well";

export interface Finding {
  readonly tone: Tone;
  /** One-sentence description of the problem. */
  readonly what: string;
  /** Duration of the problem so far, if known. */
  readonly forMs?: number;
  /** The cluster's response, or advice for the operator. */
  readonly doing: string;
  /** A sentence that says that requests are served. It is left out while any are not. */
  readonly reassurance?: string;
  /** The affected partitions. */
  readonly partitions?: readonly number[];
  readonly members?: readonly string[];
}

/**
 * Reports whether a member is unreachable from this node, or suspect or dead according to gossip.
 */
export function isUnreachable({ isSelf, reachable, status }: MemberRow): boolean {
  return !isSelf && (!reachable || status !== "alive");
}

/** Names the state of a member for which `isUnreachable` holds. */
export function nameFailure({ reachable, status }: MemberRow): "suspect" | "unreachable" {
  return reachable && status === "suspect" ? "suspect" : "unreachable";
}

export function voters({ replicas }: PartitionRow): ReplicaCell[] {
  return replicas.filter(({ role, change }) => role !== "learner" && change !== "adding");
}

export function dataPartitions(view: DashboardView): PartitionRow[] {
  return view.partitions.filter(({ partition }) => partition !== 0);
}

/**
 * Returns the time in milliseconds since the latest event of `kind` on one of the named members.
 */
export function sinceLast(
  view: DashboardView,
  kind: string,
  names: readonly string[],
): number | undefined {
  const last = view.happenings.findLast((event) =>
    event.kind === kind && names.includes(event.member)
  );
  return last === undefined ? undefined : Math.max(0, view.atMs - last.atMs);
}

/** Reports whether a member is new, so that its links and its first replicas are still to come. */
export function isJoining(view: DashboardView, { name, state, replicas }: MemberRow): boolean {
  return state === "active" && replicas === 0 &&
    (sinceLast(view, "joined", [name]) ?? Infinity) < STARTUP_GRACE_MS;
}

export function capitalize(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}

/** Turns the texts of a condition into sentences. A member's name keeps its case. */
export function toFinding({ what, advice, members }: Condition, tone: Tone): Finding {
  const toSentence = (text: string) =>
    `${members.includes(text.split(/,? /, 1)[0]) ? text : capitalize(text)}.`;
  return { tone, what: toSentence(what), doing: toSentence(advice), members };
}
