// The load on partitions and keys, as the HTTP API, the CLI and the dashboard show it.

import { listVoters } from "../roles.ts";

/** Client operations that a node has executed since it was started. */
export interface LoadCounts {
  /** Keys and scan pages read. */
  readonly reads: number;
  /** Keys written, deleted or given a new TTL. */
  readonly writes: number;
  /** Stored size of the records read. */
  readonly readBytes: number;
  /** Size of the log entries of the writes. */
  readonly writtenBytes: number;
}

export const NO_LOAD: LoadCounts = { reads: 0, writes: 0, readBytes: 0, writtenBytes: 0 };

export function sumLoads(loads: readonly LoadCounts[]): LoadCounts {
  return loads.reduce((sum, load) => ({
    reads: sum.reads + load.reads,
    writes: sum.writes + load.writes,
    readBytes: sum.readBytes + load.readBytes,
    writtenBytes: sum.writtenBytes + load.writtenBytes,
  }), NO_LOAD);
}

/** Returns the rates per second between two samples of one replica's counts. */
export function computeLoadRates(before: LoadCounts, now: LoadCounts, spanMs: number): LoadCounts {
  // A restarted node counts from zero.
  const start = now.reads < before.reads || now.writes < before.writes ? NO_LOAD : before;
  const rate = (name: keyof LoadCounts) => Math.max(0, now[name] - start[name]) * 1000 / spanMs;
  return {
    reads: rate("reads"),
    writes: rate("writes"),
    readBytes: rate("readBytes"),
    writtenBytes: rate("writtenBytes"),
  };
}

/** The parts of a cluster view that determine who can lead. */
interface Leadership {
  readonly members: readonly {
    readonly nodeId: string;
    readonly name: string;
    readonly state: string;
    readonly reachable: boolean;
    readonly zone?: string;
    readonly role?: string;
  }[];
  readonly routing: readonly { readonly leader?: string; readonly preferredZone?: string }[];
  readonly leaderPlacement?: { readonly placement: string };
}

/**
 * Returns the names of the members that lead nothing because they outnumber the partitions. A
 * member that is not meant to lead is not listed.
 */
export function findIdleMembers({ members, routing, leaderPlacement }: Leadership): string[] {
  if (leaderPlacement?.placement === "gathered") return [];
  if (routing.some(({ leader }) => leader === undefined)) return [];
  const candidates = listVoters(members).filter(({ state, reachable, zone }) =>
    state === "active" && reachable &&
    routing.some(({ preferredZone = zone }) => preferredZone === zone)
  );
  if (candidates.length <= routing.length) return [];
  const leaders = new Set(routing.map(({ leader }) => leader));
  return candidates.filter(({ nodeId }) => !leaders.has(nodeId)).map(({ name }) => name).sort();
}

/** Returns the name of the member, among several, at which all leaders are gathered. */
export function findSoleLeader(
  { members, routing, leaderPlacement }: Leadership,
): string | undefined {
  if (leaderPlacement?.placement !== "gathered" || members.length === 1) return undefined;
  return members.find(({ nodeId }) => routing.every(({ leader }) => leader === nodeId))?.name;
}
