// Reconciler that moves a Raft group's configuration toward the desired state in the cluster map
// (invariant: map-is-desired-state).
//
// `nextStep` is a pure function of the map entry and the group's state, so a new leader can resume
// a move at any point. A move has these steps:
//
// 1. Add the new replicas as learners and wait until they have caught up.
// 2. If the move is optional, wait while a staying voter does not work.
// 3. Transfer leadership if the leader is being removed.
// 4. Promote the new replicas and remove the old replicas in one configuration change.
// 5. Report the final configuration to the meta group.
//
// Epoch fencing: every configuration change carries the epoch of the map that requested it, which
// is persisted as `confEpoch` in the WAL and in snapshots. A leader whose map is older than
// `confEpoch` proposes nothing. Therefore, once a change from a map that cancels a move has been
// applied, no leader with a stale map can promote a replica that the meta group is about to retire.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId } from "../base/ids.ts";
import { CATCH_UP_LAG_ENTRIES_MAX, MAP_CHANGES_PER_ENTRY_MAX } from "../base/limits.ts";
import type { RecordConfiguration } from "./commands.ts";
import {
  intendedVoters,
  isMeta,
  type Move,
  namedReplicas,
  type PartitionEntry,
  type ReplicaRef,
} from "./map.ts";

/**
 * Maximum lag in time. A learner that exceeds the entry limit may still be promoted if all its
 * missing entries were committed within this period.
 */
export const CATCH_UP_LAG_MS_MAX = 1000;

/** The configuration a replica has applied. */
export interface GroupConfiguration {
  readonly voters: readonly ReplicaId[];
  /** Empty unless joint. */
  readonly votersOutgoing: readonly ReplicaId[];
  readonly learners: readonly ReplicaId[];
  readonly learnersNext: readonly ReplicaId[];
  /** Whether Raft leaves the joint configuration automatically. */
  readonly autoLeave: boolean;
  /** Index of the entry that created this configuration, or 1 for genesis. */
  readonly confIndex: LogIndex;
  /**
   * Map epoch of that entry, or 1 for genesis. Automatically leaving a joint configuration does not
   * change it.
   */
  readonly confEpoch: LogIndex;
}

export interface ReplicaProgress {
  readonly matchIndex: LogIndex;
  /** Whether the replica has responded since the last quorum check. */
  readonly recentActive: boolean;
  /** Whether the leader has no link to the replica's node. */
  readonly isDisconnected?: boolean;
  /** Whether the learner's disk is so full that its promotion would make the group reject writes. */
  readonly lacksSpace?: boolean;
  /** Whether the replica's node is known to be unable to take writes as a leader. */
  readonly isUnfitToLead?: boolean;
}

/** State of a group as seen by its leader. */
export interface GroupStatus {
  /** Replica ID of the leader. */
  readonly self: ReplicaId;
  readonly configuration: GroupConfiguration;
  /** Whether a configuration change is unapplied or a leadership transfer is in progress. */
  readonly busy: boolean;
  readonly commitIndex: LogIndex;
  /**
   * Commit index sampled at least `CATCH_UP_LAG_MS_MAX` ago, or undefined if there is no such
   * sample.
   */
  readonly committedBefore: LogIndex | undefined;
  /** Progress of each replica in the configuration. The leader's own entry is ignored. */
  readonly progress: ReadonlyMap<ReplicaId, ReplicaProgress>;
}

export interface ConfigurationChange {
  readonly type: "addVoter" | "addLearner" | "remove";
  readonly replicaId: ReplicaId;
}

export type ReconcileStep =
  /**
   * Propose one entry with all `changes` and with `epoch` as its context ({@linkcode encodeEpoch}).
   * Several changes use joint consensus with automatic leaving.
   */
  | {
    readonly kind: "change";
    readonly changes: readonly ConfigurationChange[];
    readonly epoch: LogIndex;
  }
  /** Propose the empty change that leaves a joint configuration, with `epoch` as its context. */
  | { readonly kind: "leaveJoint"; readonly epoch: LogIndex }
  /** Transfer leadership. The new leader continues the move. */
  | { readonly kind: "transfer"; readonly to: ReplicaId }
  /** Propose the command to the meta group, and retry until the map reflects it. */
  | { readonly kind: "record"; readonly command: RecordConfiguration }
  /** Wait, because the move cannot proceed yet. `reason` is human-readable. */
  | { readonly kind: "wait"; readonly reason: string };

/** Encodes an epoch as the context of a configuration change: 8 bytes, big-endian. */
export function encodeEpoch(epoch: LogIndex): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(epoch));
  return bytes;
}

/** Decodes the output of {@linkcode encodeEpoch}. Returns undefined for any other input. */
export function decodeEpoch(bytes: Uint8Array): LogIndex | undefined {
  if (bytes.length !== 8) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const epoch = Number(view.getBigUint64(0));
  return Number.isSafeInteger(epoch) ? epoch : undefined;
}

/** Builds the command that reports a configuration to the meta group. */
export function buildConfigurationReport(
  entry: PartitionEntry,
  conf: GroupConfiguration,
): RecordConfiguration {
  return {
    kind: "recordConfiguration",
    partition: entry.partition,
    confIndex: conf.confIndex,
    confEpoch: conf.confEpoch,
    voters: conf.voters,
    votersOutgoing: conf.votersOutgoing,
    learners: [...conf.learners, ...conf.learnersNext],
  };
}

/**
 * Returns the leader's next step toward `entry`, which comes from the map at `epoch`, or null if
 * the group is up to date. The caller performs the step, waits for it to be applied and calls
 * again.
 */
export function nextStep(
  entry: PartitionEntry,
  epoch: LogIndex,
  group: GroupStatus,
): ReconcileStep | null {
  const conf = group.configuration;
  if (epoch < conf.confEpoch) return wait("the local map is older than the configuration");
  if (group.busy) return wait("an earlier step is still in progress");
  if (conf.votersOutgoing.length > 0) {
    return conf.autoLeave ? wait("the group is leaving a joint configuration") : {
      kind: "leaveJoint",
      epoch,
    };
  }
  assert(
    conf.learnersNext.length === 0,
    "learnersNext must be empty outside a joint configuration",
  );
  const cancelling = isCancellable(entry.move, conf);
  const changes = learnerChanges(entry, conf, cancelling);
  if (changes.length > 0) return { kind: "change", changes, epoch };
  if (needsFence(entry, conf, cancelling)) {
    // The leader is already a voter, so this no-op change only advances `confEpoch`.
    return { kind: "change", changes: [{ type: "addVoter", replicaId: group.self }], epoch };
  }
  if (entry.dropping.length > 0 || cancelling) return record(entry, conf);
  if (entry.move !== undefined) return moveStep(entry, entry.move, epoch, group);
  if (!sameIds(conf.voters, entry.replicas)) return wait("the voters do not match the map");
  return null;
}

/** Returns true if cancellation was requested and is still possible. */
function isCancellable(move: Move | undefined, conf: GroupConfiguration): boolean {
  return move !== undefined && move.cancelEpoch !== undefined && isUntouched(move, conf);
}

/** Returns true if no new replica is a voter yet, and every departing voter is still a voter. */
export function isUntouched(move: Move, conf: Pick<GroupConfiguration, "voters">): boolean {
  return !move.adding.some((ref) => conf.voters.includes(ref.replicaId)) &&
    [...move.removing, ...move.demoting].every((ref) => conf.voters.includes(ref.replicaId));
}

/** Returns the learner additions and removals for one entry. They do not affect the quorum. */
function learnerChanges(
  entry: PartitionEntry,
  conf: GroupConfiguration,
  cancelling: boolean,
): ConfigurationChange[] {
  const withdrawn = cancelling && !isMeta(entry) ? entry.move!.adding : [];
  const unwanted = new Set([...entry.dropping, ...withdrawn].map((ref) => ref.replicaId));
  const named = new Set(namedReplicas(entry).map((ref) => ref.replicaId));
  const changes: ConfigurationChange[] = [];
  for (const replicaId of conf.learners) {
    if (unwanted.has(replicaId) || !named.has(replicaId)) {
      changes.push({ type: "remove", replicaId });
    }
  }
  const adding = cancelling ? [] : entry.move?.adding ?? [];
  for (const { replicaId } of [...entry.learners, ...adding]) {
    const present = conf.voters.includes(replicaId) || conf.learners.includes(replicaId) ||
      changes.some((change) => change.replicaId === replicaId);
    if (!present) changes.push({ type: "addLearner", replicaId });
  }
  // Reach: MAP_CHANGES_PER_ENTRY_MAX
  return changes.slice(0, MAP_CHANGES_PER_ENTRY_MAX);
}

/**
 * Returns true if a leader with an older map could still add or promote a replica that is about to
 * be retired.
 */
function needsFence(entry: PartitionEntry, conf: GroupConfiguration, cancelling: boolean): boolean {
  return entry.dropping.some((ref) => ref.sinceEpoch > conf.confEpoch) ||
    cancelling && entry.move!.cancelEpoch! > conf.confEpoch;
}

/** Returns the next step of a move whose new replicas are all learners or voters. */
function moveStep(
  entry: PartitionEntry,
  move: Move,
  epoch: LogIndex,
  group: GroupStatus,
): ReconcileStep {
  const { self, configuration: conf } = group;
  const promoting = move.adding.filter((ref) => !conf.voters.includes(ref.replicaId));
  const unfit = promoting.find((ref) => group.progress.get(ref.replicaId)?.lacksSpace);
  if (unfit !== undefined) return wait(`replica ${unfit.replicaId} lacks disk space`);
  const lagging = promoting.find((ref) => !isCaughtUp(ref.replicaId, group));
  if (lagging !== undefined) return wait(`replica ${lagging.replicaId} is catching up`);

  const leaving = [...move.removing, ...move.demoting]
    .map((ref) => ref.replicaId).filter((replicaId) => conf.voters.includes(replicaId));
  const removing = move.removing.map((ref) => ref.replicaId)
    .filter((replicaId) => conf.voters.includes(replicaId) || conf.learners.includes(replicaId));
  if (promoting.length + leaving.length + removing.length === 0) return record(entry, conf);

  const lacking = move.isOptional && isUntouched(move, conf)
    ? findBypassedVoter(entry, move, leaving, group)
    : undefined;
  if (lacking !== undefined) return wait(`replica ${lacking} must first return or be replaced`);

  if (leaving.includes(self)) {
    const staying = conf.voters.filter((id) => !leaving.includes(id));
    const isFit = (id: ReplicaId) => !group.progress.get(id)?.isUnfitToLead;
    // An unfit voter is the last resort, after the new replicas, so that the move still ends.
    const transferee = bestTransferee(staying.filter(isFit), group) ??
      (idsOf(promoting).some(isFit) ? undefined : bestTransferee(staying, group));
    if (transferee !== undefined) return { kind: "transfer", to: transferee };
    // No remaining voter can become leader, so promote the new replicas first and transfer later.
    if (promoting.length === 0) return wait("no other voter can take over as leader");
    return requireLiveQuorum(entry, group, [
      ...conf.voters,
      ...promoting.map((ref) => ref.replicaId),
    ], {
      kind: "change",
      changes: promoting.map(promote),
      epoch,
    });
  }
  const demoting = move.demoting.filter((ref) => leaving.includes(ref.replicaId));
  return requireLiveQuorum(entry, group, idsOf(targetVoters(entry, move)), {
    kind: "change",
    changes: [
      ...promoting.map(promote),
      ...removing.map((replicaId): ConfigurationChange => ({ type: "remove", replicaId })),
      ...demoting.map(({ replicaId }): ConfigurationChange => ({ type: "addLearner", replicaId })),
    ],
    epoch,
  });
}

/**
 * Returns a staying voter that does not work (invariant: optional-steps-do-no-harm). The planner
 * then cancels an optional move, but it learns of a failure later than the leader, and not at all
 * while the meta group lacks a majority.
 */
function findBypassedVoter(
  entry: PartitionEntry,
  move: Move,
  leaving: readonly ReplicaId[],
  { self, configuration: conf, progress }: GroupStatus,
): ReplicaId | undefined {
  // A voter that has stored the move's last entry in this log has taken a write since it started.
  const moveIndex = Math.max(conf.confIndex, isMeta(entry) ? move.beganEpoch : 0);
  return conf.voters.find((id) => {
    if (id === self || leaving.includes(id)) return false;
    const voter = progress.get(id);
    return !voter?.recentActive || voter.isDisconnected || voter.matchIndex < moveIndex;
  });
}

/** Returns the voters after the move completes, ignoring any cancellation. */
function targetVoters(entry: PartitionEntry, move: Move): ReplicaRef[] {
  return intendedVoters({ ...entry, move: { ...move, phase: "promoted" } });
}

/** Returns `step`, or a wait if the resulting voters would lack a live majority. */
function requireLiveQuorum(
  entry: PartitionEntry,
  group: GroupStatus,
  votersAfter: readonly ReplicaId[],
  step: ReconcileStep,
): ReconcileStep {
  const live = votersAfter.filter((id) =>
    id === group.self || group.progress.get(id)?.recentActive
  );
  if (2 * live.length > votersAfter.length) return step;
  return wait(`partition ${entry.partition} would lose its quorum`);
}

function isCaughtUp(replicaId: ReplicaId, group: GroupStatus): boolean {
  const progress = group.progress.get(replicaId);
  if (!progress?.recentActive || progress.matchIndex === 0) return false;
  const { matchIndex } = progress;
  return matchIndex + CATCH_UP_LAG_ENTRIES_MAX >= group.commitIndex ||
    group.committedBefore !== undefined && matchIndex >= group.committedBefore;
}

/** Returns the active voter with the highest match index. Ties go to the lowest ID. */
function bestTransferee(voters: readonly ReplicaId[], group: GroupStatus): ReplicaId | undefined {
  let best: ReplicaId | undefined;
  let bestMatch = -1;
  for (const replicaId of voters.toSorted((a, b) => a - b)) {
    const progress = group.progress.get(replicaId);
    if (!progress?.recentActive || progress.matchIndex <= bestMatch) continue;
    best = replicaId;
    bestMatch = progress.matchIndex;
  }
  return best;
}

function promote({ replicaId }: ReplicaRef): ConfigurationChange {
  return { type: "addVoter", replicaId };
}

function record(entry: PartitionEntry, conf: GroupConfiguration): ReconcileStep {
  return { kind: "record", command: buildConfigurationReport(entry, conf) };
}

function wait(reason: string): ReconcileStep {
  return { kind: "wait", reason };
}

function idsOf(refs: readonly ReplicaRef[]): ReplicaId[] {
  return refs.map((ref) => ref.replicaId);
}

function sameIds(ids: readonly ReplicaId[], refs: readonly ReplicaRef[]): boolean {
  return ids.length === refs.length && refs.every((ref) => ids.includes(ref.replicaId));
}
