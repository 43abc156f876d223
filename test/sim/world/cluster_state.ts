// Read-only queries of a simulated cluster's internal state, used for a run's liveness conditions
// and for diagnostics when a run is stuck.

import type { LogIndex, PartitionId } from "../../../src/base/ids.ts";
import type { HostedReplica } from "../../../src/node/hosting/hosted_replica.ts";
import type { Store } from "../../../src/store/mod.ts";
import type { SimNode } from "./sim_node.ts";

/** A hosted replica that is not damaged. */
export type RunningReplica = Exclude<HostedReplica, { kind: "damaged" }>;

/** Returns whether any replica move is in progress or any damaged replica awaits replacement. */
export function isMoving(nodes: readonly SimNode[]): boolean {
  return nodes.some(({ process }) => {
    const running = process?.running?.node;
    if (running === undefined) return false;
    return running.topology.map.partitions.some(({ move }) => move !== undefined) ||
      (running.hosting?.unusable().length ?? 0) > 0;
  });
}

/** Returns the highest commit index that any replica knows, by partition. */
export function commitIndexes(nodes: readonly SimNode[]): Map<PartitionId, LogIndex> {
  const indexes = new Map<PartitionId, LogIndex>();
  for (const { partition, replica } of replicasOf(nodes)) {
    indexes.set(partition, Math.max(indexes.get(partition) ?? 0, replica.core.committed));
  }
  return indexes;
}

/** Returns whether every replica has applied its partition's log up to the index in `indexes`. */
export function haveApplied(
  nodes: readonly SimNode[],
  indexes: ReadonlyMap<PartitionId, LogIndex>,
): boolean {
  return replicasOf(nodes).every(({ partition, replica }) =>
    replica.appliedIndex >= (indexes.get(partition) ?? 0)
  );
}

/** Returns whether any replica has committed entries that it has not applied yet. */
export function hasBacklog(nodes: readonly SimNode[]): boolean {
  return replicasOf(nodes).some(({ replica }) => replica.appliedIndex < replica.core.committed);
}

/** Returns the undamaged replicas of all running nodes. */
export function replicasOf(nodes: readonly SimNode[]): RunningReplica[] {
  // The checks call this every few events, and `flatMap` is several times slower than a loop.
  const replicas: RunningReplica[] = [];
  for (const { process } of nodes) {
    for (const hosted of process?.running?.node.hosting?.all() ?? []) {
      if (hosted.kind !== "damaged") replicas.push(hosted);
    }
  }
  return replicas;
}

/** Describes a partition with no move in progress whose leader's voters differ from the map. */
export function findMapMismatch(nodes: readonly SimNode[]): string | undefined {
  for (const { name, process } of nodes) {
    const running = process?.running?.node;
    for (const hosted of running?.hosting?.all() ?? []) {
      if (hosted.kind === "damaged" || !hosted.replica.isLeader) continue;
      const entry = running!.topology.map.partitions[hosted.partition];
      if (entry === undefined || entry.move !== undefined) continue;
      const { voters, votersOutgoing } = hosted.replica.configuration.confState;
      const named = entry.replicas.map(({ replicaId }) => replicaId);
      const same = voters.length === named.length && voters.every((id) => named.includes(id));
      if (same && votersOutgoing.length === 0) continue;
      return `${name}, partition ${hosted.partition}: voters are ${voters}, but the map has ${named}`;
    }
  }
  return undefined;
}

/** Returns a partition that has no leader among the running nodes, if there is one. */
export function findLeaderless(nodes: readonly SimNode[]): PartitionId | undefined {
  const groups = new Map<PartitionId, boolean>();
  for (const { process } of nodes) {
    for (const hosted of process?.running?.node.hosting?.all() ?? []) {
      const leads = hosted.kind !== "damaged" && hosted.replica.isLeader;
      groups.set(hosted.partition, leads || (groups.get(hosted.partition) ?? false));
    }
  }
  for (const [partition, isLed] of groups) if (!isLed) return partition;
  return undefined;
}

/**
 * Describes keys locked by a cross-partition transaction, or returns undefined if there are none.
 */
export function lockedKeys(
  nodes: readonly SimNode[],
  except?: ReadonlySet<PartitionId>,
): string | undefined {
  for (const hosted of replicasOf(nodes)) {
    if (hosted.kind !== "data" || except?.has(hosted.partition)) continue;
    const { locks } = hosted.data.store.transactions;
    if (locks.size > 0) return `partition ${hosted.partition}: ${[...locks.within("", undefined)]}`;
  }
  return undefined;
}

/** Describes a leader that has reservations, turns or writes that wait for them, if there is one. */
export function findReservations(nodes: readonly SimNode[]): string | undefined {
  for (const hosted of replicasOf(nodes)) {
    const count = hosted.kind === "data" ? hosted.data.reservations.size : 0;
    if (count > 0) return `partition ${hosted.partition}: ${count} in the reservation queue`;
  }
  return undefined;
}

/** Makes each leader drop its reservations if `isDropped` says so. Their waiters try again. */
export function dropReservations(nodes: readonly SimNode[], isDropped: () => boolean): void {
  for (const node of nodes) {
    for (const hosted of replicasOf([node])) {
      if (hosted.kind !== "data" || hosted.data.reservations.size === 0 || !isDropped()) continue;
      node.process!.incarnation.run(() => hosted.data.reservations.reset());
    }
  }
}

/** Returns the store of every data replica on the running nodes. */
export function listStores(nodes: readonly SimNode[]): Store[] {
  return [...replicasOf(nodes)].flatMap((one) => one.kind === "data" ? [one.data.store] : []);
}

/** Formats the role, term, commit index and applied index of each replica on a node. */
export function describeNode({ name, process }: SimNode): string {
  const running = process?.running;
  if (running === undefined) return `${name} is not running`;
  const replicas = [...running.node.hosting?.all() ?? []].map((hosted) => {
    const { partition, replicaId } = hosted;
    if (hosted.kind === "damaged") return `p${partition}/${replicaId} damaged`;
    const { isLeader, leader, term, core, appliedIndex } = hosted.replica;
    const role = isLeader ? "leads" : `follows ${leader}`;
    return `p${partition}/${replicaId} ${role} t${term} c${core.committed} a${appliedIndex}`;
  });
  return `${name} ${running.node.api.ready().reason} (${replicas.join(", ")})`;
}
