// Raft quiescence: an idle group stops ticking and sending heartbeats until new input arrives.
//
// A replica quiesces only if its log matches the leader's and is fully durable, committed and
// applied (invariant: safe-quiescence). Safety does not depend on quiescence, because the leader
// still needs a quorum for every read and write.
//
// Source: CockroachDB's quiescence and TiKV's hibernate regions.

import type { ReplicaId } from "../base/ids.ts";
import { handleHeartbeat, hearLeader } from "./follower.ts";
import type { Progress } from "./progress.ts";
import type { Raft } from "./raft.ts";
import { type Message, MessageType, newMessage, NONE, Role } from "./types.ts";

/**
 * Quiesces the group if this replica is the leader, every member is active and up to date, and
 * nothing is pending. Otherwise returns false with no effect.
 *
 * The caller must be connected to all members, and must wake the group when a link fails. The
 * learners in `absent` are left out, and the caller must wake the group when they return.
 */
export function quiesce(raft: Raft, absent: readonly ReplicaId[] = []): boolean {
  const members = raft.tracker.members.filter(({ id, isLearner }) =>
    !isLearner || !absent.includes(id)
  );
  if (!mayQuiesce(raft, members)) return false;
  const index = raft.log.lastIndex();
  const logTerm = raft.log.lastTerm();
  for (const progress of members) {
    if (progress.id === raft.id) continue;
    const message = newMessage(MessageType.Quiesce, progress.id, raft.id);
    message.index = index;
    message.logTerm = logTerm;
    message.commit = index;
    raft.send(message);
    progress.sentCommit = index;
  }
  raft.quiescent = true;
  return true;
}

function mayQuiesce(raft: Raft, members: readonly Progress[]): boolean {
  if (raft.role !== Role.Leader || raft.leadTransferee !== NONE) return false;
  if (raft.reads.length > 0 || raft.tracker.config.outgoing.length > 0) return false;
  // A fully applied log also rules out a pending membership change.
  if (!isSettled(raft)) return false;
  const last = raft.log.lastIndex();
  return members.every((progress) =>
    progress.match === last && (progress.id === raft.id || progress.recentActive)
  );
}

/** Returns true if the entire log is durable, committed and applied. */
function isSettled(raft: Raft): boolean {
  const { log } = raft;
  const last = log.lastIndex();
  return log.committed === last && log.applied === last && log.unstable.snapshot === null &&
    log.unstable.length === 0;
}

/**
 * Quiesces a follower whose log is fully applied and ends at the leader's last entry. Any other
 * follower sends a heartbeat response, which wakes the leader.
 */
export function handleQuiesce(raft: Raft, message: Message): void {
  hearLeader(raft, message.from);
  const { log } = raft;
  if (
    isSettled(raft) && log.lastIndex() === message.index && log.lastTerm() === message.logTerm
  ) {
    raft.quiescent = true;
  } else handleHeartbeat(raft, message);
}

/**
 * Returns true if `message` unquiesces the replica. Every message does, except Quiesce and local
 * storage acknowledgements.
 */
export function isWaking(raft: Raft, message: Message): boolean {
  switch (message.type) {
    case MessageType.Quiesce:
    case MessageType.StorageAppendResponse:
    case MessageType.StorageApplyResponse:
      return false;
    default:
      // The leader's own append acknowledgement only completes work from before quiescence.
      return message.from !== raft.id || message.type !== MessageType.AppendResponse;
  }
}

/**
 * Unquiesces the replica. A leader sends heartbeats on its next tick and restarts the CheckQuorum
 * interval.
 */
export function wake(raft: Raft): void {
  if (!raft.quiescent) return;
  raft.quiescent = false;
  if (raft.role !== Role.Leader) return;
  raft.electionElapsed = 0;
  raft.heartbeatElapsed = raft.config.heartbeatTicks;
}

/**
 * Wakes the leader after a follower has woken alone. Otherwise the follower would time out waiting
 * for heartbeats.
 */
export function greetLeader(raft: Raft): void {
  if (raft.role !== Role.Follower || raft.leader === NONE || raft.leader === raft.id) return;
  raft.send(newMessage(MessageType.HeartbeatResponse, raft.leader, raft.id));
}
