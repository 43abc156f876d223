// Queue of the reads or the writes of one partition. Submissions accumulate while earlier batches
// are in flight, or until their round starts (`request_rounds.ts`), and then share one request.

import { registerGauges } from "../../base/gauges.ts";
import type { PartitionId } from "../../base/ids.ts";
import {
  READ_RECORDS_MAX,
  REDIS_BATCH_SIZE_BYTES_MAX,
  REDIS_BATCHES_IN_FLIGHT_MAX,
} from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { type CoarseClock, getCoarseClock } from "../coarse_clock.ts";
import type { Failure } from "./api_types.ts";
import { failure } from "./errors.ts";
import { RequestRounds } from "./request_rounds.ts";
import {
  isCausedByRequest,
  listAccesses,
  payloadSizeBytes,
  type Submitted,
  type WriteSubmission,
} from "./submission.ts";

/** Longest read that joins a round. A round saves only CPU time, which slower reads leave spare. */
const PROMPT_READ_MS_MAX = 3;

const QUEUE_TIMEOUT = failure(
  "overloaded",
  "none",
  "the request timed out in the partition's queue; nothing was done",
);

/** A submission that awaits its result. */
export interface Pending<Submission = WriteSubmission> {
  readonly submission: Submission;
  /** Monotonic time after which the caller no longer waits for the result. */
  readonly deadlineMs: number;
  readonly done: (result: Submitted | Failure) => void;
}

/** Sends a batch. If `isQueued`, it occupies a place of its queue and so must not wait for keys. */
export type SendBatch<Submission = WriteSubmission> = (
  batch: readonly Pending<Submission>[],
  timeoutMs: number,
  isQueued: boolean,
) => Promise<void>;

/** What the queues of all partitions have in common. */
export interface BatchPolicy {
  readonly clock: Clock;
  readonly operationsMax: number;
  readonly rounds: RequestRounds | undefined;
}

/** Returns the policy for reads. Their rounds share read indexes, which stale reads do not need. */
export function createReadPolicy(clock: Clock, isStale: boolean): BatchPolicy {
  const rounds = isStale ? undefined : new RequestRounds(clock, PROMPT_READ_MS_MAX);
  return { clock, operationsMax: READ_RECORDS_MAX, rounds };
}

export class BatchQueue<Submission extends WriteSubmission = WriteSubmission> {
  readonly #partition: PartitionId;
  readonly #policy: BatchPolicy;
  readonly #stepClock: CoarseClock;
  readonly #sendBatch: SendBatch<Submission>;
  #waiting: Pending<Submission>[] = [];
  /** The submissions that wait for the next round. */
  #held: Pending<Submission>[] = [];
  #inFlight = 0;
  #isDue = false;

  constructor(partition: PartitionId, policy: BatchPolicy, sendBatch: SendBatch<Submission>) {
    this.#partition = partition;
    this.#policy = policy;
    this.#stepClock = getCoarseClock(policy.clock);
    this.#sendBatch = sendBatch;
    registerGauges(policy.clock, {
      "queued Redis operations": () => this.#waiting.length + this.#held.length,
      "Redis batches in flight": () => this.#inFlight,
    });
  }

  /** Executes a submission. Outside a round, `tryBypass` may send it instead. Never rejects. */
  submit(
    submission: Submission,
    timeoutMs: number,
    tryBypass?: (pending: Pending<Submission>) => boolean,
  ): Promise<Submitted | Failure> {
    const { rounds } = this.#policy;
    const deadlineMs = this.#stepClock.monotonicMs() + timeoutMs;
    const isHeld = rounds?.isGathering(this.#partition, timeoutMs) === true;
    const member = rounds?.join(this.#partition, isHeld ? this.#release : undefined);
    return new Promise((resolve) => {
      const done: Pending["done"] = (result) => {
        rounds?.finish(member!);
        resolve(result);
      };
      const pending = { submission, deadlineMs, done };
      if (isHeld) this.#held.push(pending);
      else if (!tryBypass?.(pending)) this.add(pending);
    });
  }

  /** Queues a submission without waiting for a round. */
  add(pending: Pending<Submission>): void {
    this.#waiting.push(pending);
    if (this.#isDue || this.#inFlight >= REDIS_BATCHES_IN_FLIGHT_MAX) return;
    this.#isDue = true;
    // Other connections' submissions can join until the end of this turn of the event loop.
    this.#policy.clock.defer(() => {
      this.#isDue = false;
      this.#send();
    });
  }

  /**
   * Handles a failed batch. If one member may have caused the failure, the members are retried
   * separately. Otherwise all of them get the failure.
   */
  async handleFailure(
    batch: readonly Pending<Submission>[],
    failure: Failure,
    isQueued: boolean,
  ): Promise<void> {
    const { code, keys: locked = [] } = failure;
    const mayWait = code === "busy" && isQueued && !batch[0].submission.failFastOnLock;
    if (batch.length === 1 && !mayWait) return batch[0].done(failure);
    const retry = (rest: typeof batch, staysQueued = true): Promise<void> => {
      const leftMs = rest[0].deadlineMs - this.#policy.clock.monotonicMs();
      return this.#sendBatch(rest, Math.max(1, leftMs), staysQueued);
    };
    if (code === "busy") {
      // A locked key must not delay other clients, so its submissions wait outside the queue.
      const { held = [], free = [] } = Object.groupBy(
        batch,
        ({ submission: { operations } }) =>
          listAccesses(operations).some(({ start }) => locked.includes(start)) ? "held" : "free",
      );
      for (const pending of held.length > 0 ? held : batch) void retry([pending], false);
      if (held.length > 0 && free.length > 0) await retry(free);
    } else if (isCausedByRequest(failure)) {
      for (const pending of batch) await retry([pending]);
    } else for (const { done } of batch) done(failure);
  }

  /** Sends the submissions that have waited for their round. */
  readonly #release = (): void => {
    this.#waiting = this.#waiting.length === 0 ? this.#held : this.#waiting.concat(this.#held);
    this.#held = [];
    this.#send();
  };

  #send(): void {
    while (this.#waiting.length > 0 && this.#inFlight < REDIS_BATCHES_IN_FLIGHT_MAX) {
      const batch = this.#takeBatch();
      const leftMs = batch[0].deadlineMs - this.#policy.clock.monotonicMs();
      if (leftMs <= 0) {
        for (const { done } of batch) done(QUEUE_TIMEOUT);
        continue;
      }
      this.#inFlight++;
      this.#sendBatch(batch, leftMs, true).finally(() => {
        this.#inFlight--;
        this.#send();
      });
    }
  }

  /** Removes the longest prefix of the queue that fits in one batch, and at least one submission. */
  #takeBatch(): Pending<Submission>[] {
    const { operationsMax } = this.#policy;
    let count = 0;
    let operationCount = 0;
    let sizeBytes = 0;
    for (const { submission: { operations } } of this.#waiting) {
      operationCount += operations.length;
      for (const operation of operations) sizeBytes += payloadSizeBytes(operation);
      const isFull = operationCount > operationsMax || sizeBytes > REDIS_BATCH_SIZE_BYTES_MAX;
      if (count > 0 && isFull) break;
      count++;
    }
    return this.#waiting.splice(0, count);
  }
}
