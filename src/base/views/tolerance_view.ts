// The fault tolerance of a cluster, as `GET /cluster/status`, the CLI and the dashboard show it.

import type { OverloadView } from "./overload_view.ts";

/** The kinds of unit that fail as a whole. */
export const FAILURE_DOMAINS = ["node", "host", "zone"] as const;
export type FailureDomain = typeof FAILURE_DOMAINS[number];

export interface Margin {
  /**
   * Number of further units, in any combination, that can fail while every group stays writable. It
   * is -1 if a group is unavailable already.
   */
  readonly failures: number;
  /** An example of one failure more, and its consequence. */
  readonly limit: string;
}

/** Two responding members without a direct link in at least one direction. */
export interface BrokenLinkView {
  readonly between: readonly [string, string];
  /** Whether they reach each other through a third member. */
  readonly isRelayed: boolean;
  readonly forMs: number;
}

export interface ReplicationShortfall {
  /** Number of data partitions that are below the replication factor. */
  readonly partitions: number;
  /** The fewest voters on living members that one of them has. */
  readonly voters: number;
  readonly replication: number;
}

/** Members appear by name. */
export interface ToleranceView {
  /** The margins. `host` and `zone` are present if a member has such a label. */
  readonly tolerates: { readonly node: Margin; readonly host?: Margin; readonly zone?: Margin };
  readonly brokenLinks: readonly BrokenLinkView[];
  /** Members that have given up the lead, because their links `to` others were too narrow. */
  readonly narrowLinks?: readonly { readonly name: string; readonly to: readonly string[] }[];
  readonly stalledDisks: readonly string[];
  /** Members that lack the disk space for a write, and do not count. Absent if none does. */
  readonly fullDisks?: readonly string[];
  /** Members that cannot keep up with a partition's log, and do not count. Absent if none is. */
  readonly slowFollowers?: readonly string[];
  /** The members at which requests wait for CPU time or memory, if there are any. */
  readonly overloaded?: readonly ({ readonly name: string } & OverloadView)[];
  /** The members that have much less CPU time than the others, if there are any. */
  readonly slowCpus?: readonly string[];
  /** Members that did not report their state, and therefore count as failed. */
  readonly silent: readonly string[];
  /** The silent members that have been declared dead. Absent if there are none. */
  readonly dead?: readonly string[];
  /** Present if data partitions have fewer voters on living members than the replication factor. */
  readonly belowReplication?: ReplicationShortfall;
  /** Present if the cluster has only ever had one member, so that it has lost no replica. */
  readonly isSingleNode?: true;
  /** Moves that hang, or were recently cancelled for lack of progress. Absent if there are none. */
  readonly stalledMoves?: readonly {
    readonly partition: number;
    readonly to: readonly string[];
    readonly isCancelled: boolean;
  }[];
  /** Moves that are needed, but for which no member has room. Absent if there are none. */
  readonly unfitMoves?: readonly UnfitMove[];
}

export interface UnfitMove {
  readonly partition: number;
  /** Explanation that names the member which comes closest to having room. */
  readonly reason: string;
  /** Memory or disk space that this member must gain. */
  readonly missingBytes: number;
}

/** Returns the cluster's state under the name that `kv status` and the dashboard give it. */
export function judgeHealth(view: ToleranceView): "healthy" | "degraded" | "unavailable" {
  if (view.tolerates.node.failures < 0) return "unavailable";
  const faults = [
    // A dead member whose replicas have been replaced is no longer a fault.
    view.silent.filter((name) => !view.dead?.includes(name)),
    view.brokenLinks,
    view.narrowLinks,
    view.stalledDisks,
    view.fullDisks,
    view.slowFollowers,
    view.overloaded,
    view.slowCpus,
    view.stalledMoves,
    view.unfitMoves,
  ];
  return lacksReplicas(view) || faults.some((list) => list?.length) ? "degraded" : "healthy";
}

/** Returns whether it is a fault that partitions are below the replication factor. */
export function lacksReplicas({ belowReplication, isSingleNode }: ToleranceView): boolean {
  return belowReplication !== undefined && !isSingleNode;
}

/** Formats the margins: "1 node, 0 zones". */
export function describeMargins({ tolerates }: ToleranceView, separator = ", "): string {
  return FAILURE_DOMAINS.flatMap((domain) => {
    const failures = tolerates[domain]?.failures;
    if (failures === undefined) return [];
    return `${Math.max(0, failures)} ${domain}${failures === 1 ? "" : "s"}`;
  }).join(separator);
}
