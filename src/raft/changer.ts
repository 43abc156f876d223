// Raft membership changes: computes the next configuration for a simple change, for entering or
// leaving joint consensus, and for restoring from a `ConfState`.
//
// Changes are made on a copy, so an invalid change leaves the active configuration untouched.
//
// Source: Raft dissertation §4.1-4.3. Demotion of outgoing voters to learners follows etcd-raft.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId } from "../base/ids.ts";
import {
  type ConfChangeSingle,
  ConfChangeType,
  type ConfChangeV2,
  entersJoint,
  leavesJoint,
} from "./conf_change.ts";
import { Progress } from "./progress.ts";
import { type Config, EMPTY_CONFIG, type Tracker } from "./tracker.ts";
import type { ConfState } from "./types.ts";

/** Thrown when a change is not valid for the current configuration. */
export class ConfChangeError extends Error {
  override name = "ConfChangeError";
}

/** A configuration and the progress of each replica in it, sorted by ID. */
export interface Membership {
  readonly config: Config;
  readonly members: readonly Progress[];
}

/** Mutable copy of a membership, used while a change is computed. */
interface PendingConfig {
  incoming: Set<ReplicaId>;
  outgoing: Set<ReplicaId>;
  learners: Set<ReplicaId>;
  learnersNext: Set<ReplicaId>;
  autoLeave: boolean;
  members: Map<ReplicaId, Progress>;
}

export class Changer {
  readonly #from: Membership;
  readonly #tracker: Tracker;
  readonly #lastIndex: LogIndex;

  /**
   * Creates a changer that starts at `from`. `tracker` is used only to create in-flight windows.
   * New members are probed starting at `lastIndex`, or at 1 if the log is empty.
   */
  constructor(from: Membership, tracker: Tracker, lastIndex: LogIndex) {
    this.#from = from;
    this.#tracker = tracker;
    this.#lastIndex = lastIndex;
  }

  /** Applies `change` as a simple or joint transition. Throws {@linkcode ConfChangeError}. */
  apply(change: ConfChangeV2): Membership {
    if (leavesJoint(change)) return this.leaveJoint();
    const { joint, autoLeave } = entersJoint(change);
    return joint ? this.enterJoint(autoLeave, change.changes) : this.simple(change.changes);
  }

  /**
   * Enters a joint configuration, for example from (1 2 3) to (2 3 4)&&(1 2 3). Throws {@linkcode
   * ConfChangeError}.
   */
  enterJoint(autoLeave: boolean, changes: readonly ConfChangeSingle[]): Membership {
    const pending = this.#beginChange();
    if (pending.outgoing.size > 0) throw new ConfChangeError("config is already joint");
    if (pending.incoming.size === 0) {
      throw new ConfChangeError("can't make a zero-voter config joint");
    }
    pending.outgoing = new Set(pending.incoming);
    this.#change(pending, changes);
    pending.autoLeave = autoLeave;
    return finish(pending);
  }

  /**
   * Leaves a joint configuration, for example from (2 3 4)&&(1 2 3) to (2 3 4). Throws {@linkcode
   * ConfChangeError}.
   */
  leaveJoint(): Membership {
    const pending = this.#beginChange();
    if (pending.outgoing.size === 0) throw new ConfChangeError("can't leave a non-joint config");
    for (const id of pending.learnersNext) {
      pending.learners.add(id);
      pending.members.get(id)!.isLearner = true;
    }
    pending.learnersNext.clear();
    for (const id of pending.outgoing) {
      if (!pending.incoming.has(id) && !pending.learners.has(id)) pending.members.delete(id);
    }
    pending.outgoing.clear();
    pending.autoLeave = false;
    return finish(pending);
  }

  /**
   * Changes at most one voter and any number of learners without joint consensus. Throws {@linkcode
   * ConfChangeError}.
   */
  simple(changes: readonly ConfChangeSingle[]): Membership {
    const pending = this.#beginChange();
    if (pending.outgoing.size > 0) {
      throw new ConfChangeError("can't apply simple config change in joint config");
    }
    this.#change(pending, changes);
    const before = new Set(this.#from.config.incoming);
    if (before.symmetricDifference(pending.incoming).size > 1) {
      throw new ConfChangeError("more than one voter changed without entering joint config");
    }
    return finish(pending);
  }

  #beginChange(): PendingConfig {
    const { config, members } = this.#from;
    checkInvariants(this.#from);
    return {
      incoming: new Set(config.incoming),
      outgoing: new Set(config.outgoing),
      learners: new Set(config.learners),
      learnersNext: new Set(config.learnersNext),
      autoLeave: config.autoLeave,
      members: new Map(members.map((progress) => [progress.id, progress.clone()])),
    };
  }

  #change(pending: PendingConfig, changes: readonly ConfChangeSingle[]): void {
    for (const { type, replicaId } of changes) {
      // The application cancels a change by setting its replica ID to 0.
      if (replicaId === 0) continue;
      switch (type) {
        case ConfChangeType.AddVoter:
          this.#makeVoter(pending, replicaId);
          break;
        case ConfChangeType.AddLearner:
          this.#makeLearner(pending, replicaId);
          break;
        case ConfChangeType.Remove:
          remove(pending, replicaId);
          break;
        case ConfChangeType.Update:
          break;
      }
    }
    if (pending.incoming.size === 0) throw new ConfChangeError("removed all voters");
  }

  #makeVoter(pending: PendingConfig, id: ReplicaId): void {
    const progress = pending.members.get(id);
    if (progress === undefined) {
      this.#addMember(pending, id, false);
      return;
    }
    progress.isLearner = false;
    pending.learners.delete(id);
    pending.learnersNext.delete(id);
    pending.incoming.add(id);
  }

  #makeLearner(pending: PendingConfig, id: ReplicaId): void {
    const progress = pending.members.get(id);
    if (progress === undefined) {
      this.#addMember(pending, id, true);
      return;
    }
    if (progress.isLearner) return;
    remove(pending, id);
    pending.members.set(id, progress);
    // Voters and learners are disjoint, so an outgoing voter becomes a learner only when the joint
    // configuration is left.
    if (pending.outgoing.has(id)) {
      pending.learnersNext.add(id);
    } else {
      progress.isLearner = true;
      pending.learners.add(id);
    }
  }

  #addMember(pending: PendingConfig, id: ReplicaId, isLearner: boolean): void {
    (isLearner ? pending.learners : pending.incoming).add(id);
    const next = Math.max(this.#lastIndex, 1);
    const progress = new Progress(id, next, isLearner, this.#tracker.newInflights());
    // Treat a new member as active. Otherwise a CheckQuorum that runs before its first response
    // could make the leader step down.
    progress.recentActive = true;
    pending.members.set(id, progress);
  }
}

/** Builds the membership that a snapshot or the initial state describes. */
export function restoreMembership(
  confState: ConfState,
  tracker: Tracker,
  lastIndex: LogIndex,
): Membership {
  let membership: Membership = { config: EMPTY_CONFIG, members: [] };
  const step = (change: (changer: Changer) => Membership) => {
    membership = change(new Changer(membership, tracker, lastIndex));
  };
  const singles = (type: ConfChangeType, ids: readonly ReplicaId[]): ConfChangeSingle[] =>
    ids.map((replicaId) => ({ type, replicaId }));

  const incoming = [
    ...singles(ConfChangeType.Remove, confState.votersOutgoing),
    ...singles(ConfChangeType.AddVoter, confState.voters),
    ...singles(ConfChangeType.AddLearner, confState.learners),
    ...singles(ConfChangeType.AddLearner, confState.learnersNext),
  ];
  if (confState.votersOutgoing.length === 0) {
    for (const change of incoming) step((changer) => changer.simple([change]));
    return membership;
  }
  for (const change of singles(ConfChangeType.AddVoter, confState.votersOutgoing)) {
    step((changer) => changer.simple([change]));
  }
  step((changer) => changer.enterJoint(confState.autoLeave, incoming));
  return membership;
}

function remove(pending: PendingConfig, id: ReplicaId): void {
  if (!pending.members.has(id)) return;
  pending.incoming.delete(id);
  pending.learners.delete(id);
  pending.learnersNext.delete(id);
  if (!pending.outgoing.has(id)) pending.members.delete(id);
}

function ascending(ids: Iterable<ReplicaId>): ReplicaId[] {
  return [...ids].sort((a, b) => a - b);
}

function finish(pending: PendingConfig): Membership {
  const membership: Membership = {
    config: {
      incoming: ascending(pending.incoming),
      outgoing: ascending(pending.outgoing),
      learners: ascending(pending.learners),
      learnersNext: ascending(pending.learnersNext),
      autoLeave: pending.autoLeave,
    },
    members: [...pending.members.values()].sort((a, b) => a.id - b.id),
  };
  checkInvariants(membership);
  return membership;
}

/**
 * Asserts the invariants of `Config`. They hold before and after every change, so a failure is a
 * bug in this file.
 */
function checkInvariants({ config, members }: Membership): void {
  const byId = new Map(members.map((progress) => [progress.id, progress]));
  const lists = [config.incoming, config.outgoing, config.learners, config.learnersNext];
  for (const ids of lists) {
    for (const id of ids) assert(byId.has(id), `no progress for ${id}`);
  }
  for (const id of config.learnersNext) {
    assert(config.outgoing.includes(id), `${id} is in learnersNext, but not in outgoing`);
    assert(!byId.get(id)!.isLearner, `${id} is in learnersNext, but already marked as learner`);
  }
  for (const id of config.learners) {
    assert(!config.outgoing.includes(id), `${id} is in learners and outgoing`);
    assert(!config.incoming.includes(id), `${id} is in learners and incoming`);
    assert(byId.get(id)!.isLearner, `${id} is in learners, but not marked as learner`);
  }
  if (config.outgoing.length === 0) {
    assert(config.learnersNext.length === 0, "learnersNext must be empty when not joint");
    assert(!config.autoLeave, "autoLeave must be false when not joint");
  }
}
