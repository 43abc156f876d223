// Tests the disk with one small durable write. An idle node syncs nothing, so it would otherwise
// not know that its disk has stalled, and would be counted on when another node is stopped.

import type { Clock } from "../../platform/ports.ts";
import type { Wal } from "../../wal/mod.ts";
import type { NodeMetadataStore } from "../cluster/membership/node_metadata.ts";

/** Time after which an unfinished probe means that the disk cannot be counted on. */
export const DISK_PROBE_MS = 2_000;

interface DiskProbeDeps {
  readonly clock: Clock;
  readonly wal: Pick<Wal, "diskLow" | "diskStalled">;
  readonly metadata: NodeMetadataStore;
  readonly stopping: AbortSignal;
}

export class DiskProbe {
  readonly #deps: DiskProbeDeps;
  /** The result of the write in flight, which concurrent callers share. */
  #result: Promise<boolean> | undefined;

  constructor(deps: DiskProbeDeps) {
    this.#deps = deps;
  }

  /** Resolves within `DISK_PROBE_MS` with whether the disk has stalled. */
  isStalled(): Promise<boolean> {
    const { clock, metadata, stopping, wal } = this.#deps;
    // A write to a full disk would wait for space, and take it from more important writes.
    if (wal.diskStalled || wal.diskLow || stopping.aborted) return Promise.resolve(wal.diskStalled);
    return this.#result ??= new Promise((resolve) => {
      const timer = clock.setTimer(DISK_PROBE_MS, () => resolve(true));
      metadata.save(metadata.record).then(() => {
        timer.cancel();
        this.#result = undefined;
        resolve(false);
      });
    });
  }
}
