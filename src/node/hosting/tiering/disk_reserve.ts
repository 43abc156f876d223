// The disk space that a node with value files keeps free, so that deletes can always make room: the
// log's share, two checkpoints and one compaction (invariant: disk-reserve).
//
// Eviction stops at the reserve, and the ledger's state is then low, which rejects growth.

import {
  DISK_FREE_BYTES_MIN,
  DISK_RESERVE_MARGIN_BYTES_MAX,
  VALUE_FILE_BYTES_MAX,
} from "../../../base/limits.ts";
import type { Clock, Disk, Log } from "../../../platform/ports.ts";
import type { ValueStats } from "../../../values/mod.ts";
import type { SpaceLedger } from "../../../wal/mod.ts";

const MEASURE_INTERVAL_MS = 500;
/** Fraction of the value files' size that must be free beyond the reserve before writes resume. */
const MARGIN_SHARE = 1 / 16;
/**
 * Fraction of the log's share that compaction leaves even if something else has filled the disk.
 */
const LOG_FLOOR_SHARE = 1 / 4;

interface DiskReserveDeps {
  readonly clock: Clock;
  readonly disk: Pick<Disk, "freeBytes">;
  readonly log: Log;
  readonly space: Pick<SpaceLedger, "setReserve">;
  /** Whether the node may create value files. */
  readonly spills: boolean;
  readonly stats: () => Pick<ValueStats, "fileBytes" | "bufferedBytes" | "checkpointBytes">;
  /** Returns the approximate size of one checkpoint of every replica. */
  readonly checkpointBytes: () => number;
  readonly onReached: () => void;
}

export class DiskReserve {
  readonly #deps: DiskReserveDeps;
  #isReached = false;
  /** Free space beyond the reserve, less what eviction has taken since the last measurement. */
  #spareBytes = 0;
  #dueMs = 0;
  /** Size of the reserve, or 0 if the node has no value files and creates none. */
  sizeBytes = 0;

  constructor(deps: DiskReserveDeps) {
    this.#deps = deps;
  }

  get isReached(): boolean {
    return this.#isReached;
  }

  tick(): void {
    if (this.#deps.clock.monotonicMs() >= this.#dueMs) this.#measure();
  }

  /** Returns whether eviction may take another step. */
  admitsEviction(): boolean {
    if (!this.#isReached && this.#spareBytes <= 0) this.#measure();
    return !this.#isReached;
  }

  /** Records that eviction has appended about `sizeBytes`. */
  spend(sizeBytes: number): void {
    this.#spareBytes -= sizeBytes;
  }

  /**
   * Returns whether a file may be compacted while `running` others are. The log and the checkpoints
   * may already be using their shares, so one file at a time may exceed compaction's own.
   */
  admitsCompaction(running: number): boolean {
    const { disk, stats, checkpointBytes } = this.#deps;
    const { bufferedBytes, checkpointBytes: freeableBytes } = stats();
    const leftBytes = disk.freeBytes() - bufferedBytes - (running + 1) * VALUE_FILE_BYTES_MAX;
    const nextBytes = checkpointBytes();
    if (leftBytes >= DISK_FREE_BYTES_MIN + 2 * nextBytes) return true;
    return running === 0 && freeableBytes === 0 &&
      leftBytes >= LOG_FLOOR_SHARE * DISK_FREE_BYTES_MIN + nextBytes;
  }

  #measure(): void {
    const { clock, disk, log, space, spills, stats, checkpointBytes, onReached } = this.#deps;
    this.#dueMs = clock.monotonicMs() + MEASURE_INTERVAL_MS;
    const { fileBytes, bufferedBytes } = stats();
    const isNeeded = spills || fileBytes > 0;
    if (!isNeeded && this.sizeBytes === 0) return;
    const extraBytes = isNeeded ? 2 * checkpointBytes() + VALUE_FILE_BYTES_MAX : 0;
    this.sizeBytes = isNeeded ? DISK_FREE_BYTES_MIN + extraBytes : 0;
    const freeBytes = disk.freeBytes();
    this.#spareBytes = freeBytes - bufferedBytes - this.sizeBytes;
    const wasReached = this.#isReached;
    const marginBytes = Math.min(DISK_RESERVE_MARGIN_BYTES_MAX, MARGIN_SHARE * fileBytes);
    this.#isReached = isNeeded && this.#spareBytes <= (wasReached ? marginBytes : 0);
    space.setReserve(extraBytes, this.#isReached);
    if (this.#isReached === wasReached) return;
    const fields = { freeBytes, reserveBytes: this.sizeBytes };
    if (this.#isReached) {
      log.log("warn", "only the reserved disk space is free: delete keys or add space", {
        event: "values.reserve_reached",
        ...fields,
      });
      onReached();
    } else {
      log.log("info", "disk space beyond the reserve is free again", {
        event: "values.reserve_left",
        ...fields,
      });
    }
  }
}
