// The one rule for the steps that a group could do without: growing, shrinking, draining, spreading
// and balancing (invariant: optional-steps-do-no-harm).
//
// 1. A group that lacks a voter is repaired first. Until then it neither gives up a working voter
//    nor grows.
// 2. A group whose proven voters are a majority keeps such a majority, so that it survives the loss
//    of all new machines together. A group of one or two voters survives no loss, and is exempt.
//    Beside a voter whose disk is full, a group grows only onto proven members, and trades its
//    majority of voters with room only for a majority of proven ones.
// 3. A group gives up no working voter if it would keep or gain a machine that has just failed.
//    A drain does not wait for a voter that stays, because that voter may restart for ever.
//
// A replica that must find a node, as in a repair or a drain, prefers one that keeps 2 and 3.

import { intendedVoters, type Member, type PartitionEntry, type ReplicaRef } from "./map.ts";
import { type ClusterStatus, isAbsent, isFull, isWorking } from "./status.ts";

/** Number of voters below which a group tolerates no failure, and so may use any machine. */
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
  const isLacking = (member: Member) => isVoterLacking(entry, status, member);
  const grows = after.length > before.length;
  const lacking = before.find(isLacking);
  if (lacking !== undefined) {
    const keepsWorking = before.every((member) => isLacking(member) || after.includes(member));
    if (keepsWorking && !grows) return undefined;
    const onlyDrops = after.every((member) => before.includes(member) && !isLacking(member));
    if (!onlyDrops) return `the voter on ${lacking.name} must first return or be replaced`;
  }
  const isDrain = before.some((one) => isDraining(status, one) && !after.includes(one));
  const relied = isDrain ? after.filter((one) => !before.includes(one)) : after;
  const suspect = relied.find((one) => status.recovering.has(one.nodeId));
  if (suspect !== undefined && !grows) return `${suspect.name} has just failed`;
  if (before.length < TOLERANT_VOTERS_MIN) return undefined;
  // A voter with a full disk may stop following at any time.
  const full = before.find(({ nodeId }) => status.full.has(nodeId));
  const isNew = (one: Member) => !before.includes(one) && status.unproven.has(one.nodeId);
  const growsOntoNew = grows && after.some(isNew);
  if (full !== undefined && (growsOntoNew || risksMajorityWithRoom(status, before, after))) {
    return `the voter on ${full.name} is full, and its majority would depend on new members`;
  }
  return hasProvenMajority(entry, status, before) && !hasProvenMajority(entry, status, after)
    ? "its majority would depend on new members"
    : undefined;
}

/** Returns whether `target`, one of the voters `after`, is as safe a choice as a proven member. */
export function isSafeTarget(
  entry: PartitionEntry,
  status: ClusterStatus,
  target: Member,
  after: readonly Member[],
): boolean {
  return !status.recovering.has(target.nodeId) &&
    (!status.unproven.has(target.nodeId) || hasProvenMajority(entry, status, after));
}

function isVoterLacking(entry: PartitionEntry, status: ClusterStatus, { nodeId }: Member): boolean {
  return isAbsent(status, nodeId) ||
    entry.replicas.some((ref) => ref.nodeId === nodeId && !isWorking(entry, status, ref));
}

function isDraining(status: ClusterStatus, { nodeId, state }: Member): boolean {
  return state !== "active" || status.unreliable.has(nodeId);
}

/**
 * Returns whether a group that keeps a full disk, and has a majority without it, would need a member
 * that is new or has just failed for that majority. The member's loss would stop the group's growth.
 */
function risksMajorityWithRoom(
  status: ClusterStatus,
  before: readonly Member[],
  after: readonly Member[],
): boolean {
  const keepsFull = before.some((one) => status.full.has(one.nodeId) && after.includes(one));
  if (!keepsFull || before.length < TOLERANT_VOTERS_MIN) return false;
  const doubtful = after.filter((one) => !before.includes(one)).filter(({ nodeId }) =>
    status.unproven.has(nodeId) || status.recovering.has(nodeId) || isAbsent(status, nodeId)
  );
  const counts = (one: Member) =>
    !isFull(status, one.nodeId) && !isDraining(status, one) && !doubtful.includes(one);
  const hasMajority = (voters: readonly Member[]) =>
    2 * voters.filter(counts).length > voters.length;
  return doubtful.length > 0 && hasMajority(before) && !hasMajority(after);
}

function hasProvenMajority(
  entry: PartitionEntry,
  status: ClusterStatus,
  voters: readonly Member[],
): boolean {
  // A member that is being drained is about to go, so it counts as unproven.
  const isProven = (member: Member) =>
    member.state === "active" && !isVoterLacking(entry, status, member) &&
    !status.unproven.has(member.nodeId);
  return 2 * voters.filter(isProven).length > voters.length;
}

/**
 * Returns whether the partition's move is optional, and must be cancelled for one of these reasons:
 *
 * - A voter that the move keeps does not work.
 * - A disk has filled up or a new replica's node has failed, so that the move breaks rule 2.
 * - The move would grow the group onto a disk that has filled up. Even before its promotion, that
 *   replica makes the group depend on its other full voters.
 */
export function hasBecomeHarmful(
  entry: PartitionEntry,
  status: ClusterStatus,
  findMember: (ref: ReplicaRef) => Member,
): boolean {
  const { move, replicas } = entry;
  if (move?.isOptional !== true) return false;
  const after = intendedVoters(entry);
  if (after.some((ref) => replicas.includes(ref) && !isWorking(entry, status, ref))) return true;
  if (risksMajorityWithRoom(status, replicas.map(findMember), after.map(findMember))) return true;
  return replicas.length >= TOLERANT_VOTERS_MIN && after.length > replicas.length &&
    move.adding.some(({ nodeId }) => status.full.has(nodeId) || status.exhausted.has(nodeId));
}
