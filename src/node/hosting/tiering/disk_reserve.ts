// The value files' account in the ledger of disk space, through which tiering's jobs ask for space
// (invariant: disk-reserve). A tiered node has reached its reserve when its disk is low.

import type { Log } from "../../../platform/ports.ts";
import type { ValueStats } from "../../../values/mod.ts";
import { fitsCompactions, fitsEviction, type SpaceLedger } from "../../../wal/mod.ts";

interface DiskReserveDeps {
  readonly log: Log;
  readonly space: SpaceLedger;
  /** Whether the node may create value files. */
  readonly spills: boolean;
  readonly stats: () => Pick<
    ValueStats,
    "fileBytes" | "bufferedBytes" | "liveBytes" | "checkpointBytes"
  >;
  readonly onReached: () => void;
}

export class DiskReserve {
  readonly #deps: DiskReserveDeps;
  #wasReached = false;

  constructor(deps: DiskReserveDeps) {
    this.#deps = deps;
    deps.space.trackValues(() => {
      const stats = deps.stats();
      return deps.spills || stats.fileBytes > 0 ? stats : undefined;
    });
  }

  /** Whether the jobs must free all the space that they can. */
  get isReached(): boolean {
    const { space } = this.#deps;
    return space.isTiered && space.roomState !== "ok";
  }

  /** Returns whether eviction may take another step. */
  admitsEviction(): boolean {
    return fitsEviction(this.#deps.space);
  }

  /** Records that eviction has appended about `sizeBytes`. */
  spend(sizeBytes: number): void {
    this.#deps.space.noteWritten(sizeBytes);
    this.#deps.space.measureIfDue();
  }

  /** Returns whether a file may be compacted while `running` others are. */
  admitsCompaction(running: number): boolean {
    const { space, stats } = this.#deps;
    space.measure();
    // An emptied file keeps the space of its compaction until the next checkpoint.
    return fitsCompactions(space, running + 1 + Number(stats().checkpointBytes > 0));
  }

  /** Reports a change of `isReached`. Call once per tick. */
  tick(): void {
    if (this.isReached === this.#wasReached) return;
    this.#wasReached = this.isReached;
    const { log, onReached, space: { freeBytes, roomBytes, thresholds } } = this.#deps;
    const reserveBytes = thresholds.lowBytes + Math.max(0, freeBytes - roomBytes);
    if (this.isReached) {
      log.log("warn", "only the reserved disk space is free: delete keys or add space", {
        event: "values.reserve_reached",
        freeBytes,
        reserveBytes,
      });
      // Reach: eviction-reaches-the-disk-reserve
      onReached();
    } else {
      log.log("info", "disk space beyond the reserve is free again", {
        event: "values.reserve_left",
        freeBytes,
        reserveBytes,
      });
    }
  }
}
