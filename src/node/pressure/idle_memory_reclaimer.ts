// Reclaims memory while the node is idle. It compacts the gaps left by replaced records, and
// returns the allocator's free memory, which can be a quarter of the node's data, to the system. It
// must never delay a node that has work.

import type { PartitionId } from "../../base/ids.ts";
import { IDLE_COMPACTION_STEP_BYTES, MEMORY_UNUSED_BYTES_MIN } from "../../base/limits.ts";
import type { Clock, Process } from "../../platform/ports.ts";

const CHECK_INTERVAL_MS = 1000;
/** Time for which all groups must have been quiesced. */
const REST_MS = 15_000;
/**
 * Rest after which garbage is collected. A forced collection frees the hidden classes that have no
 * instance, which discards optimized code and slows the first 15 s of the next load.
 */
const COLLECTION_REST_MS = 300_000;

interface IdleMemoryReclaimerDeps {
  readonly clock: Clock;
  readonly process: Process;
  readonly hosting: {
    /** Whether all groups on this node are quiesced. */
    readonly isAtRest: boolean;
    stores(): Iterable<readonly [PartitionId, { compact(sizeBytes: number): boolean }]>;
  };
}

export class IdleMemoryReclaimer {
  readonly #deps: IdleMemoryReclaimerDeps;
  #checkedMs = -Infinity;
  #restsSinceMs: number | undefined;
  /**
   * The runtime's own memory, estimated as the smallest resident size seen beyond objects and
   * buffers.
   */
  #runtimeBytes = Infinity;
  #hasTrimmed = false;
  /** Whether records were compacted since the last garbage collection. */
  #hasCompacted = false;
  /** Smallest size of objects and buffers seen since the last garbage collection. */
  #leanBytes = Infinity;

  constructor(deps: IdleMemoryReclaimerDeps) {
    this.#deps = deps;
  }

  /** Reclaims memory if the node has been idle long enough. Call once per tick. */
  tick(): void {
    const { clock, process, hosting } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (process.trimMemory === undefined || nowMs - this.#checkedMs < CHECK_INTERVAL_MS) return;
    this.#checkedMs = nowMs;
    const allocatedBytes = process.allocatedBytes?.() ?? 0;
    this.#leanBytes = Math.min(this.#leanBytes, allocatedBytes);
    const otherBytes = (process.memoryBytes?.() ?? 0) - allocatedBytes;
    // Memory that survives a trim is in use, so it becomes the new baseline and is not trimmed
    // again.
    if (this.#hasTrimmed || otherBytes < this.#runtimeBytes) this.#runtimeBytes = otherBytes;
    this.#hasTrimmed = false;
    if (!hosting.isAtRest) {
      this.#restsSinceMs = undefined;
      return;
    }
    this.#restsSinceMs ??= nowMs;
    if (nowMs - this.#restsSinceMs < REST_MS || this.#compact()) return;
    // A collection stalls a large heap, so a little work since the last one does not justify it.
    const hasGarbage = this.#hasCompacted ||
      allocatedBytes - this.#leanBytes >= MEMORY_UNUSED_BYTES_MIN;
    if (hasGarbage && nowMs - this.#restsSinceMs >= COLLECTION_REST_MS) {
      process.releaseMemory?.();
      this.#hasCompacted = false;
      this.#leanBytes = Infinity;
    } else if (otherBytes - this.#runtimeBytes < MEMORY_UNUSED_BYTES_MIN) return;
    process.trimMemory();
    this.#hasTrimmed = true;
  }

  /** Compacts records of one partition. Returns false if no partition has anything to compact. */
  #compact(): boolean {
    for (const [, store] of this.#deps.hosting.stores()) {
      if (store.compact(IDLE_COMPACTION_STEP_BYTES)) return this.#hasCompacted = true;
    }
    return false;
  }
}
