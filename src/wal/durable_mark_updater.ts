// Schedules updates of the WAL's durable mark: after a segment rollover, after 100 ms without a
// batch, and about once per second under continuous writes. The mark never points past the synced
// data (invariant: commit-frames).

import { type Clock, isOutOfSpace, type TimerHandle } from "../platform/ports.ts";
import type { MarkFile } from "./durable_mark.ts";
import type { LogPosition } from "./types.ts";

const IDLE_MS = 100;
const AGE_MS_MAX = 1000;

export class DurableMarkUpdater {
  readonly #file: MarkFile;
  readonly #clock: Clock;
  readonly #onFailure: (cause: unknown) => void;
  #position: LogPosition;
  #chain: number;
  #marked: LogPosition;
  #lastBatchMs: number;
  #lastMarkMs: number;
  #timer: TimerHandle | undefined;
  #writing = false;
  /** End of the last write, without its sync. It never rejects. */
  #written: Promise<void> | undefined;
  #closed = false;

  /** Creates an updater. `position` must be durable and already stored in the mark. */
  constructor(
    file: MarkFile,
    clock: Clock,
    position: LogPosition,
    chain: number,
    onFailure: (cause: unknown) => void,
  ) {
    this.#file = file;
    this.#clock = clock;
    this.#onFailure = onFailure;
    this.#position = position;
    this.#marked = position;
    this.#chain = chain;
    this.#lastBatchMs = this.#lastMarkMs = clock.monotonicMs();
  }

  /** Records that the batch ending at `position` is durable. */
  advance(position: LogPosition, chain: number): void {
    const rolled = position.segment !== this.#position.segment;
    this.#position = position;
    this.#chain = chain;
    const nowMs = this.#lastBatchMs = this.#clock.monotonicMs();
    if (rolled || nowMs - this.#lastMarkMs >= AGE_MS_MAX) this.#write();
    else this.#arm(IDLE_MS);
  }

  /** Writes and syncs the final mark, then closes the file. */
  async close(): Promise<void> {
    this.abandon();
    await this.#written;
    this.#file.writeSync(this.#position, this.#chain);
    this.#file.syncSync();
    this.#file.close();
  }

  /** Stops updating without writing the mark. */
  abandon(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #arm(delayMs: number): void {
    this.#timer ??= this.#clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      this.#check();
    });
  }

  #check(): void {
    if (this.#closed || this.#writing || this.#marked === this.#position) return;
    const nowMs = this.#clock.monotonicMs();
    const dueInMs = Math.min(
      IDLE_MS - (nowMs - this.#lastBatchMs),
      AGE_MS_MAX - (nowMs - this.#lastMarkMs),
    );
    if (dueInMs <= 0) this.#write();
    // Wait at least 1 ms, because the clock may not advance during a shorter delay.
    else this.#arm(Math.max(1, dueInMs));
  }

  #write(): void {
    if (this.#closed || this.#writing) return;
    this.#writing = true;
    const position = this.#position;
    this.#written = this.#file.write(position, this.#chain).then(
      () => this.#sync(position),
      (cause) => {
        this.#writing = false;
        if (this.#closed) return;
        // A full disk is not fatal here. A stale mark only means that damage after it may be
        // mistaken for a torn tail.
        if (isOutOfSpace(cause)) this.#arm(AGE_MS_MAX);
        else this.#onFailure(cause);
      },
    );
  }

  #sync(position: LogPosition): void {
    if (this.#closed) return;
    this.#file.sync().then(() => {
      this.#writing = false;
      this.#marked = position;
      this.#lastMarkMs = this.#clock.monotonicMs();
      if (!this.#closed && this.#marked !== this.#position) this.#arm(IDLE_MS);
    }, (cause) => {
      if (!this.#closed) this.#onFailure(cause);
    });
  }
}
