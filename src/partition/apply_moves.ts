// Pure functions that apply replica move commands to the cluster map.
//
// 1. `beginMove` records the desired change and allocates new replica IDs (invariant:
//    ids-never-reused). A partition has at most one move at a time.
// 2. The group's leader changes its Raft configuration (`reconcile.ts`) and reports the result
//    through `recordConfiguration`.
// 3. The move ends when the reported configuration matches the target or, after `cancelMove`, the
//    original voters.
//
// A replica is retired only after a reported configuration proves that it has left the group
// (invariant: map-is-desired-state).

import type { LogIndex, PartitionId, ReplicaId } from "../base/ids.ts";
import { META_VOTERS_MAX, RETIRED_KEPT_MAX } from "../base/limits.ts";
import { findMember, withEntry } from "./apply_members.ts";
import type { BeginMove, CancelMove, RecordConfiguration } from "./commands.ts";
import {
  type ClusterMap,
  DROPPING_MAX,
  isMeta,
  type Move,
  type PartitionEntry,
  type ReplicaRef,
  REPLICATION_MAX,
} from "./map.ts";
import { isUntouched } from "./reconcile.ts";
import { changed, type MetaOutcome, rejected, UNCHANGED } from "./result.ts";

export function beginMove(map: ClusterMap, epoch: LogIndex, command: BeginMove): MetaOutcome {
  const entry = map.partitions[command.partition];
  if (entry === undefined) return unknownPartition(command.partition);
  if (entry.move !== undefined) {
    if (isSameMove(entry, entry.move, command)) return UNCHANGED;
    return rejected(
      "move-in-progress",
      `partition ${entry.partition} already has a move in progress`,
    );
  }
  if (!sameIds(idsOf(entry.replicas), command.expected)) {
    return rejected(
      "stale",
      `the voters of partition ${entry.partition} have changed since the move was planned`,
    );
  }
  const wrong = validateNodes(map, entry, command) ?? validateReplicas(entry, command);
  if (wrong !== undefined) return rejected("invalid-move", wrong);
  const next = isMeta(entry) || replacesLearner(entry, command)
    ? beginLearnerMove(entry, epoch, command)
    : beginDataMove(entry, epoch, command);
  if (next.dropping.length > DROPPING_MAX) {
    return rejected("limit", "too many replaced replicas are still in their group; try again");
  }
  return changed({ ...map, epoch, partitions: withEntry(map, next) });
}

/** Returns true if `command` is a duplicate of the command that started `move`. */
function isSameMove(entry: PartitionEntry, move: Move, command: BeginMove): boolean {
  const leaving = [...move.removing, ...move.demoting];
  const replaced = entry.replicas.filter((ref) => command.replace.includes(ref.replicaId));
  const nodes = [...command.add, ...replaced.map((ref) => ref.nodeId)].sort();
  const adding = move.adding.map((ref) => ref.nodeId).sort();
  return sameIds(idsOf(entry.replicas), command.expected) &&
    sameIds(idsOf(leaving), [...command.remove, ...idsOf(replaced)]) &&
    nodes.length === adding.length && nodes.every((nodeId, i) => nodeId === adding[i]);
}

function validateNodes(
  map: ClusterMap,
  entry: PartitionEntry,
  command: BeginMove,
): string | undefined {
  for (let i = 0; i < command.add.length; i++) {
    const nodeId = command.add[i];
    const member = findMember(map, nodeId);
    if (member === undefined) return `node ${nodeId} is not a member`;
    if (member.role === "read-replica") {
      return `${member.name} is a read replica, which never votes`;
    }
    if (member.state !== "active") {
      return `${member.name} is ${member.state} and accepts no new replicas`;
    }
    if (command.add.includes(nodeId, i + 1)) return `${member.name} is listed twice`;
    if (entry.replicas.some((ref) => ref.nodeId === nodeId)) {
      return `${member.name} already has a voter of the partition; only a damaged replica can be replaced in place`;
    }
    if (isMeta(entry) && newestLearnerOn(entry, nodeId) === undefined) {
      return `${member.name} has no replica to promote`;
    }
  }
  return undefined;
}

function validateReplicas(entry: PartitionEntry, command: BeginMove): string | undefined {
  const { add, remove, replace } = command;
  if (add.length + remove.length + replace.length === 0) return "nothing to do";
  const voters = new Set(idsOf(entry.replicas));
  const learners = new Set(idsOf(entry.learners));
  for (const replicaId of remove) {
    if (!voters.has(replicaId)) return `replica ${replicaId} is not a current voter`;
    if (replace.includes(replicaId)) return `replica ${replicaId} is both removed and replaced`;
  }
  for (const replicaId of replace) {
    if (!voters.has(replicaId) && !learners.has(replicaId)) {
      return `replica ${replicaId} is not a current voter or learner`;
    }
    const newest = newestLearnerOn(entry, findNode(entry, replicaId));
    if (newest?.replicaId === replicaId && add.includes(newest.nodeId)) {
      return `replica ${replicaId} is both promoted and replaced`;
    }
  }
  if (!isMeta(entry) && replacesLearner(entry, command)) {
    const changesVoters = add.length + remove.length > 0 || replace.some((id) => voters.has(id));
    if (changesVoters) return "a read replica's learner is replaced separately from voters";
  }
  const count = voters.size + add.length - remove.length;
  const countMax = isMeta(entry) ? META_VOTERS_MAX : REPLICATION_MAX;
  if (count < 1) return "the move would remove the last replica";
  if (count > countMax) {
    return `the move would result in ${count} voters; the maximum is ${countMax}`;
  }
  return undefined;
}

function replacesLearner({ learners }: PartitionEntry, { replace }: BeginMove): boolean {
  return learners.some(({ replicaId }) => replace.includes(replicaId));
}

function beginDataMove(entry: PartitionEntry, epoch: LogIndex, command: BeginMove): PartitionEntry {
  const removing = selectRefs(entry.replicas, [...command.remove, ...command.replace]);
  const replaced = selectRefs(entry.replicas, command.replace);
  const nodes = [...command.add, ...replaced.map((ref) => ref.nodeId)];
  const adding = nodes.map((nodeId, i) => ({ replicaId: entry.nextReplicaId + i, nodeId }));
  return {
    ...entry,
    nextReplicaId: entry.nextReplicaId + adding.length,
    move: createMove(epoch, command, { adding, removing, demoting: [] }),
  };
}

function createMove(
  beganEpoch: LogIndex,
  { isOptional }: BeginMove,
  replicas: Pick<Move, "adding" | "removing" | "demoting">,
): Move {
  return { beganEpoch, ...replicas, phase: "learning", ...isOptional && { isOptional } };
}

/**
 * Starts a move in the meta group, where new voters are promoted from its learners. A damaged
 * learner of any group is replaced directly, without a move.
 */
function beginLearnerMove(
  entry: PartitionEntry,
  epoch: LogIndex,
  command: BeginMove,
): PartitionEntry {
  const learners = [...entry.learners];
  const dropping = [...entry.dropping];
  const adding: ReplicaRef[] = [];
  let nextReplicaId = entry.nextReplicaId;
  for (const nodeId of command.add) adding.push(newestLearnerOn(entry, nodeId)!);
  for (const replicaId of command.replace) {
    const nodeId = findNode(entry, replicaId);
    const learner = learners.findIndex((ref) => ref.replicaId === replicaId);
    if (learner !== -1) {
      learners.splice(learner, 1);
      dropping.push({ replicaId, nodeId, sinceEpoch: epoch });
      learners.push({ replicaId: nextReplicaId++, nodeId });
      continue;
    }
    // A cancelled replacement may have left a healthy learner on the damaged voter's node.
    let fresh = newestLearnerOn(entry, nodeId);
    if (fresh === undefined) {
      fresh = { replicaId: nextReplicaId++, nodeId };
      learners.push(fresh);
    }
    adding.push(fresh);
  }
  const removing = selectRefs(entry.replicas, command.replace);
  const demoting = selectRefs(entry.replicas, command.remove);
  const next: PartitionEntry = {
    ...entry,
    learners: learners.sort(byReplicaId),
    dropping,
    nextReplicaId,
  };
  if (adding.length + removing.length + demoting.length === 0) return next;
  return { ...next, move: createMove(epoch, command, { adding, removing, demoting }) };
}

export function cancelMove(map: ClusterMap, epoch: LogIndex, command: CancelMove): MetaOutcome {
  const entry = map.partitions[command.partition];
  if (entry === undefined) return unknownPartition(command.partition);
  const { move } = entry;
  if (move === undefined || move.beganEpoch !== command.beganEpoch) {
    return rejected("no-such-move", `partition ${entry.partition} has no such move`);
  }
  if (move.cancelEpoch !== undefined) return UNCHANGED;
  if (move.phase === "promoted") {
    return rejected(
      "too-late",
      "the group has already entered the new configuration, so the move cannot be cancelled",
    );
  }
  const next: PartitionEntry = { ...entry, move: { ...move, cancelEpoch: epoch } };
  return changed({ ...map, epoch, partitions: withEntry(map, next) });
}

/**
 * Records a group's committed configuration, and completes the moves and removals that it proves.
 *
 * Replica IDs are never reused and `confIndex` never decreases, so a configuration that equals a
 * move's target proves that the move is complete. A cancellation is complete only once the
 * configuration's epoch is at least `cancelEpoch`, because until then a leader with an older map
 * could still promote the new replicas. See the epoch fencing in `reconcile.ts`.
 */
export function recordConfiguration(
  map: ClusterMap,
  epoch: LogIndex,
  command: RecordConfiguration,
): MetaOutcome {
  const entry = map.partitions[command.partition];
  if (entry === undefined) return unknownPartition(command.partition);
  if (command.confIndex < entry.confIndex) return UNCHANGED;
  const named = [...command.voters, ...command.votersOutgoing, ...command.learners];
  const stranger = named.find((replicaId) => replicaId >= entry.nextReplicaId);
  if (stranger !== undefined || command.voters.length === 0) {
    return rejected(
      "unexpected-configuration",
      `partition ${entry.partition} reported an unexpected replica: ${stranger ?? "none"}`,
    );
  }
  const next = completeDrops(
    completeMove(recordProgress(entry, command), epoch, command),
    epoch,
    command,
  );
  if (next === entry) return UNCHANGED;
  return changed({ ...map, epoch, partitions: withEntry(map, next) });
}

function recordProgress(entry: PartitionEntry, conf: RecordConfiguration): PartitionEntry {
  const { move } = entry;
  const noted = conf.confIndex === entry.confIndex
    ? entry
    : { ...entry, confIndex: conf.confIndex };
  if (move === undefined || move.phase === "promoted" || isUntouched(move, conf)) return noted;
  return { ...noted, move: { ...move, phase: "promoted" } };
}

function completeMove(
  entry: PartitionEntry,
  epoch: LogIndex,
  conf: RecordConfiguration,
): PartitionEntry {
  const { move } = entry;
  if (move === undefined || conf.votersOutgoing.length > 0) return entry;
  const leaving = idsOf([...move.removing, ...move.demoting]);
  const stay = entry.replicas.filter((ref) => !leaving.includes(ref.replicaId));
  const target = [...stay, ...move.adding];
  const gone = (refs: readonly ReplicaRef[]) =>
    !refs.some((ref) => conf.learners.includes(ref.replicaId));
  const { move: _, ...settled } = entry;
  if (sameIds(conf.voters, idsOf(target)) && gone(move.removing)) {
    const promoted = idsOf(move.adding);
    return {
      ...settled,
      replicas: target.sort(byReplicaId),
      learners: [...entry.learners, ...move.demoting]
        .filter((ref) => !promoted.includes(ref.replicaId)).sort(byReplicaId),
      retired: retire(entry, move.removing, epoch),
    };
  }
  const withdrawn = move.cancelEpoch !== undefined && conf.confEpoch >= move.cancelEpoch &&
    sameIds(conf.voters, idsOf(entry.replicas));
  if (!withdrawn) return entry;
  if (isMeta(entry)) return settled;
  return gone(move.adding) ? { ...settled, retired: retire(entry, move.adding, epoch) } : entry;
}

function completeDrops(
  entry: PartitionEntry,
  epoch: LogIndex,
  conf: RecordConfiguration,
): PartitionEntry {
  if (entry.dropping.length === 0 || conf.votersOutgoing.length > 0) return entry;
  const out = entry.dropping.filter(({ replicaId, sinceEpoch }) =>
    conf.confEpoch >= sinceEpoch && !conf.voters.includes(replicaId) &&
    !conf.learners.includes(replicaId)
  );
  if (out.length === 0) return entry;
  return {
    ...entry,
    dropping: entry.dropping.filter((ref) => !out.includes(ref)),
    retired: retire(entry, out, epoch),
  };
}

function retire(entry: PartitionEntry, refs: readonly ReplicaRef[], epoch: LogIndex) {
  const retired = refs.map(({ replicaId, nodeId }) => ({ replicaId, nodeId, epoch }));
  // Reach: RETIRED_KEPT_MAX
  return [...entry.retired, ...retired].slice(-RETIRED_KEPT_MAX);
}

function newestLearnerOn(entry: PartitionEntry, nodeId: string): ReplicaRef | undefined {
  return entry.learners.findLast((ref) => ref.nodeId === nodeId);
}

function findNode(entry: PartitionEntry, replicaId: ReplicaId): string {
  const ref = [...entry.replicas, ...entry.learners].find((other) => other.replicaId === replicaId);
  return ref?.nodeId ?? "";
}

function selectRefs(refs: readonly ReplicaRef[], ids: readonly ReplicaId[]): ReplicaRef[] {
  return refs.filter((ref) => ids.includes(ref.replicaId));
}

function idsOf(refs: readonly ReplicaRef[]): ReplicaId[] {
  return refs.map((ref) => ref.replicaId);
}

/** Returns true if both lists have the same IDs in any order. Neither may contain duplicates. */
function sameIds(a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}

function byReplicaId(a: ReplicaRef, b: ReplicaRef): number {
  return a.replicaId - b.replicaId;
}

function unknownPartition(partition: PartitionId): MetaOutcome {
  return rejected("unknown-partition", `there is no partition ${partition}`);
}
