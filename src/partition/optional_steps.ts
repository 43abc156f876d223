// The one rule for the steps that a group could do without: growing, shrinking, draining, spreading
// and balancing (invariant: optional-steps-do-no-harm).
//
// 1. A group that lacks a voter is repaired first. Until then it neither gives up a working voter
//    nor grows.
// 2. A group whose proven voters are a majority keeps such a majority, so that it survives the loss
//    of all new machines together.

import type { Member, PartitionEntry, ReplicaRef } from "./map.ts";
import { type ClusterStatus, isAbsent, isWorking, lostVoters } from "./status.ts";

/** Number of voters below which a group tolerates no failure, and so may grow onto any machine. */
const TOLERANT_VOTERS_MIN = 3;

/**
 * Returns why an optional step from the voters `before` to the voters `after` must wait, or
 * undefined if it may start.
 */
export function findHarm(
  entry: PartitionEntry,
  status: ClusterStatus,
  before: readonly Member[],
  after: readonly Member[],
): string | undefined {
  const isLacking = ({ nodeId }: Member) =>
    isAbsent(status, nodeId) ||
    entry.replicas.some((ref) => ref.nodeId === nodeId && !isWorking(entry, status, ref));
  const grows = after.length > before.length;
  const lacking = before.find(isLacking);
  if (lacking !== undefined) {
    const keepsWorking = before.every((member) => isLacking(member) || after.includes(member));
    if (keepsWorking && !grows) return undefined;
    const onlyDrops = after.every((member) => before.includes(member) && !isLacking(member));
    if (!onlyDrops) return `the voter on ${lacking.name} must first return or be replaced`;
  }
  if (grows && before.length < TOLERANT_VOTERS_MIN) return undefined;
  // A member that is being drained is about to go, so no machine is less proven.
  const isProven = (member: Member) =>
    member.state === "active" && !isLacking(member) && !status.unproven.has(member.nodeId);
  const isSafe = (voters: readonly Member[]) => 2 * voters.filter(isProven).length > voters.length;
  return isSafe(before) && !isSafe(after) ? "its majority would depend on new members" : undefined;
}

/**
 * Returns whether a move that takes away the voters `leaving` keeps a voter that does not work, and
 * takes away none such. The move then repairs nothing, and must not go on.
 */
export function bypassesRepair(
  entry: PartitionEntry,
  status: ClusterStatus,
  leaving: readonly ReplicaRef[],
): boolean {
  const lost = lostVoters(entry, status);
  const isLacking = (ref: ReplicaRef) =>
    !isWorking(entry, status, ref) || lost.includes(ref.replicaId);
  return entry.replicas.some(isLacking) && !leaving.some(isLacking);
}
