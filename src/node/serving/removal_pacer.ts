// Backpressure from the readers of a partition's watch history on mass expiry and range deletion.
// Either could otherwise overwrite the whole history between two reads of a prompt watcher.
//
// Every replica remembers the oldest position that was read in the last second or two. While a
// third of the history lies after that position, the leader pauses between full batches. The pause
// is bounded, and every added key earns one removal, so no reader can make a backlog grow.
//
// A continuous backup also needs a consistent cut every second, which fails while the batches of
// many partitions queue for the CPU. While cuts are taken, the leader pauses after a slow batch.
// That cannot protect a cut from the first slow batches, so expiry also uses smaller ones.

import { CUT_LAG_MS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { isAfter, type Store, type WatchPosition } from "../../store/mod.ts";
import type { WriteBarrier } from "./write_barrier.ts";

/** Length of the two periods whose reads are remembered. */
const PERIOD_MS = 1000;
/** Fraction of the history's capacity by which a reader may be behind. */
const LAG_SHARE_MAX = 1 / 3;
/** Longest pause after a batch, for each of its keys. */
const PAUSE_MS_PER_KEY = 0.5;
/** Most earned removals that outlast a batch. Creations during a late wake-up must not be lost. */
const EARNED_KEYS_MAX = 2000;
/** Time for which a leader believes a follower that has reported a lagging reader. */
const REPORT_MS = 250;
/** Most removals in one interval of the followers' reports, which must arrive in time. */
const BURST_KEYS_MAX = 8000;
const BURST_MS = 50;
/**
 * Duration of a batch that does not delay a cut: a share of the time that the cut allows itself,
 * which grows with the distance between the nodes.
 */
const PROMPT_BATCH_SHARE = 1 / 8;
const PROMPT_BATCH_MS_MIN = 20;
/** Pause after a slower batch, as a multiple of its excess. */
const SLOW_BATCH_FACTOR = 10;
/** Fraction of its usual keys that a batch removes while cuts are taken, besides earned ones. */
const SMALL_BATCH_SHARE = 1 / 4;

/**
 * The keys that a partition has gained, not counting the removal of its backlog. Those with a TTL
 * are also counted alone, because deletions of other keys would hide them.
 */
interface Gains {
  readonly keyCount: number;
  readonly expiringCount: number;
}

export class RemovalPacer {
  readonly #clock: Clock;
  readonly #store: Pick<Store, "measureHistoryLag" | "size" | "expiryCounts">;
  readonly #barrier: Pick<WriteBarrier, "latest">;
  /** The oldest position that was read in the current period, and in the one before it. */
  #oldest: [WatchPosition | undefined, WatchPosition | undefined] = [undefined, undefined];
  #period = 0;
  #reportedUntilMs = -Infinity;
  /** The pause after the last full batch ends at this time, or once as many keys are earned. */
  #pause = { untilMs: -Infinity, keyCount: 0 };
  /** Number of keys that the full batches have removed. */
  #removedCount = 0;
  /** The gains up to which the earned removals are spent or forfeited. */
  #spent: Gains = { keyCount: 0, expiringCount: 0 };
  #yieldsToCutsUntilMs = -Infinity;
  #burst = { untilMs: -Infinity, keyCount: 0 };
  #wasLastBatchFull = false;

  constructor(
    clock: Clock,
    store: Pick<Store, "measureHistoryLag" | "size" | "expiryCounts">,
    barrier: Pick<WriteBarrier, "latest">,
  ) {
    this.#barrier = barrier;
    this.#clock = clock;
    this.#store = store;
  }

  /** Records a read of this replica's history. */
  noteRead(position: WatchPosition): void {
    const [oldest] = this.#advance();
    if (oldest === undefined || isAfter(oldest, position)) this.#oldest[0] = position;
  }

  /** Whether a recent reader of this replica is in danger of missing changes. */
  get hasLaggingReader(): boolean {
    return this.#advance().some((position) =>
      position !== undefined && this.#store.measureHistoryLag(position) >= LAG_SHARE_MAX
    );
  }

  /** Records that another replica has a lagging reader. */
  noteReport(): void {
    this.#reportedUntilMs = this.#clock.monotonicMs() + REPORT_MS;
  }

  /** Returns the number of keys for the batch that the leader is about to propose. */
  sizeBatch(keysMax: number): number {
    // Keys that were created while no backlog existed earn nothing.
    if (!this.#wasLastBatchFull) this.#spent = this.#measureGains();
    this.#wasLastBatchFull = false;
    const smallCount = Math.ceil(SMALL_BATCH_SHARE * keysMax) + this.#earnedCount;
    return this.#areCutsTaken ? Math.min(keysMax, smallCount) : keysMax;
  }

  /** Records that the leader has applied a full batch that it proposed at `proposedMs`. */
  noteBatch(keyCount: number, proposedMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#burst.untilMs) this.#burst = { untilMs: nowMs + BURST_MS, keyCount: 0 };
    this.#burst.keyCount += keyCount;
    this.#wasLastBatchFull = true;
    this.#pause = { untilMs: nowMs + keyCount * PAUSE_MS_PER_KEY, keyCount };
    this.#removedCount += keyCount;
    const keptCount = Math.min(Math.max(0, this.#earnedCount - keyCount), EARNED_KEYS_MAX);
    const gains = this.#measureGains();
    this.#spent = {
      keyCount: gains.keyCount - keptCount,
      expiringCount: gains.expiringCount - keptCount,
    };
    if (!this.#areCutsTaken) return;
    const { durationMs } = this.#barrier.latest;
    const promptMs = Math.max(PROMPT_BATCH_MS_MIN, PROMPT_BATCH_SHARE * durationMs);
    this.#yieldsToCutsUntilMs = nowMs + SLOW_BATCH_FACTOR * (nowMs - proposedMs - promptMs);
  }

  /** Whether the leader must not propose the next batch yet. */
  get isPaused(): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#burst.untilMs && this.#burst.keyCount >= BURST_KEYS_MAX) return true;
    return nowMs < this.#pause.untilMs && this.#earnedCount < this.#pause.keyCount &&
      (nowMs < this.#reportedUntilMs || nowMs < this.#yieldsToCutsUntilMs || this.hasLaggingReader);
  }

  get #earnedCount(): number {
    const { keyCount, expiringCount } = this.#measureGains();
    return Math.max(0, keyCount - this.#spent.keyCount, expiringCount - this.#spent.expiringCount);
  }

  #measureGains(): Gains {
    const { size, expiryCounts: { expiringKeys, expiredKeys } } = this.#store;
    return { keyCount: size + this.#removedCount, expiringCount: expiringKeys + expiredKeys };
  }

  get #areCutsTaken(): boolean {
    return this.#clock.monotonicMs() < this.#barrier.latest.raisedMs + CUT_LAG_MS_MAX;
  }

  #advance(): readonly (WatchPosition | undefined)[] {
    const period = Math.floor(this.#clock.monotonicMs() / PERIOD_MS);
    if (period !== this.#period) {
      this.#oldest = [undefined, period === this.#period + 1 ? this.#oldest[0] : undefined];
      this.#period = period;
    }
    return this.#oldest;
  }
}
