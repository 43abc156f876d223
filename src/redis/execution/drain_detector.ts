// Decides whether a batch of Redis requests may use the memory reserve of a full node (invariant:
// full-node-drains). A request drains if it removes a key or a member, whatever else it writes: a
// worker's script pops a job, and in the same step locks it and logs an event.
//
// A request also drains if it only marks the jobs of a list, which is how BullMQ, Bull and
// bee-queue find those of a crashed worker: it takes a small lock that expires, and copies the list
// into a set.
//
// The leader cannot tell that from the write set, because the removal may lie in another partition.

import { CLAIM_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { type AnyCollection, countMembers, type Kind } from "../../redis_data/codec.ts";
import { Stream } from "../../redis_data/stream.ts";
import { commandValueLength } from "../../store/mod.ts";
import type { TxnOperation } from "../../store/types.ts";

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
  #writes = false;
  #removes = false;
  #hasGrowingRequest = false;
  /** Whether the request has taken a lock, and whether it has written more than locks and sets. */
  #hasLock = false;
  #writesData = false;
  /**
   * Number of members that the request has added to sets, and the longest list that it has read.
   */
  #markCount = 0;
  #listLength = 0;

  /** Whether every request that has written anything has also removed or marked something. */
  get isDraining(): boolean {
    return !this.#hasGrowingRequest && (this.#removes || !this.#writes || this.#onlyMarks);
  }

  get #onlyMarks(): boolean {
    return this.#hasLock && !this.#writesData && this.#markCount > 0 &&
      this.#markCount <= this.#listLength;
  }

  noteListRead(length: number): void {
    this.#listLength = Math.max(this.#listLength, length);
  }

  /** Notes an operation that has had an effect. */
  noteOperation(operation: TxnOperation): void {
    const isLock = operation.kind === "put" && operation.expiry?.kind === "after" &&
      operation.key.length + commandValueLength(operation.value) <= CLAIM_SIZE_BYTES_MAX;
    if (isLock && !this.#hasLock) this.#writes = this.#hasLock = true;
    else this.noteWrite(operation.kind === "delete");
  }

  noteWrite(removes: boolean): void {
    this.#writes = this.#writesData = true;
    this.#removes ||= removes;
  }

  /** Notes the change of a collection. A stream is drained by any command that adds no entry. */
  noteChange(kind: Kind, before: Extent, after: Extent): void {
    if (kind === "set" && after.count > before.count) {
      this.#writes = true;
      this.#markCount += after.count - before.count;
      return;
    }
    this.noteWrite(
      after.added === undefined ? after.count < before.count : after.added === before.added,
    );
  }

  endRequest(): void {
    this.#hasGrowingRequest = !this.isDraining;
    this.#writes =
      this.#removes =
      this.#hasLock =
      this.#writesData =
        false;
    this.#markCount = this.#listLength = 0;
  }
}
