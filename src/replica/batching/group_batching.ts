// Submits one group's queued proposals and reads to its Raft core. Proposals go in the node-wide
// batches of `proposal_batcher.ts`. A proposal that the core does not accept never enters the log,
// so it fails as not applied.

import { assert } from "../../base/assert.ts";
import { NONE, type RawNode, Role } from "../../raft/mod.ts";
import type { ReplicaOptions } from "../options.ts";
import type { BatchMember } from "./proposal_batcher.ts";
import type { Proposals } from "../proposals.ts";
import type { Reads } from "../reads.ts";
import type { StageTimings } from "../stage_timings.ts";

interface GroupBatchingDeps<Result> {
  readonly core: RawNode;
  readonly proposals: Proposals<Result>;
  readonly reads: Reads;
  readonly times: StageTimings;
  /** Returns whether this is a leader that lacks the CPU time to apply what it has committed. */
  readonly isBehind: () => boolean;
  /** Returns whether the log must leave the disk's space to a snapshot for now. */
  readonly lacksRoom?: () => boolean;
}

export class GroupBatching<Result> {
  readonly #options: Pick<ReplicaOptions<unknown>, "proposalRounds" | "log">;
  readonly #core: RawNode;
  readonly #proposals: Proposals<Result>;
  readonly #reads: Reads;
  readonly #times: StageTimings;
  readonly #isBehind: () => boolean;
  readonly #lacksRoom: () => boolean;
  readonly #member: BatchMember;

  constructor(
    options: Pick<ReplicaOptions<unknown>, "proposalRounds" | "log" | "join">,
    { core, proposals, reads, times, isBehind, lacksRoom = () => false }: GroupBatchingDeps<Result>,
  ) {
    this.#options = options;
    this.#core = core;
    this.#proposals = proposals;
    this.#reads = reads;
    this.#times = times;
    this.#isBehind = isBehind;
    this.#lacksRoom = lacksRoom;
    this.#member = { join: options.join };
  }

  /**
   * Whether proposals must stay in the queue.
   *
   * - A leadership transfer usually takes one round trip, so rejecting them would only cause
   *   repeated retries. They are rejected or proposed when it ends.
   * - In the log of a leader that is behind, they would time out with an unknown outcome, and their
   *   retries would lengthen the backlog without end. In the queue, they expire at no cost.
   * - A log that lacks room gains some as the snapshot advances. The next tick tries again.
   */
  get #isHeld(): boolean {
    return this.#core.leadTransferee !== NONE || this.#isBehind() || this.#lacksRoom();
  }

  /**
   * Reports the current proposal counts. Call this whenever they change. Held proposals are
   * excluded, so that other groups do not wait for them.
   */
  noteProposals(): void {
    const { queued, waiting } = this.#proposals;
    this.#options.proposalRounds.note(
      this.#member,
      queued > 0 && this.#isHeld ? 0 : queued,
      waiting,
    );
  }

  /** Proposes the queued entries if the node-wide batch is open. */
  propose(nowMs: number): void {
    if (this.#proposals.queued === 0 || this.#isHeld) return;
    this.noteProposals();
    const { proposalRounds, log } = this.#options;
    if (!proposalRounds.opens(this.#member, log)) return;
    const batch = this.#proposals.take();
    if (this.#core.role !== Role.Leader) return this.#proposals.reject(batch, "not-leader");
    const result = this.#core.proposeBatch(batch.map((proposal) => proposal.data));
    if (result.kind === "appended") {
      this.#proposals.appended(batch, result.term, result.index);
      this.#times.appended(result.index + batch.length - 1, nowMs);
    } else {
      assert(result.kind === "dropped", "the core must not forward proposals");
      this.#proposals.reject(batch, "overloaded");
    }
  }

  /** Starts a ReadIndex round for the queued reads, if one is due. */
  read(nowMs: number): void {
    if (!this.#reads.isRoundDue(nowMs)) return;
    const context = this.#reads.beginRound(nowMs);
    const requested = this.#core.role === Role.Leader && this.#core.readIndex(context);
    if (!requested) this.#reads.lostLeadership();
  }

  /** Removes the group from the node-wide batches. */
  stop(): void {
    this.#options.proposalRounds.leave(this.#member);
  }
}
