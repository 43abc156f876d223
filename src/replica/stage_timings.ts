// Ring buffers of stage timings for a leader's recent proposal batches and ReadIndex rounds. They
// explain where a slow request spent its time, at a cost of a few stores per batch instead of per
// request.

import type { LogIndex } from "../base/ids.ts";

/** Number of batches retained. Lookups happen right after a batch completes, so this is ample. */
const BATCHES_KEPT = 256;
const ROUNDS_KEPT = 64;

/** Monotonic timestamps of one batch. NaN means that this leader has not observed the stage. */
export interface BatchTimes {
  /** Index of the batch's last entry. */
  index: LogIndex;
  /** Time at which the batch left the queue and was appended. */
  appendedMs: number;
  /** Time at which the batch became durable on the leader. */
  durableMs: number;
  /** Time at which the committed batch started to be applied. */
  committedMs: number;
  appliedMs: number;
}

interface RoundTimes {
  beganMs: number;
  confirmedMs: number;
}

export class StageTimings {
  readonly #batches: BatchTimes[] = [];
  /** Total number of batches recorded. The newest is at `(#count - 1) % BATCHES_KEPT`. */
  #count = 0;
  readonly #rounds: RoundTimes[] = [];
  #roundCount = 0;

  /**
   * Records the append of a batch that ends at `index`. Indexes decrease only after a leader
   * change.
   */
  appended(index: LogIndex, nowMs: number): void {
    const slot = this.#count++ % BATCHES_KEPT;
    this.#batches[slot] = {
      index,
      appendedMs: nowMs,
      durableMs: NaN,
      committedMs: NaN,
      appliedMs: NaN,
    };
  }

  durable(upTo: LogIndex, nowMs: number): void {
    this.#mark(upTo, (batch) => batch.durableMs, (batch) => batch.durableMs = nowMs);
  }

  committed(upTo: LogIndex, nowMs: number): void {
    this.#mark(upTo, (batch) => batch.committedMs, (batch) => batch.committedMs = nowMs);
  }

  applied(upTo: LogIndex, nowMs: number): void {
    this.#mark(upTo, (batch) => batch.appliedMs, (batch) => batch.appliedMs = nowMs);
  }

  /** Records a confirmed ReadIndex round. */
  confirmed(startedMs: number, nowMs: number): void {
    this.#rounds[this.#roundCount++ % ROUNDS_KEPT] = { beganMs: startedMs, confirmedMs: nowMs };
  }

  /** Returns the batch that contains `index`, if it is still retained. */
  findBatch(index: LogIndex): BatchTimes | undefined {
    let found: BatchTimes | undefined;
    for (const batch of this.#newestFirst()) {
      if (batch.index < index) break;
      found = batch;
    }
    return found;
  }

  /** Returns the duration of the longest round within [fromMs, toMs]. */
  longestRoundMs(fromMs: number, toMs: number): number | undefined {
    let longestMs: number | undefined;
    for (const { beganMs, confirmedMs } of this.#rounds) {
      if (beganMs < fromMs || confirmedMs > toMs) continue;
      longestMs = Math.max(longestMs ?? 0, confirmedMs - beganMs);
    }
    return longestMs;
  }

  /**
   * Timestamps the unmarked batches up to `upTo`. Marked batches always precede unmarked batches.
   */
  #mark(
    upTo: LogIndex,
    timeOf: (batch: BatchTimes) => number,
    mark: (batch: BatchTimes) => void,
  ): void {
    for (const batch of this.#newestFirst()) {
      if (!Number.isNaN(timeOf(batch))) break;
      if (batch.index <= upTo) mark(batch);
    }
  }

  *#newestFirst(): Generator<BatchTimes> {
    const oldest = Math.max(0, this.#count - BATCHES_KEPT);
    for (let i = this.#count - 1; i >= oldest; i--) yield this.#batches[i % BATCHES_KEPT];
  }
}
