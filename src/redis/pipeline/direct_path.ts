// Executes the commands that map to store operations, in batches for one partition
// (`operation_batch.ts`). Reads are paced, so that a pipeline holds a bounded size of values.

import type { PartitionId } from "../../base/ids.ts";
import { READ_RECORDS_MAX, REDIS_READ_RESULTS_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { isCollectionMarker } from "../../store/mod.ts";
import type { TxnOperationResult } from "../../store/types.ts";
import { isRead, type KeyspaceResult } from "../keyspace/keyspace_results.ts";
import { type Caller, findFailure, noteFailure } from "./connection_order.ts";
import {
  canBisect,
  canPace,
  canSplit,
  deliver,
  type OperationBatch,
  separateReads,
  split,
} from "./operation_batch.ts";
import { batchToJobs } from "./jobs.ts";
import type { OptimisticPath } from "./optimistic_path.ts";
import { BACKLOG_FULL, type ReplyQueue } from "./reply_queue.ts";

export class DirectPath {
  readonly #caller: Caller;
  readonly #replies: ReplyQueue;
  readonly #optimistic: OptimisticPath;
  /**
   * Adaptive limit on reads per batch, chosen so that a batch returns about
   * `REDIS_READ_RESULTS_SIZE_BYTES_MAX`.
   */
  #readsMax = READ_RECORDS_MAX;
  /**
   * End of the queue of large reads that cannot be paced. They run one at a time, so that their
   * memory does not grow with the number of partitions.
   */
  #largeReads: Promise<void> | undefined;

  constructor(caller: Caller, replies: ReplyQueue, optimistic: OptimisticPath) {
    this.#caller = caller;
    this.#replies = replies;
    this.#optimistic = optimistic;
  }

  /**
   * Executes batches sequentially, because a command that follows a rejected one must not take
   * effect (invariant: connection-order). `isLargeRead` is set for a turn in `#largeReads`.
   */
  async execute(
    partition: PartitionId,
    batches: readonly OperationBatch[],
    isLargeRead = false,
  ): Promise<void> {
    const { client, context } = this.#caller;
    const left = [...batches];
    while (left.length > 0) {
      const batch = left.shift()!;
      const { operations, owners } = batch;
      const onlyReads = operations.every(isRead);
      const earlier = findFailure(client, partition, onlyReads);
      if (earlier !== undefined) {
        const { reads, rest } = onlyReads
          ? { reads: undefined, rest: batch }
          : separateReads(batch);
        deliver(rest, earlier);
        if (reads !== undefined) left.unshift(reads);
        continue;
      }
      if (onlyReads) {
        if (this.#replies.isBacklogFull) {
          for (const owner of owners) owner.reply ??= BACKLOG_FULL;
        }
        if (this.#replies.isDisconnected || owners.every(({ reply }) => reply !== undefined)) {
          continue;
        }
        const parts = operations.length > this.#readsMax && canPace(batch) &&
          split(batch, this.#readsMax);
        if (parts) {
          left.unshift(...parts);
          continue;
        }
      } else if (owners.some(({ work }) => work.edit !== undefined)) {
        // A collection read may find a large collection and need re-execution, but the batch's
        // writes would already be applied by then.
        await this.#optimistic.execute(partition, batchToJobs(batch));
        continue;
      }
      const isBounded = onlyReads && (isLargeRead ? canPace(batch) : canSplit(batch));
      const readBytesMax = isBounded ? REDIS_READ_RESULTS_SIZE_BYTES_MAX : undefined;
      let outcome: KeyspaceResult | undefined = await context.dispatcher.submit(client, partition, {
        operations,
        isMerged: owners[0] !== owners[owners.length - 1],
        readBytesMax,
        memory: client.line.memory,
      });
      if (!outcome.ok) noteFailure(this.#caller, [partition], outcome, onlyReads);
      if (!outcome.ok && outcome.code === "read-too-large" && isBounded && !canPace(batch)) {
        const read = () => this.execute(partition, [batch], true);
        await (this.#largeReads = this.#largeReads?.then(read, read) ?? read());
        continue;
      }
      if (!outcome.ok && canBisect(batch, outcome)) {
        // Bisect to isolate the command that caused the failure.
        const halves = split(batch, operations.length >>> 1)!;
        if (onlyReads) this.#readsMax = halves[0].operations.length;
        left.unshift(...halves);
        continue;
      }
      if (onlyReads && outcome.ok && outcome.results.some(readsLargeCollection)) {
        // A plain read does not return the items of a large collection, so read them from a
        // replica.
        await this.#optimistic.execute(partition, batchToJobs(batch));
        continue;
      }
      const readBytes = deliver(batch, outcome);
      // A suspended function retains its variables, also while the next batch waits for memory.
      outcome = undefined;
      if (!onlyReads) continue;
      const fits = operations.length * REDIS_READ_RESULTS_SIZE_BYTES_MAX / Math.max(1, readBytes);
      this.#readsMax = Math.min(READ_RECORDS_MAX, Math.ceil(fits));
      const draining = this.#replies.applyBackpressure(readBytes);
      if (draining !== undefined) await draining;
    }
  }
}

export function readsLargeCollection(result: TxnOperationResult): boolean {
  return result.kind === "get" && !result.omitted && isCollectionMarker(result.record?.value);
}
