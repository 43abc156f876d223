// Decides whether a batch of Redis requests may use the memory reserve of a full node (invariant:
// full-node-drains). A request drains if it removes a key or a member, whatever else it writes: a
// worker's script pops a job, and in the same step locks it and logs an event. A low disk also
// limits the net growth of such requests (invariant: cleaning-always-fits).
//
// The leader cannot tell either from the write set, because a removal may lie in another partition.

import {
  BOOKKEEPING_SIZE_BYTES_MAX,
  CLAIM_SIZE_BYTES_MAX,
  RESULT_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import { type AnyCollection, countMembers } from "../../redis_data/codec.ts";
import { Stream } from "../../redis_data/stream.ts";

/** Size of a collection at the end of the last command that changed it. */
export interface Extent {
  readonly count: number;
  /** Number of entries that were ever added to a stream. */
  readonly added: number | undefined;
}

export function measureExtent(collection: AnyCollection): Extent {
  const added = collection instanceof Stream ? collection.added : undefined;
  return { count: countMembers(collection), added };
}

export class DrainDetector {
  #removalCount = 0;
  /** Number of the removals that only deliver a stream's entries, which become pending. */
  #deliveryCount = 0;
  #writes = false;
  #removes = false;
  #hasGrowingRequest = false;

  /** Whether every request that has written anything has also removed something. */
  get isDraining(): boolean {
    return !this.#hasGrowingRequest && (this.#removes || !this.#writes);
  }

  /** Net growth that the batch's removals allow on a low disk. */
  get resultBytes(): number {
    return this.#removalCount * RESULT_SIZE_BYTES_MAX;
  }

  /**
   * Returns the net growth that they allow on a disk without room for results. `lockCount` is the
   * number of the batch's new keys that expire.
   */
  measureClaimBytes(lockCount: number): number {
    const jobCount = this.#removalCount - this.#deliveryCount;
    return this.#deliveryCount * RESULT_SIZE_BYTES_MAX + jobCount * BOOKKEEPING_SIZE_BYTES_MAX +
      Math.min(lockCount, jobCount) * CLAIM_SIZE_BYTES_MAX;
  }

  noteWrite(removes: boolean, count = 1): void {
    this.#writes = true;
    this.#removes ||= removes;
    if (removes) this.#removalCount += count;
  }

  /** Notes the change of a collection. A stream is drained by any command that adds no entry. */
  noteChange(before: Extent, after: Extent, ackedCount?: number): void {
    const isStream = after.added !== undefined;
    const removes = isStream ? after.added === before.added : after.count < before.count;
    this.noteWrite(removes, Math.max(ackedCount ?? 1, before.count - after.count));
    if (removes && ackedCount === undefined && after.count === before.count) this.#deliveryCount++;
  }

  endRequest(): void {
    this.#hasGrowingRequest = !this.isDraining;
    this.#writes = this.#removes = false;
  }
}
