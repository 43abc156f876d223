// Estimates a node's overhead: the memory that the process lastingly needs beside its stores.
//
// Record pages are freed explicitly and counted by the stores. What else the process uses is
// overhead, garbage, or buffers in flight. Only the overhead lasts, so:
//
// - The estimate falls at once to any lower measurement.
// - It rises only after a garbage collection, to the lowest measurement of the last seconds.
//
// Garbage may take the process somewhat above its limit, into the headroom that deployments leave.
// A collection is forced only there, or when the estimate looks outdated while memory is short.

import {
  MEMORY_RESIDENT_RATIO_MAX,
  MEMORY_SHORT_SHARE,
  MEMORY_UNUSED_BYTES_MIN,
} from "../../base/limits.ts";
import type { Clock, Process } from "../../platform/ports.ts";

/** Fraction of the limit from which garbage is collected. */
const COLLECT_SHARE = 1.1;
/** Fraction of the limit from which the process uses too much, whatever for. */
const EXCESS_SHARE = 1.15;
/** Fraction of the limit that a collection must be able to free, or to add to the estimate. */
const GAIN_SHARE = 1 / 32;
/** Length of one of the two periods whose lowest measurement the estimate rises to. */
const PERIOD_MS = 1500;
/** Minimum interval between collections of garbage. Each pauses the node for milliseconds. */
const COLLECT_INTERVAL_MS = 50;
/**
 * Bounds of the interval between thorough collections on a full node. The interval doubles after
 * each, and returns to the minimum when keys are deleted.
 */
const SHRINK_INTERVAL_MS_MIN = 2_000;
const SHRINK_INTERVAL_MS_MAX = 60_000;
/**
 * Minimum interval between returning the allocator's free memory to the system, which pauses too.
 */
const TRIM_INTERVAL_MS = 5_000;
/** That interval while the process uses too much. */
const TRIM_INTERVAL_MS_EXCESS = 500;

export class ProcessMemory {
  /** Memory that the process uses beyond its headroom, be it garbage. Negative if there is room. */
  excessBytes = -Infinity;
  readonly #clock: Clock;
  readonly #process: Process;
  readonly #maxBytes: number;
  #overheadBytes = Infinity;
  /** Lowest measurements of the current and the previous period. */
  #lowestBytes = Infinity;
  #earlierLowestBytes = Infinity;
  #periodEndMs = -Infinity;
  /** The runtime's own memory: the smallest resident size ever seen beyond objects and buffers. */
  #runtimeBytes = Infinity;
  #usedBytes = 0;
  #residentBytes = 0;
  /** Free memory that the allocator retains. */
  #unusedBytes = 0;
  #dataBytes = 0;
  #collectedMs = -Infinity;
  #shrunkMs = -Infinity;
  #shrinkIntervalMs = SHRINK_INTERVAL_MS_MIN;
  #trimmedMs = -Infinity;

  constructor(clock: Clock, process: Process, maxBytes: number) {
    this.#clock = clock;
    this.#process = process;
    this.#maxBytes = maxBytes;
  }

  get overheadBytes(): number {
    return this.#overheadBytes === Infinity ? 0 : this.#overheadBytes;
  }

  /** Whether a measurement may include garbage that `collect` can free. */
  get canCollect(): boolean {
    return this.#process.releaseMemory !== undefined;
  }

  /** Measures the process, whose stores take `dataBytes`, and frees memory if that is due. */
  measure(dataBytes: number, isFull: boolean): void {
    // A follower detects deletions only by the drop in data size.
    if (!isFull || dataBytes < this.#dataBytes) this.expectGarbage();
    this.#dataBytes = dataBytes;
    this.#sample();
    const nowMs = this.#clock.monotonicMs();
    const maxBytes = this.#maxBytes;
    if (isFull && nowMs - this.#shrunkMs >= this.#shrinkIntervalMs) {
      // Only a full node is worth the longer pause, and the loss of its optimized code.
      this.#shrunkMs = nowMs;
      this.#shrinkIntervalMs = Math.min(2 * this.#shrinkIntervalMs, SHRINK_INTERVAL_MS_MAX);
      this.collect("thorough");
    } else if (this.#isCollectionDue(nowMs)) this.collect("quick");
    this.excessBytes = Math.max(
      this.#usedBytes - EXCESS_SHARE * maxBytes,
      this.#residentBytes - MEMORY_RESIDENT_RATIO_MAX * maxBytes,
    );
    if (this.#usedBytes >= MEMORY_SHORT_SHARE * maxBytes) this.#trim(nowMs);
  }

  /** Reports a deletion, after which a full node soon collects garbage again. */
  expectGarbage(): void {
    this.#shrinkIntervalMs = SHRINK_INTERVAL_MS_MIN;
  }

  /** Collects garbage, and updates the estimate in either direction. */
  collect(effort: "quick" | "thorough"): void {
    this.#process.releaseMemory?.(effort);
    this.#collectedMs = this.#clock.monotonicMs();
    this.#sample();
    if (this.canCollect) this.#overheadBytes = this.#recentBytes;
  }

  get #recentBytes(): number {
    return Math.min(this.#lowestBytes, this.#earlierLowestBytes);
  }

  #isCollectionDue(nowMs: number): boolean {
    const maxBytes = this.#maxBytes;
    if (this.#usedBytes < MEMORY_SHORT_SHARE * maxBytes) return false;
    const sinceMs = nowMs - this.#collectedMs;
    const knownBytes = this.#overheadBytes + GAIN_SHARE * maxBytes;
    if (this.#recentBytes >= knownBytes && sinceMs >= PERIOD_MS) return true;
    return this.#usedBytes >= COLLECT_SHARE * maxBytes && sinceMs >= COLLECT_INTERVAL_MS &&
      this.#usedBytes - this.#dataBytes >= knownBytes;
  }

  /**
   * Measures how much of the resident memory is in use. The allocator retains much of the freed
   * memory, so by resident size alone a full node would stay full after keys are deleted.
   */
  #sample(): void {
    const residentBytes = this.#residentBytes = this.#process.memoryBytes?.() ?? 0;
    const allocatedBytes = this.#process.allocatedBytes?.() ?? residentBytes;
    this.#runtimeBytes = Math.min(this.#runtimeBytes, Math.max(0, residentBytes - allocatedBytes));
    const inUseBytes = Math.min(residentBytes, allocatedBytes + this.#runtimeBytes);
    this.#unusedBytes = residentBytes - inUseBytes;
    this.#usedBytes = Math.max(
      this.#dataBytes,
      inUseBytes,
      residentBytes / MEMORY_RESIDENT_RATIO_MAX,
    );
    const besideBytes = this.#usedBytes - this.#dataBytes;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#periodEndMs) {
      this.#earlierLowestBytes = this.#lowestBytes;
      this.#lowestBytes = Infinity;
      this.#periodEndMs = nowMs + PERIOD_MS;
    }
    this.#lowestBytes = Math.min(this.#lowestBytes, besideBytes);
    // Without collections, nothing tells garbage from overhead.
    if (besideBytes < this.#overheadBytes || !this.canCollect) this.#overheadBytes = besideBytes;
  }

  /**
   * Returns the allocator's free memory to the system. After large values are deleted, it can be as
   * large as the data.
   */
  #trim(nowMs: number): void {
    const intervalMs = this.excessBytes >= 0 ? TRIM_INTERVAL_MS_EXCESS : TRIM_INTERVAL_MS;
    if (nowMs - this.#trimmedMs < intervalMs || this.#unusedBytes < MEMORY_UNUSED_BYTES_MIN) return;
    this.#trimmedMs = nowMs;
    this.#process.trimMemory?.();
  }
}
