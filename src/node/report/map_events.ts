// Derives cluster events from changes of the cluster map: members that join or leave, and moves
// that start or finish.

import { META_PARTITION, type NodeId } from "../../base/ids.ts";
import type { ClusterMap, Member, PartitionEntry } from "../../partition/mod.ts";
import type { EventLog } from "./event_log.ts";

/**
 * Records the differences between two maps in `eventLog`. The first map that a node sees produces
 * no events.
 */
export function recordMapEvents(eventLog: EventLog, before: ClusterMap, after: ClusterMap): void {
  if (before.members.length === 0) return;
  noteMembers(eventLog, before.members, after.members);
  for (const entry of after.partitions) {
    const old = before.partitions[entry.partition];
    // Entries are immutable, so an identical object is unchanged.
    if (old !== undefined && old !== entry) noteMove(eventLog, old, entry);
  }
}

function noteMembers(
  eventLog: EventLog,
  before: readonly Member[],
  after: readonly Member[],
): void {
  const old = new Map<NodeId, Member>(before.map((member) => [member.nodeId, member]));
  for (const { nodeId, state } of after) {
    const was = old.get(nodeId);
    old.delete(nodeId);
    if (was === undefined) eventLog.note("joined", nodeId);
    else if (was.state !== state) eventLog.note(state, nodeId);
  }
  for (const { nodeId, name } of old.values()) eventLog.note("left", nodeId, { name });
}

function noteMove(eventLog: EventLog, before: PartitionEntry, after: PartitionEntry): void {
  const { partition } = after;
  // The meta group's moves follow from membership changes, which are already recorded.
  if (partition === META_PARTITION) return;
  const [old, now] = [before.move, after.move];
  if (old !== undefined && old.beganEpoch !== now?.beganEpoch) {
    const isDone = old.adding.every((added) =>
      after.replicas.some(({ replicaId }) => replicaId === added.replicaId)
    );
    noteOne(isDone ? "move-done" : "move-cancelled", old);
  }
  if (now !== undefined && old?.beganEpoch !== now.beganEpoch) noteOne("move-began", now);

  function noteOne(
    kind: "move-began" | "move-done" | "move-cancelled",
    { adding, removing }: NonNullable<PartitionEntry["move"]>,
  ): void {
    const to = adding.map(({ nodeId }) => nodeId);
    const from = removing.map(({ nodeId }) => nodeId);
    eventLog.note(kind, to[0] ?? from[0] ?? "", { partition, to, from });
  }
}
