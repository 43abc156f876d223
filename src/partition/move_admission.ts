// Admission control for replica moves. Limits how many planned steps run concurrently, and checks
// whether an operator's drain or move request is safe. All functions are pure.

import type { NodeId, PartitionId } from "../base/ids.ts";
import { Capacity } from "./capacity.ts";
import { Census } from "./census.ts";
import type { BeginMove } from "./commands.ts";
import { type ClusterMap, intendedVoters, type ReplicaRef } from "./map.ts";
import { applyCommand } from "./meta_machine.ts";
import { listImpossibleMoves, type PlannedStep, type StepReason } from "./plan.ts";
import { canAgree, canStoreChange, type ClusterStatus, isAbsent } from "./status.ts";

/**
 * Returns the reason that a member cannot be drained now, or undefined if it can. It may be the
 * last active member, or one of its partitions may lack a quorum or a destination node. Admin
 * operations use this check, and the planner makes the same checks itself. A condition counts only
 * if it persists after each partition shrinks to the replicas that the remaining members can hold.
 */
export function drainBlocker(
  map: ClusterMap,
  nodeId: NodeId,
  status: ClusterStatus,
  capacity?: Capacity,
): string | undefined {
  const outcome = applyCommand(map, map.epoch + 1, { kind: "leaveMember", nodeId });
  if (outcome.kind === "refused") return outcome.detail;
  const after = outcome.kind === "map" ? outcome.map : map;
  // A lost host makes moves wait, which must not keep the operator from removing any member.
  const members = after.members.map((member) => ({ ...member, host: undefined }));
  const blocked = listImpossibleMoves({ ...after, members }, status, capacity);
  const first = blocked.find(({ partition }) =>
    map.partitions[partition].replicas.some((ref) => ref.nodeId === nodeId)
  );
  // A partition's last reason concerns its change as a whole.
  const mine = blocked.findLast(({ partition }) => partition === first?.partition);
  return mine && `partition ${mine.partition} cannot be moved off the node: ${mine.reason}`;
}

/**
 * Returns the reason that an operator's move must not start, or undefined if it may. The command
 * may be invalid, a destination may be down or lack room, the current or resulting voters may
 * lack a live quorum, or one host may get a majority.
 */
export function moveBlocker(
  map: ClusterMap,
  command: BeginMove,
  status: ClusterStatus,
  capacity: Capacity = new Capacity(),
): string | undefined {
  const outcome = applyCommand(map, map.epoch + 1, command);
  if (outcome.kind === "refused") return outcome.detail;
  const nameOf = (nodeId: NodeId) =>
    map.members.find((member) => member.nodeId === nodeId)?.name ?? nodeId;
  const unreachable = command.add.find((nodeId) => isAbsent(status, nodeId));
  if (unreachable !== undefined) return `${nameOf(unreachable)} is unreachable`;
  const entry = map.partitions[command.partition];
  for (const member of map.members.filter(({ nodeId }) => command.add.includes(nodeId))) {
    const assigned = map.partitions
      .filter((entry) => intendedVoters(entry).some(({ nodeId }) => nodeId === member.nodeId));
    const room = capacity.findRoom(member.nodeId, new Set(assigned.map((one) => one.partition)));
    const lack = room.findLack(command.partition, "tolerable");
    if (lack !== undefined) return capacity.describeLack(member, lack);
  }
  const isLive = (ref: ReplicaRef) => canStoreChange(entry, status, ref);
  if (!canAgree(entry, status, entry.replicas)) {
    return "too few of the partition's replicas are alive to agree on a change";
  }
  const staying = entry.replicas.filter((ref) => !command.remove.includes(ref.replicaId));
  const live = staying.filter(isLive).length + command.add.length;
  if (2 * live <= staying.length + command.add.length) {
    return "too few of the replicas that would remain are alive";
  }

  const onNodes = (refs: readonly ReplicaRef[], added: readonly NodeId[] = []) =>
    map.members.filter(({ nodeId }) =>
      added.includes(nodeId) || refs.some((ref) => ref.nodeId === nodeId)
    );
  const { hostRule } = new Census(map, status);
  return hostRule.findBlocker(onNodes(entry.replicas), onNodes(staying, command.add));
}

/**
 * Returns the partitions whose move can only wait, because a new replica is down, or the voters
 * before or after the move lack a majority.
 */
export function listWaitingMoves(map: ClusterMap, status: ClusterStatus): PartitionId[] {
  return map.partitions.filter((entry) => {
    const { move, replicas } = entry;
    if (move === undefined) return false;
    return move.adding.some(({ nodeId }) => isAbsent(status, nodeId)) ||
      [replicas, intendedVoters(entry)].some((voters) => !canAgree(entry, status, voters));
  }).map(({ partition }) => partition);
}

const NO_PARTITIONS: ReadonlySet<PartitionId> = new Set();
const NO_NODES: ReadonlySet<NodeId> = new Set();

/** Concurrency limits for moves. */
export interface MoveLimits {
  /** Maximum number of moves in progress in the cluster. */
  readonly movesMax: number;
  /** Maximum number of replicas being added to one node. */
  readonly addingPerNodeMax: number;
  /** Value of `addingPerNodeMax` that applies to low-priority steps (see `isLowPriority`). */
  readonly calmAddingPerNodeMax: number;
}

const LOW_PRIORITY_REASONS: readonly StepReason[] = ["spread", "balance"];

/** Returns true for low-priority steps (spreading and balancing), which yield to client traffic. */
export function isLowPriority({ reason }: PlannedStep): boolean {
  return LOW_PRIORITY_REASONS.includes(reason);
}

/**
 * Returns the steps that may start within `limits`, in order, given the moves in progress.
 * Cancellations are always admitted. Low-priority steps may not add replicas to `resting` nodes.
 * The moves of the partitions `waiting` copy nothing, and so count toward no limit.
 */
export function admitSteps(
  map: ClusterMap,
  steps: readonly PlannedStep[],
  limits: MoveLimits,
  resting: ReadonlySet<NodeId> = NO_NODES,
  waiting: ReadonlySet<PartitionId> = NO_PARTITIONS,
): PlannedStep[] {
  let moves = 0;
  const adding = new Map<NodeId, number>();
  const count = (nodeId: NodeId) => adding.set(nodeId, (adding.get(nodeId) ?? 0) + 1);
  for (const { partition, move } of map.partitions) {
    if (move === undefined || waiting.has(partition)) continue;
    moves++;
    for (const ref of move.adding) count(ref.nodeId);
  }
  const admitted: PlannedStep[] = [];
  for (const step of steps) {
    const { command } = step;
    if (command.kind === "beginMove") {
      const nodes = receivers(map, command);
      const calm = isLowPriority(step);
      const addingMax = calm ? limits.calmAddingPerNodeMax : limits.addingPerNodeMax;
      const full = nodes.some((id) =>
        (adding.get(id) ?? 0) >= addingMax || (calm && resting.has(id))
      );
      if (moves >= limits.movesMax || full) continue;
      moves++;
      nodes.forEach(count);
    }
    admitted.push(step);
  }
  return admitted;
}

/** Returns the nodes that receive a new replica from the command. */
export function receivers(map: ClusterMap, command: BeginMove): NodeId[] {
  const { replicas, learners } = map.partitions[command.partition];
  const replaced = [...replicas, ...learners]
    .filter((ref) => command.replace.includes(ref.replicaId));
  return [...command.add, ...replaced.map((ref) => ref.nodeId)];
}
