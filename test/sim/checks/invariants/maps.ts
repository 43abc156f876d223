// Checks Raft configurations against the cluster map (invariant: map-is-desired-state):
// - A voter leaves its group only if some version of the map removes it.
// - The meta group records only configurations that the group applied.
// - A replica is deleted only if it is not a voter in its group's latest configuration.

import type { PartitionId, ReplicaId } from "../../../../src/base/ids.ts";
import type { HostedReplica } from "../../../../src/node/hosting/hosted_replica.ts";
import type { ReplicaManager } from "../../../../src/node/hosting/replica_manager.ts";
import { type ClusterMap, decodeCommand, UNKNOWN_MAP } from "../../../../src/partition/mod.ts";
import type { GroupFacts, Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

/** Cluster map and replicas of one node incarnation at the last check. */
interface Seen {
  map: ClusterMap;
  held: readonly HostedReplica[];
}

export class Maps {
  readonly #seen = new WeakMap<ReplicaManager, Seen>();

  /** Checks a node that has run since the last check. `factsOf` returns the facts of a group. */
  check(
    name: string,
    hosting: ReplicaManager,
    map: ClusterMap,
    factsOf: (partition: PartitionId) => GroupFacts,
  ): void {
    let seen = this.#seen.get(hosting);
    if (seen === undefined) this.#seen.set(hosting, seen = { map: UNKNOWN_MAP, held: [] });
    if (map !== seen.map) {
      seen.map = map;
      noteLeavers(map, factsOf);
    }
    if (holdsExactly(hosting, seen.held)) return;
    for (const before of seen.held) {
      const isKept = hosting.get(before.partition)?.replicaId === before.replicaId;
      if (!isKept) checkDeleted(name, before, factsOf(before.partition));
    }
    seen.held = [...hosting.all()];
  }
}

function holdsExactly(hosting: ReplicaManager, held: readonly HostedReplica[]): boolean {
  let count = 0;
  for (const hosted of hosting.all()) if (hosted !== held[count++]) return false;
  return count === held.length;
}

/** Records every replica that the map is removing or has removed. */
function noteLeavers(map: ClusterMap, factsOf: (partition: PartitionId) => GroupFacts): void {
  for (const { partition, move, dropping, retired } of map.partitions) {
    const leavers = [...dropping, ...retired, ...move?.removing ?? [], ...move?.demoting ?? []];
    if (leavers.length === 0) continue;
    const { leavers: known } = factsOf(partition);
    for (const { replicaId } of leavers) known.add(replicaId);
  }
}

function checkDeleted(name: string, hosted: HostedReplica, facts: GroupFacts): void {
  const { partition, replicaId } = hosted;
  // A damaged replica may be deleted for its replacement (invariant: damaged-replica-never-votes).
  if (hosted.kind === "damaged") return;
  const newest = Math.max(-1, ...facts.configurations.keys());
  const text = facts.configurations.get(newest);
  if (text === undefined) return;
  const [voters, outgoing] = JSON.parse(text) as ReplicaId[][];
  if (!voters.includes(replicaId) && !outgoing.includes(replicaId)) return;
  throw new Violation(
    "a replica is deleted only after leaving its group",
    `${name} deleted replica ${replicaId} of partition ${partition}, but the voters are ${voters}/${outgoing}`,
  );
}

/** Checks that a configuration recorded by a meta group entry is the one that the group applied. */
export function checkRecord(
  watched: Watched,
  data: Uint8Array,
  factsOf: (partition: PartitionId) => GroupFacts,
): void {
  if (data.length === 0) return;
  const command = decodeCommand(data);
  if (command.kind !== "recordConfiguration") return;
  const { partition, confIndex, voters, votersOutgoing } = command;
  const text = factsOf(partition).configurations.get(confIndex);
  if (text === undefined) return;
  const [knownVoters, knownOutgoing] = JSON.parse(text) as ReplicaId[][];
  if (sameIds(voters, knownVoters) && sameIds(votersOutgoing, knownOutgoing)) return;
  const message =
    `partition ${partition} at ${confIndex}: recorded voters ${voters}/${votersOutgoing}, ` +
    `actual voters ${knownVoters}/${knownOutgoing}`;
  watched.report(new Violation("reports to the meta group are true", message));
}

function sameIds(a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}

/**
 * Checks that the map removed each voter in `leaving`, which a configuration change has dropped.
 */
export function checkLeavers(facts: GroupFacts, leaving: readonly ReplicaId[]): void {
  const orphaned = leaving.filter((id) => !facts.leavers.has(id));
  if (orphaned.length === 0) return;
  throw new Violation(
    "voters leave as the map says",
    `partition ${facts.group}: voters ${orphaned} left, but no map removed them`,
  );
}
