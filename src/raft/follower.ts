// Raft follower: handles appends, heartbeats and snapshots from the leader. A candidate that
// discovers a leader uses the same handlers.
//
// Committed entries are never overwritten. `Raft.send` delays each append response until the state
// that it reports is durable.
//
// Source: Raft §5.3, §7.

import type { ReplicaId } from "../base/ids.ts";
import { assert } from "../base/assert.ts";
import { hup } from "./election.ts";
import { installSnapshotMembership } from "./membership.ts";
import { handleQuiesce } from "./quiescence.ts";
import type { Raft } from "./raft.ts";
import { handleReadIndexResponse } from "./read_only.ts";
import {
  type Message,
  MessageType,
  newMessage,
  NONE,
  Role,
  type Snapshot,
  type StepError,
} from "./types.ts";

/** Handles a message on a follower. */
export function stepFollower(raft: Raft, message: Message): StepError | null {
  switch (message.type) {
    case MessageType.Propose:
      if (raft.leader === NONE || raft.config.disableProposalForwarding) return "proposal-dropped";
      forward(raft, message);
      return null;
    case MessageType.Append:
      hearLeader(raft, message.from);
      handleAppendEntries(raft, message);
      return null;
    case MessageType.Heartbeat:
      hearLeader(raft, message.from);
      handleHeartbeat(raft, message);
      return null;
    case MessageType.Snapshot:
      hearLeader(raft, message.from);
      handleSnapshot(raft, message);
      return null;
    case MessageType.Quiesce:
      handleQuiesce(raft, message);
      return null;
    case MessageType.TransferLeader:
    case MessageType.ReadIndex:
      if (raft.leader !== NONE) forward(raft, message);
      return null;
    case MessageType.ForgetLeader:
      // Lease-based reads rely on followers not voting for another replica during the lease.
      if (raft.config.readOnly !== "lease-based") raft.leader = NONE;
      return null;
    case MessageType.TimeoutNow:
      // Skip PreVote, because the leader itself requested this election.
      hup(raft, "transfer");
      return null;
    case MessageType.ReadIndexResponse:
      handleReadIndexResponse(raft, message);
      return null;
    default:
      return null;
  }
}

export function hearLeader(raft: Raft, leader: ReplicaId): void {
  raft.electionElapsed = 0;
  raft.leader = leader;
}

/** Forwards a message to the leader, which handles it like a local message. */
function forward(raft: Raft, message: Message): void {
  raft.send({ ...message, to: raft.leader, term: 0 });
}

export function handleAppendEntries(raft: Raft, message: Message): void {
  const response = newMessage(MessageType.AppendResponse, message.from, raft.id);
  if (message.index < raft.log.committed) {
    // The append is stale. Entries up to the commit index match every leader's log.
    response.index = raft.log.committed;
    raft.send(response);
    return;
  }
  const { index, logTerm, entries, commit } = message;
  const committedBefore = raft.log.committed;
  const lastNew = raft.log.maybeAppend(index, logTerm, entries, commit);
  if (lastNew >= 0) {
    // The response to a commit update would repeat an earlier acknowledgement. If that one was
    // lost, the leader repeats the append after each heartbeat, and a repetition commits nothing
    // new.
    const isCommitUpdate = entries.length === 0 && raft.log.committed > committedBefore;
    if (isCommitUpdate && raft.config.silentCommitUpdates) return;
    response.index = lastNew;
    raft.send(response);
    return;
  }
  // The leader's entries up to `index` have terms of at most `logTerm`, so local entries with a
  // higher term cannot match.
  const hint = raft.log.findConflictByTerm(Math.min(index, raft.log.lastIndex()), logTerm);
  response.index = index;
  response.reject = true;
  response.rejectHint = hint.index;
  response.logTerm = hint.term;
  raft.send(response);
}

export function handleHeartbeat(raft: Raft, message: Message): void {
  raft.log.commitTo(message.commit);
  const response = newMessage(MessageType.HeartbeatResponse, message.from, raft.id);
  response.context = message.context;
  raft.send(response);
}

export function handleSnapshot(raft: Raft, message: Message): void {
  const installed = message.snapshot !== null && restore(raft, message.snapshot);
  const response = newMessage(MessageType.AppendResponse, message.from, raft.id);
  response.index = installed ? raft.log.lastIndex() : raft.log.committed;
  raft.send(response);
}

/** Replaces the log and configuration with a snapshot. Returns false if the snapshot is ignored. */
function restore(raft: Raft, snapshot: Snapshot): boolean {
  const { index, term, confState } = snapshot.metadata;
  if (index <= raft.log.committed) return false;
  assert(raft.role === Role.Follower, "only a follower may restore a snapshot");
  const { voters, learners, votersOutgoing } = confState;
  // The core assumes that this replica is a member, so ignore a snapshot that predates its joining.
  if (![voters, learners, votersOutgoing].some((ids) => ids.includes(raft.id))) return false;
  if (raft.log.matchTerm(index, term)) {
    // The log already contains every entry in the snapshot, so only the commit index advances.
    raft.log.commitTo(index);
    return false;
  }
  raft.log.restore(snapshot);
  installSnapshotMembership(raft, snapshot.metadata);
  return true;
}
