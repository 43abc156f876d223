// Paces a node's snapshot files, written or received, by the measured speed of the disk. A WAL sync
// waits behind whatever the disk has queued, and all replicas take their snapshots at about the
// same time, so no majority would hide that wait.
//
// 1. Files are written in steps, each of which ends with a sync. One step is synced at a time.
// 2. A step is as large as the disk transfers in a few milliseconds. The fixed latency of a sync is
//    measured apart, with a tiny step, because smaller steps cannot shorten it.
// 3. After a step, the disk is left to the WAL for as long as the transfer took.
// 4. While the log grows faster than that allows for, steps grow with it and no pause follows.
//    Otherwise a busy WAL would starve the snapshots that truncate it. The same holds while the
//    WAL is running out of room.
// 5. After a long pause, the steps start small again, like TCP's slow start. A disk's speed changes
//    when it runs out of burst credits or of cache, and one step of the old size could stall it.

import { SNAPSHOT_SYNC_BYTES_MIN, SNAPSHOT_SYNC_EVERY_BYTES } from "../base/limits.ts";
import { sleep } from "../base/sleep.ts";
import type { Clock, DiskFile } from "../platform/ports.ts";

/** Transfer time of a step, unless the latency is high. */
const TRANSFER_MS = 4;
/** Transfer time of a step as a multiple of the latency, which every step pays. */
const TRANSFER_PER_LATENCY = 2;
/** Multiple of that time for a step that the WAL waits for, so that less goes to latency. */
const AWAITED_STEP_FACTOR = 4;
/** Size of a step that measures the latency. */
const PROBE_BYTES = 4096;
/** Number of steps from one probe to the next. */
const PROBE_INTERVAL_STEPS = 16;
/** Number of recent probes whose minimum counts. A probe may have waited for the WAL. */
const PROBES_KEPT = 3;
/** Bytes that snapshots may always write for each byte of log. The policy needs 4/3. */
const BYTES_PER_LOG_BYTE = 1.5;
/** Time between two steps from which the log written meanwhile needs no catching up with. */
const IDLE_MS = 1000;
/** Time without a step after which the measurements are out of date. */
const STALE_MS = 10_000;

/** The node's account of its disk's load. */
export interface SharedDiskLoad {
  /** Bytes that the WAL has written so far. */
  readonly logBytes: number;
  /** Records that writing `sizeBytes` has kept the disk for the `durationMs` before `nowMs`. */
  record(sizeBytes: number, durationMs: number, nowMs: number): void;
}

export class DiskPacer {
  /** Returns whether the WAL is running out of room until the snapshots are complete. */
  isAwaited: () => boolean = () => false;
  readonly #clock: Clock;
  readonly #load: SharedDiskLoad | undefined;
  /** Size of a step that takes the intended time. */
  #fittingBytes = SNAPSHOT_SYNC_BYTES_MIN;
  readonly #probesMs: number[] = [];
  #plannedSteps = 0;
  /** Bytes that the log has earned the snapshots, and that they have not written yet. */
  #owedBytes = 0;
  #seenLogBytes = 0;
  #lastStepMs = -Infinity;
  #lastPlanMs = -Infinity;
  /** End of the queue of steps. */
  #queue: Promise<void> = Promise.resolve();

  constructor(clock: Clock, load?: SharedDiskLoad) {
    this.#clock = clock;
    this.#load = load;
  }

  /** Returns the size of a file's next step. */
  planStep(): number {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - Math.max(this.#lastPlanMs, this.#lastStepMs) > STALE_MS) {
      this.#fittingBytes = SNAPSHOT_SYNC_BYTES_MIN;
      this.#probesMs.length = this.#plannedSteps = this.#owedBytes = 0;
    }
    this.#lastPlanMs = nowMs;
    // The first step is no probe, so that a small file needs only one sync.
    const isProbe = this.#plannedSteps++ % PROBE_INTERVAL_STEPS === 1;
    const sizeBytes = isProbe ? PROBE_BYTES : Math.max(this.#fittingBytes, this.#owedBytes);
    return Math.ceil(Math.min(sizeBytes, SNAPSHOT_SYNC_EVERY_BYTES));
  }

  /** Runs `sync` for a step of `sizeBytes` when its turn has come. `sync` must not reject. */
  endStep(sizeBytes: number, sync: () => Promise<void>): Promise<void> {
    const synced = this.#queue.then(async () => {
      const startedMs = this.#clock.monotonicMs();
      await sync();
      return this.#learn(sizeBytes, startedMs);
    });
    // The file fills its next step during the pause, which needs no disk.
    this.#queue = synced.then((pauseMs) => pauseMs < 1 ? undefined : sleep(this.#clock, pauseMs));
    return synced.then(() => {});
  }

  /** Updates the measurements after a step, and returns the pause that must follow it. */
  #learn(sizeBytes: number, startedMs: number): number {
    const nowMs = this.#clock.monotonicMs();
    const durationMs = nowMs - startedMs;
    const logBytes = this.#load?.logBytes ?? 0;
    const owedBytes = this.#owedBytes + BYTES_PER_LOG_BYTE * (logBytes - this.#seenLogBytes);
    this.#owedBytes = startedMs - this.#lastStepMs > IDLE_MS
      ? 0
      : Math.max(0, Math.min(owedBytes - sizeBytes, SNAPSHOT_SYNC_EVERY_BYTES));
    this.#seenLogBytes = logBytes;
    let pauseMs = 0;
    if (sizeBytes <= PROBE_BYTES) {
      if (this.#probesMs.push(durationMs) > PROBES_KEPT) this.#probesMs.shift();
    } else if (this.#probesMs.length > 0) {
      const latencyMs = Math.min(durationMs, ...this.#probesMs);
      const transferMs = durationMs - latencyMs;
      const isAwaited = this.isAwaited();
      const intendedMs = Math.max(TRANSFER_MS, TRANSFER_PER_LATENCY * latencyMs) *
        (isAwaited ? AWAITED_STEP_FACTOR : 1);
      this.#fittingBytes = Math.max(
        SNAPSHOT_SYNC_BYTES_MIN,
        sizeBytes * Math.min(2, intendedMs / transferMs),
      );
      if (this.#owedBytes === 0 && !isAwaited) pauseMs = Math.min(transferMs, IDLE_MS);
    }
    this.#lastStepMs = nowMs + pauseMs;
    this.#load?.record(sizeBytes, durationMs + pauseMs, nowMs + pauseMs);
    return pauseMs;
  }
}

/** A file that is written sequentially, in the steps of a pacer. */
export class PacedFile {
  /** End of the last write. */
  endOffset = 0;
  readonly #file: Pick<DiskFile, "write">;
  readonly #pacer: DiskPacer;
  readonly #sync: () => Promise<void>;
  #stepBytes = 0;
  #unsyncedBytes = 0;

  /** `sync` must sync `file`, and must not return if the sync fails. */
  constructor(file: Pick<DiskFile, "write">, pacer: DiskPacer, sync: () => Promise<void>) {
    this.#file = file;
    this.#pacer = pacer;
    this.#sync = sync;
  }

  /** Writes `bytes` at `offset`, and syncs each step that they complete. Throws `DiskError`. */
  async write(bytes: Uint8Array, offset: number): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      if (this.#unsyncedBytes === 0) this.#stepBytes = this.#pacer.planStep();
      const part = bytes.subarray(done, done + this.#stepBytes - this.#unsyncedBytes);
      await this.#file.write(part, offset + done);
      done += part.length;
      this.endOffset = offset + done;
      // Reach: SNAPSHOT_SYNC_EVERY_BYTES
      this.#unsyncedBytes += part.length;
      if (this.#unsyncedBytes === this.#stepBytes) await this.#endStep();
    }
  }

  /** Makes everything durable. A small rest does not wait for a turn. */
  finish(): Promise<void> {
    return this.#unsyncedBytes < SNAPSHOT_SYNC_BYTES_MIN ? this.#sync() : this.#endStep();
  }

  #endStep(): Promise<void> {
    const sizeBytes = this.#unsyncedBytes;
    this.#unsyncedBytes = 0;
    return this.#pacer.endStep(sizeBytes, this.#sync);
  }
}
