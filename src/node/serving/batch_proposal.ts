// A batch of independent writes to one partition, proposed together and acknowledged with one
// response. The batch may be split over several log entries, so this class tracks the outcome of
// each write.

import { assert } from "../../base/assert.ts";
import type { LogIndex, PartitionId } from "../../base/ids.ts";
import type { SharedResults } from "../../replica/state_machine.ts";
import type { Changes, ProposalFailure } from "../../replica/proposals.ts";
import type { Applied, Store } from "../../store/mod.ts";
import { busy, failure, proposalFailure } from "../api/errors.ts";
import type { BatchResponse, Failure, WriteResponse } from "../api/api_types.ts";

/** A run of consecutive writes that completed together. */
interface Ended {
  readonly end: number;
  readonly responseAt: (position: number) => WriteResponse | Failure;
}

export interface BatchProposalDeps {
  readonly partition: PartitionId;
  /** The encoded writes, each prefixed with its length and stamped with the partition time. */
  readonly data: Uint8Array;
  readonly count: number;
  readonly shares: boolean;
  readonly deadlineMs: number;
  readonly store: Store;
  /** Called once, with a failure if all writes failed. */
  done(response: BatchResponse | Failure): void;
}

export class BatchProposal implements Changes<Applied | undefined>, BatchResponse {
  readonly ok = true;
  readonly data: Uint8Array;
  readonly count: number;
  readonly shares: boolean;
  readonly deadlineMs: number;
  readonly #deps: BatchProposalDeps;
  /** Completed runs, ordered by position in the batch. */
  readonly #ended: Ended[] = [];
  #left: number;
  /** The failure to report for the batch. One with an unknown outcome takes precedence. */
  #failure: Failure | undefined;
  #failedCount = 0;

  constructor(deps: BatchProposalDeps) {
    this.data = deps.data;
    this.count = deps.count;
    this.shares = deps.shares;
    this.deadlineMs = deps.deadlineMs;
    this.#deps = deps;
    this.#left = deps.count;
  }

  applied(
    first: number,
    count: number,
    results: SharedResults<Applied | undefined>,
    position: number,
    _index: LogIndex,
  ): void {
    const { partition } = this.#deps;
    const { timeMs } = this.#deps.store;
    this.#end(first, count, (at) => {
      const applied = results.at(position + at - first);
      if (applied?.result.kind === "busy") return busy(applied.result.keys);
      if (applied !== undefined) return { ok: true, partition, applied, timeMs };
      return failure("internal", "unknown", "the entry was applied without a result");
    });
  }

  failed(first: number, count: number, failure: ProposalFailure): void {
    const response = proposalFailure(failure);
    if (this.#failure === undefined || response.outcome === "unknown") this.#failure = response;
    this.#failedCount += count;
    this.#end(first, count, () => response);
  }

  /**
   * The response: a single failure if every write failed, even across several entries, and
   * otherwise the individual results.
   */
  get #response(): BatchResponse | Failure {
    return this.#failedCount === this.count ? this.#failure! : this;
  }

  #end(first: number, count: number, responseAt: Ended["responseAt"]): void {
    const end = first + count;
    const behind = this.#ended.findIndex((part) => part.end > end);
    this.#ended.splice(behind < 0 ? this.#ended.length : behind, 0, { end, responseAt });
    this.#left -= count;
    assert(this.#left >= 0, "each write of a batch must end only once");
    if (this.#left === 0) this.#deps.done(this.#response);
  }

  at(position: number): WriteResponse | Failure {
    let part = 0;
    while (position >= this.#ended[part].end) part++;
    return this.#ended[part].responseAt(position);
  }
}
