// Raft membership changes: validation on the leader, and the effects of applying a change.
//
// As in etcd-raft, a configuration takes effect when its entry is applied, not when it is appended,
// and only one change may be pending at a time (invariant: conf-change-on-apply).
//
// Source: Raft §6 and dissertation §4.

import { assert } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import {
  type AnyConfChange,
  type ConfChangeV2,
  decodeConfChange,
  decodeConfChangeV2,
  toV2,
} from "./conf_change.ts";
import { Changer, ConfChangeError, type Membership, restoreMembership } from "./changer.ts";
import type { Raft } from "./raft.ts";
import { respondToConfirmedReads } from "./read_only.ts";
import { bcastAppend, maybeCommit, maybeSendAppend } from "./replication.ts";
import { toConfState } from "./tracker.ts";
import { type ConfState, EntryType, NONE, Role, type SnapshotMetadata } from "./types.ts";

/** Returns the reason that the leader must reject this change, or null if it is acceptable. */
export function validateConfChange(
  raft: Raft,
  proposal: { readonly type: EntryType; readonly data: Uint8Array },
): string | null {
  if (raft.config.disableConfChangeValidation) return null;
  let change: ConfChangeV2;
  try {
    change = proposal.type === EntryType.ConfChange
      ? toV2(decodeConfChange(proposal.data))
      : decodeConfChangeV2(proposal.data);
  } catch (error) {
    if (error instanceof RangeError) return error.message;
    throw error;
  }
  const { applied } = raft.log;
  const joint = raft.tracker.config.outgoing.length > 0;
  const wantsLeave = change.changes.length === 0;
  if (raft.pendingConfIndex > applied) {
    return `possible unapplied conf change at index ${raft.pendingConfIndex} (applied to ${applied})`;
  }
  if (joint && !wantsLeave) return "must transition out of joint config first";
  if (!joint && wantsLeave) return "not in joint state; rejecting empty conf change";
  // No other change is pending, so a change that fails this dry run would fail on every replica.
  try {
    changer(raft).apply(change);
    return null;
  } catch (error) {
    if (error instanceof ConfChangeError) return error.message;
    throw error;
  }
}

function changer(raft: Raft, from: Membership = raft.tracker): Changer {
  return new Changer(from, raft.tracker, raft.log.lastIndex());
}

/**
 * Applies the committed membership change at `index`. Throws {@linkcode ConfChangeError} if it is
 * invalid, which is possible only if the leader has validation disabled.
 *
 * A snapshot may arrive while earlier entries are still being applied. The snapshot's configuration
 * is then already active, so an earlier change updates only `supersededMembership`. The state
 * machine needs that result in case the snapshot is never installed.
 */
export function applyConfChange(raft: Raft, change: AnyConfChange, index: LogIndex): ConfState {
  if (index > raft.snapshotConfIndex) {
    return installMembership(raft, changer(raft).apply(toV2(change)));
  }
  const superseded = raft.supersededMembership;
  if (superseded === null) return toConfState(raft.tracker.config);
  raft.supersededMembership = changer(raft, superseded).apply(toV2(change));
  return toConfState(raft.supersededMembership.config);
}

/** Switches to the configuration of a snapshot that has replaced the log. */
export function installSnapshotMembership(raft: Raft, metadata: SnapshotMetadata): void {
  const { config, members } = raft.tracker;
  raft.supersededMembership ??= { config, members };
  raft.snapshotConfIndex = metadata.index;
  const membership = restoreMembership(metadata.confState, raft.tracker, raft.log.lastIndex());
  const restored = installMembership(raft, membership);
  assert(
    sameConfState(restored, metadata.confState),
    "the snapshot's configuration is malformed",
  );
}

/** Activates a membership. A leader then re-evaluates its commit index and pending reads. */
export function installMembership(raft: Raft, membership: Membership): ConfState {
  raft.tracker.install(membership.config, membership.members);
  const confState = toConfState(membership.config);
  if (raft.role !== Role.Leader) return confState;

  const self = raft.tracker.progress(raft.id);
  if (self === undefined || self.isLearner) {
    // The leader was removed or demoted. Until it steps down, it keeps replicating without counting
    // itself toward the quorum. Callers should transfer leadership first: if the old majority
    // needed this replica (for example, as one of two voters), the others may be unable to elect a
    // leader while they lack entries that only this replica has.
    if (raft.config.stepDownOnRemoval) raft.becomeFollower(raft.term, NONE);
    return confState;
  }
  assert(confState.voters.length > 0, "a leader's configuration must have voters");
  if (maybeCommit(raft)) {
    bcastAppend(raft);
  } else {
    // Probe new members now instead of waiting for the next heartbeat.
    for (const progress of raft.tracker.members) {
      if (progress.id !== raft.id) maybeSendAppend(raft, progress, false);
    }
  }
  respondToConfirmedReads(raft);
  if (raft.leadTransferee !== NONE && !raft.tracker.isVoter(raft.leadTransferee)) {
    raft.leadTransferee = NONE;
  }
  return confState;
}

/** Returns true if both states describe the same configuration, ignoring the order of IDs. */
export function sameConfState(a: ConfState, b: ConfState): boolean {
  const same = (x: readonly number[], y: readonly number[]) =>
    x.length === y.length && x.every((id) => y.includes(id));
  return same(a.voters, b.voters) && same(a.learners, b.learners) &&
    same(a.votersOutgoing, b.votersOutgoing) && same(a.learnersNext, b.learnersNext) &&
    a.autoLeave === b.autoLeave;
}
