// Decides whether a batch of Redis requests may use the memory reserve of a full node (invariant:
// full-node-drains). A request drains if it removes a key or a member, whatever else it writes: a
// worker's script pops a job, and in the same step locks it and logs an event. A low disk also
// limits the net growth of such requests (invariant: cleaning-always-fits).
//
// The leader cannot tell either from the write set, because a removal may lie in another partition.
//
// Size cannot tell a tiny result from the bookkeeping of a claim. A request counts as keeping a job
// if it leaves more lasting strings or hashes than it found, or adds to a long collection from which
// it takes nothing. The latter also stops the claims of workers that cannot finish their jobs.

import {
  BOOKKEEPING_SIZE_BYTES_MAX,
  CLAIM_SIZE_BYTES_MAX,
  RESULT_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import type { ResultStage } from "../../node/pressure/draining.ts";
import { type AnyCollection, countMembers, kindOf } from "../../redis_data/codec.ts";
import { Stream } from "../../redis_data/stream.ts";
import type { Key, RecordView } from "../../store/types.ts";

/** Number of members beyond which a collection holds more than the jobs that are running. */
const RUNNING_JOBS_MAX = 1024;
/** Longest lifetime of a key that counts as a lock, and not as a result. */
const LOCK_TTL_MS_MAX = 15 * 60_000;
/** Approximate space that a key takes besides its value. */
const KEY_OVERHEAD_BYTES = 64;

/** A written key's records before and after the batch. */
interface WrittenKey {
  readonly before: RecordView | undefined;
  readonly after: RecordView | undefined;
}

/** Returns whether a record may hold one job or its result, and is no lock. */
function isLasting(record: RecordView | undefined, timeMs: number): boolean {
  return record !== undefined && (kindOf(record.contentType) ?? "hash") === "hash" &&
    (record.expiresAtMs ?? Infinity) - timeMs > LOCK_TTL_MS_MAX;
}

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
  /** The long collections, other than streams, that have gained members. */
  readonly #lengthened = new Set<Key>();
  /** The collections that have lost members. */
  readonly #shortened = new Set<Key>();
  #writes = false;
  #removes = false;
  #hasGrowingRequest = false;

  /** Whether every request that has written anything has also removed something. */
  get isDraining(): boolean {
    return !this.#hasGrowingRequest && (this.#removes || !this.#writes);
  }

  /** Returns the net growth of values that the batch's removals allow on a low disk. */
  measureAllowedBytes(stage: ResultStage, written: Iterable<WrittenKey>, timeMs: number): number {
    if (stage === "results") return this.#removalCount * RESULT_SIZE_BYTES_MAX;
    let [lockCount, keptCount] = [0, 0];
    for (const { before, after } of written) {
      if (before === undefined && after?.expiresAtMs !== undefined) lockCount++;
      keptCount += Number(isLasting(after, timeMs)) - Number(isLasting(before, timeMs));
    }
    const keepsJobs = keptCount > 0 || !this.#lengthened.isSubsetOf(this.#shortened);
    if (keepsJobs && stage !== "bookkeeping") return -keptCount * KEY_OVERHEAD_BYTES;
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
  noteChange(key: Key, before: Extent, after: Extent, ackedCount?: number): void {
    const isStream = after.added !== undefined;
    const removes = isStream ? after.added === before.added : after.count < before.count;
    this.noteWrite(removes, Math.max(ackedCount ?? 1, before.count - after.count));
    if (removes && ackedCount === undefined && after.count === before.count) this.#deliveryCount++;
    if (removes) this.#shortened.add(key);
    else if (!isStream && after.count > Math.max(before.count, RUNNING_JOBS_MAX)) {
      this.#lengthened.add(key);
    }
  }

  endRequest(): void {
    this.#hasGrowingRequest = !this.isDraining;
    this.#writes = this.#removes = false;
  }
}
