// What `GET /cluster/status` says about silent members, beside their effect on the margins.

import { compareNames } from "../names.ts";
import type { ToleranceView } from "./tolerance_view.ts";

/** The parts of a cluster view that say where the replicas are. */
interface Placement {
  readonly members: readonly {
    readonly nodeId: string;
    readonly name: string;
    readonly state: string;
    readonly reachable: boolean;
    readonly role?: string;
  }[];
  readonly routing: readonly { readonly partition: number; readonly replicas: readonly string[] }[];
  readonly moves?: readonly { readonly partition: number }[];
}

/** A silent member that keeps its replicas until it is declared dead or removed. */
export interface PendingRebuild {
  readonly from: string;
  /** The responding members that lack one of its partitions. */
  readonly to: readonly string[];
}

export function listSilentReadReplicas({ members }: Placement): string[] {
  return members.filter(({ role, reachable }) => role !== undefined && !reachable)
    .map(({ name }) => name).sort(compareNames);
}

/** Returns the silent members whose replicas others could take if the cluster stopped waiting. */
export function findPendingRebuilds(
  { members, routing, moves = [] }: Placement,
  { dead = [], silent, tolerates }: ToleranceView,
): PendingRebuild[] {
  // No replica can move without a majority, so removing a member would be bad advice.
  if (silent.length === 0 || tolerates.node.failures < 0) return [];
  const moving = new Set(moves.map(({ partition }) => partition));
  const voters = members.filter(({ role, state }) => role === undefined && state === "active")
    .sort((a, b) => compareNames(a.name, b.name));
  const responding = voters.filter(({ name }) => !silent.includes(name));
  const awaited = voters.filter(({ name }) => silent.includes(name) && !dead.includes(name));
  return awaited.flatMap((member) => {
    const held = routing.filter(({ partition, replicas }) =>
      replicas.includes(member.nodeId) && !moving.has(partition)
    );
    const to = responding.filter(({ nodeId }) =>
      held.some(({ replicas }) => !replicas.includes(nodeId))
    );
    return to.length === 0 ? [] : { from: member.name, to: to.map(({ name }) => name) };
  });
}
