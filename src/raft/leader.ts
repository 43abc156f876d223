// Raft leader: handles proposals, follower responses, leadership transfer and CheckQuorum.
//
// The leader drops proposals after its removal from the group and during a leadership transfer.
//
// Source: Raft §5.3, §6; dissertation §3.10 (leadership transfer), §6.2 (stepping down).

import { assert } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import { validateConfChange } from "./membership.ts";
import { type Progress, ProgressState } from "./progress.ts";
import type { Raft } from "./raft.ts";
import { acknowledgeReads, leaderRead } from "./read_only.ts";
import {
  bcastAppend,
  bcastHeartbeat,
  handleAppendResponse,
  maybeSendAppend,
  sendTimeoutNow,
} from "./replication.ts";
import {
  EntryType,
  type Message,
  MessageType,
  newMessage,
  NO_DATA,
  NONE,
  Role,
  type StepError,
} from "./types.ts";

/** A proposed entry that has no term or index yet. */
export interface Proposal {
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/** Handles a message on a leader. */
export function stepLeader(raft: Raft, message: Message): StepError | null {
  switch (message.type) {
    case MessageType.Beat:
      bcastHeartbeat(raft);
      return null;
    case MessageType.CheckQuorum:
      checkQuorum(raft);
      return null;
    case MessageType.Propose:
      return propose(raft, message.entries);
    case MessageType.ReadIndex:
      leaderRead(raft, message.from, message.context);
      return null;
  }
  const progress = raft.tracker.progress(message.from);
  if (progress === undefined) return null;
  switch (message.type) {
    case MessageType.AppendResponse:
      handleAppendResponse(raft, progress, message);
      return null;
    case MessageType.HeartbeatResponse:
      handleHeartbeatResponse(raft, progress, message);
      return null;
    case MessageType.SnapshotStatus:
      handleSnapshotStatus(progress, message);
      return null;
    case MessageType.Unreachable:
      // An append was probably lost, so the follower would reject the appends pipelined after it.
      if (progress.state === ProgressState.Replicate) progress.becomeProbe();
      return null;
    case MessageType.TransferLeader:
      transferLeader(raft, progress);
      return null;
    default:
      return null;
  }
}

/**
 * Appends proposals and replicates them. A rejected membership change is replaced with an empty
 * entry, so that the other proposals keep their indexes.
 */
export function propose(raft: Raft, proposals: readonly Proposal[]): StepError | null {
  assert(proposals.length > 0, "a proposal must have at least one entry");
  if (raft.tracker.progress(raft.id) === undefined) return "proposal-dropped";
  if (raft.leadTransferee !== NONE) return "proposal-dropped";

  let taken = proposals;
  const pendingConfIndex = raft.pendingConfIndex;
  for (let i = 0; i < proposals.length; i++) {
    if (proposals[i].type === EntryType.Normal) continue;
    if (validateConfChange(raft, proposals[i]) === null) {
      raft.pendingConfIndex = raft.log.lastIndex() + 1 + i;
    } else {
      if (taken === proposals) taken = proposals.slice();
      (taken as Proposal[])[i] = { type: EntryType.Normal, data: NO_DATA };
    }
  }
  if (!appendToOwnLog(raft, taken)) {
    raft.pendingConfIndex = pendingConfIndex;
    return "proposal-dropped";
  }
  bcastAppend(raft);
  return null;
}

/**
 * Appends entries to the leader's log and queues its own acknowledgement for when they are durable.
 *
 * Returns false, with no effect, if the entries would exceed `maxUncommittedBytes`. Empty entries
 * are always accepted, and so is any proposal when nothing is uncommitted.
 */
export function appendToOwnLog(raft: Raft, proposals: readonly Proposal[]): boolean {
  let sizeBytes = 0;
  for (let i = 0; i < proposals.length; i++) sizeBytes += proposals[i].data.length;
  const total = raft.uncommittedBytes + sizeBytes;
  // Reach: UNCOMMITTED_SIZE_BYTES_MAX
  if (raft.uncommittedBytes > 0 && sizeBytes > 0 && total > raft.config.maxUncommittedBytes) {
    return false;
  }
  raft.uncommittedBytes = total;

  const { term } = raft;
  let index = raft.log.lastIndex();
  for (let i = 0; i < proposals.length; i++) {
    const { type, data } = proposals[i];
    raft.log.unstable.append({ term, index: ++index, type, data });
  }
  const acknowledgement = newMessage(MessageType.AppendResponse, raft.id, raft.id);
  acknowledgement.index = index;
  raft.send(acknowledgement);
  return true;
}

/** Records that entries up to `index` are applied, and leaves a joint configuration if due. */
export function applied(raft: Raft, index: LogIndex, sizeBytes: number): void {
  raft.log.appliedTo(Math.max(index, raft.log.applied), sizeBytes);
  leaveJointIfDue(raft);
}

/** Aborts the leadership transfer in progress, if any. */
export function endTransfer(raft: Raft): void {
  if (raft.leadTransferee === NONE) return;
  raft.leadTransferee = NONE;
  leaveJointIfDue(raft);
}

/**
 * Proposes leaving the joint configuration if `autoLeave` is set and the change has been applied.
 *
 * The proposal is dropped during a leadership transfer. In that case the new leader repeats it, or
 * this leader does when the transfer is aborted. Waiting for the next applied entry would not work,
 * because there may never be another entry.
 */
function leaveJointIfDue(raft: Raft): void {
  const { role, tracker, log, pendingConfIndex } = raft;
  if (role !== Role.Leader || !tracker.config.autoLeave || log.applied < pendingConfIndex) return;
  propose(raft, [{ type: EntryType.ConfChangeV2, data: NO_DATA }]);
}

function checkQuorum(raft: Raft): void {
  if (!raft.tracker.quorumActive()) raft.becomeFollower(raft.term, NONE);
  for (const progress of raft.tracker.members) {
    if (progress.id !== raft.id) progress.recentActive = false;
  }
}

function handleHeartbeatResponse(raft: Raft, progress: Progress, message: Message): void {
  progress.recentActive = true;
  progress.appendPaused = false;
  // An empty append bypasses a full window, and its response frees the window. An up-to-date
  // follower in the Probe state also needs an append to return to the Replicate state.
  if (progress.match < raft.log.lastIndex() || progress.state === ProgressState.Probe) {
    maybeSendAppend(raft, progress, true);
  }
  if (message.context !== 0) acknowledgeReads(raft, message.from, message.context);
}

function handleSnapshotStatus(progress: Progress, message: Message): void {
  if (progress.state !== ProgressState.Snapshot) return;
  // Resume probing after the snapshot's index only if the snapshot was delivered.
  progress.pendingSnapshot = Math.max(progress.pendingSnapshot, message.index);
  if (message.reject) progress.pendingSnapshot = 0;
  progress.becomeProbe();
  // On success, wait for the follower's append response. On failure, retry after the next
  // heartbeat.
  progress.appendPaused = true;
}

function transferLeader(raft: Raft, progress: Progress): void {
  if (progress.isLearner) return;
  const target = progress.id;
  if (raft.leadTransferee === target) return;
  // A new target replaces the previous target. A transfer to the leader itself aborts the transfer.
  if (target === raft.id) return endTransfer(raft);
  raft.electionElapsed = 0;
  raft.leadTransferee = target;
  if (progress.match === raft.log.lastIndex()) sendTimeoutNow(raft, target);
  else maybeSendAppend(raft, progress, true);
}
