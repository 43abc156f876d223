// Reconciles the Raft configuration of each group that this node leads with the desired state in
// the cluster map, one step at a time. Every step is idempotent, so a later leader continues where
// this one stopped (invariant: map-is-desired-state).

import type { LogIndex, PartitionId, ReplicaId } from "../../../base/ids.ts";
import {
  CATCH_UP_LAG_MS_MAX,
  encodeEpoch,
  type GroupStatus,
  type MetaCommand,
  nextStep,
} from "../../../partition/mod.ts";
import { type AnyConfChange, ConfChangeTransition, ConfChangeType } from "../../../raft/mod.ts";
import type { Replica } from "../../../replica/replica.ts";
import type { MetaProposals } from "../../routing/meta_proposals.ts";
import type { MemberDisks } from "../../disk/member_disks.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";

/**
 * Time to wait for a proposed configuration change to be applied before the next step is computed.
 */
const STEP_TIMEOUT_MS = 2000;
/** Interval between reconciliation passes. */
const GROUP_INTERVAL_MS = 100;
/** Timeout for a proposal to the meta group. A later pass retries it. */
const PROPOSAL_TIMEOUT_MS = 2000;

interface ReplicaReconcilerDeps extends NodeDeps {
  readonly memberDisks: Pick<MemberDisks, "isUnfitTarget">;
  readonly metaProposals: MetaProposals;
}

interface StepInProgress {
  readonly confIndex: number;
  readonly untilMs: number;
}

interface CommitSample {
  readonly atMs: number;
  readonly index: LogIndex;
  readonly before: LogIndex | undefined;
}

interface Settled {
  readonly epoch: LogIndex;
  readonly configuration: Replica["configuration"];
}

export class ReplicaReconciler {
  readonly #deps: ReplicaReconcilerDeps;
  readonly #steps = new Map<PartitionId, StepInProgress>();
  /**
   * For each reconciled group, the map epoch and the configuration at which it needed no change.
   */
  readonly #settled = new Map<PartitionId, Settled>();
  /** Partitions with a proposal to the meta group in flight. */
  readonly #recording = new Set<PartitionId>();
  /** The last two samples of the commit index of each group that is still being reconciled. */
  readonly #commits = new Map<PartitionId, CommitSample>();
  #nextCheckMs = 0;
  /** The reason why each blocked move is waiting. */
  readonly #waitReasons = new Map<PartitionId, string>();

  constructor(deps: ReplicaReconcilerDeps) {
    this.#deps = deps;
  }

  /**
   * Returns what the partition's move is waiting for, or undefined if it is progressing. The result
   * is valid only while this node leads the partition.
   */
  waitingFor(partition: PartitionId): string | undefined {
    return this.#waitReasons.get(partition);
  }

  /** Runs a reconciliation pass when one is due. Call on every tick. */
  tick(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + GROUP_INTERVAL_MS;
    for (const hosted of this.#deps.hosting.all()) {
      if (hosted.kind !== "damaged" && hosted.replica.isLeader) {
        this.#reconcile(hosted.replica as Replica, nowMs);
      }
    }
  }

  #reconcile(replica: Replica, nowMs: number): void {
    const { map } = this.#deps.topology;
    const entry = map.partitions[replica.group];
    if (entry === undefined) return;
    const { configuration } = replica;
    const settled = this.#settled.get(replica.group);
    if (settled?.epoch === map.epoch && settled.configuration === configuration) return;
    const step = nextStep(entry, map.epoch, this.#statusOf(replica, nowMs));
    if (step?.kind === "wait") this.#waitReasons.set(replica.group, step.reason);
    else this.#waitReasons.delete(replica.group);
    if (step === null) {
      this.#settled.set(replica.group, { epoch: map.epoch, configuration });
      this.#commits.delete(replica.group);
    } else this.#settled.delete(replica.group);
    if (step === null || step.kind === "wait") return;
    this.#deps.log.log("debug", "membership step", {
      event: "partition.membership_step",
      partition: replica.group,
      step,
    });
    switch (step.kind) {
      case "change":
      case "leaveJoint":
        return this.#change(replica, nowMs, {
          kind: "v2",
          transition: ConfChangeTransition.Auto,
          changes: (step.kind === "change" ? step.changes : []).map(({ type, replicaId }) => ({
            type: type === "addVoter"
              ? ConfChangeType.AddVoter
              : type === "addLearner"
              ? ConfChangeType.AddLearner
              : ConfChangeType.Remove,
            replicaId,
          })),
          context: encodeEpoch(step.epoch),
        });
      case "transfer":
        replica.transferLeadership(step.to);
        return;
      case "record":
        // Removed replicas are no longer contacted once the configuration is recorded. See
        // `Replica.confirmConfiguration`.
        if (replica.confirmConfiguration()) this.#record(replica.group, step.command);
        return;
    }
  }

  #statusOf(replica: Replica, nowMs: number): GroupStatus {
    const { confState, confIndex, confEpoch } = replica.configuration;
    const status = replica.core.status();
    const step = this.#steps.get(replica.group);
    const stepping = step !== undefined && step.confIndex === confIndex && nowMs < step.untilMs;
    return {
      self: replica.id,
      configuration: { ...confState, confIndex, confEpoch },
      busy: stepping || status.leadTransferee !== 0,
      commitIndex: status.committed,
      committedBefore: this.#committedBefore(replica.group, status.committed, nowMs),
      progress: new Map(status.progress.map((progress) => [progress.id, {
        matchIndex: progress.match,
        recentActive: progress.recentActive,
        isDisconnected: this.#isDisconnected(replica.group, progress.id),
        lacksSpace: this.#lacksSpace(replica.group, progress.id),
        isUnfitToLead: replica.isUnfitToLead(progress.id),
      }])),
    };
  }

  #lacksSpace(partition: PartitionId, replicaId: ReplicaId): boolean {
    const nodeId = this.#deps.topology.nodeOf(partition, replicaId);
    return nodeId !== undefined && this.#deps.memberDisks.isUnfitTarget(partition, nodeId);
  }

  #isDisconnected(partition: PartitionId, replicaId: ReplicaId): boolean {
    const nodeId = this.#deps.topology.nodeOf(partition, replicaId);
    return nodeId !== undefined && !this.#deps.transport.isUsable(nodeId);
  }

  /**
   * Returns a commit index sampled at least `CATCH_UP_LAG_MS_MAX` ago, and samples the current
   * index when that is due.
   */
  #committedBefore(
    partition: PartitionId,
    index: LogIndex,
    nowMs: number,
  ): LogIndex | undefined {
    const known = this.#commits.get(partition);
    if (known !== undefined && nowMs - known.atMs < CATCH_UP_LAG_MS_MAX) return known.before;
    this.#commits.set(partition, { atMs: nowMs, index, before: known?.index });
    return known?.index;
  }

  #change(replica: Replica, nowMs: number, change: AnyConfChange): void {
    const { confIndex } = replica.configuration;
    if (replica.proposeConfChange(change)) {
      this.#steps.set(replica.group, { confIndex, untilMs: nowMs + STEP_TIMEOUT_MS });
    }
  }

  #record(partition: PartitionId, command: MetaCommand): void {
    if (this.#recording.has(partition)) return;
    this.#recording.add(partition);
    this.#deps.metaProposals.propose(command, PROPOSAL_TIMEOUT_MS)
      .finally(() => this.#recording.delete(partition));
  }
}
