// Estimates a node's overhead: the memory that the process permanently needs in addition to its
// stores and the accounts of its ledger.
//
// Record pages are freed explicitly and counted by the stores. All other memory of the process is
// overhead, garbage, or buffers in flight. Only the overhead lasts, so:
//
// - The estimate falls immediately to any lower measurement.
// - It rises only after a garbage collection, to the lowest measurement of the last seconds.
//
// Empty heap space, the allocator's free memory and the pages of the executable are not in use.
// They and garbage may take the process above its limit, into the headroom that deployments leave.
// A collection is forced only there, or when the estimate looks outdated while memory is short.
//
// The runtime's buffers for open connections look like the allocator's free memory, and can fill
// that headroom for good. The heap regrows within seconds of a thorough collection, so writes would
// wait for one again and again. Beside connections, the heap therefore gets a room of its own. It
// comes from what the container has beyond the smallest one, and large work takes it back.

import {
  MEMORY_ANNOUNCED_SHARE_MIN,
  MEMORY_RESIDENT_RATIO_MAX,
  MEMORY_SHORT_SHARE,
  MEMORY_UNUSED_BYTES_MIN,
  MEMORY_WORKING_BYTES,
} from "../../base/limits.ts";
import { measureWorkMs } from "../../base/work_time.ts";
import type { Clock, Process } from "../../platform/ports.ts";

/** Fraction of the limit from which garbage is collected. */
const COLLECT_SHARE = 1.1;
/** Fraction of the limit from which the process uses too much, whatever for. */
export const EXCESS_SHARE = 1.15;
/** Smallest container that a node may run in, as a multiple of the limit. */
const CONTAINER_SHARE = 4 / 3;
/**
 * Fraction of the limit up to which large work may raise the resident size. It stays below the
 * container, because the trim that a higher size starts takes memory at first.
 */
const PEAK_SHARE = 1.28;
/**
 * Fraction of the limit that the heap may grow by between two collections of young objects. V8
 * keeps twice that growth resident, which would otherwise be 64 MiB under any limit.
 */
const YOUNG_SHARE = 1 / 64;
/** Growth from which those collections would save too little, and are left to V8. */
const YOUNG_BYTES_MAX = 16 * 1024 * 1024;
/** Fraction of the limit from which empty heap space is worth a thorough collection. */
const BLOATED_SHARE = 1 / 8;
/** Fraction of the limit from which the allocator's free memory is returned, if that is less. */
const UNUSED_SHARE = 1 / 10;
/** Fraction of the executable's resident pages that the system can reclaim without slowing it. */
const COLD_CODE_SHARE = 0.75;
/** Size of those pages that a node counts on, as a multiple of the headroom that it lacks. */
const COLD_CODE_RATIO = 1.5;
/** Headroom that a request can count on, as a fraction of the limit. */
const WORKING_SHARE = 1 / 5;
/** Size of the heap's room, as a fraction of `openBytes`. */
const HEAP_ROOM_SHARE = 1 / 2;
/** Fraction of that room up to which empty heap space is needed for work, and so is overhead. */
const WORKING_HEAP_SHARE = 3 / 4;
/** Fraction of the limit from which the copies of one piece of work take that room. */
const LARGE_WORK_SHARE = 1 / 64;
/** Time for which large work keeps that room, because more of it is likely to follow. */
const LARGE_WORK_MS = 30_000;
/** Fraction of the limit that a collection must be able to free, or to add to the estimate. */
const GAIN_SHARE = 1 / 32;
/** Length of one of the two periods whose lowest measurement the estimate rises to. */
const PERIOD_MS = 1500;
/**
 * Longest interval between collections that update the estimate. It doubles while they find little
 * but garbage, because each discards optimized code, which modest traffic is slow to regain.
 */
const UPDATE_INTERVAL_MS_MAX = 180_000;
/** Minimum interval between collections of garbage. Each pauses the node for milliseconds. */
const COLLECT_INTERVAL_MS = 50;
/** That interval as a multiple of the last collection's duration, while there is headroom. */
const REST_DURATIONS = 4;
/** Minimum interval between collections if the process has not grown since the last one. */
const COLLECT_AGAIN_INTERVAL_MS = 250;
/** That interval as a multiple of the last collection's duration, if that is more. */
const COLLECT_AGAIN_DURATIONS = 8;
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
/** Time until a trim has taken effect, which is that interval while the process uses too much. */
const TRIM_DURATION_MS = 200;
/** Fraction of the limit from which garbage is collected early, because a burst needs its room. */
const GARBAGE_SHARE = 1 / 6;

export class ProcessMemory {
  /** Memory that the process uses beyond its headroom, be it garbage. Negative if there is room. */
  excessBytes = -Infinity;
  /**
   * Memory of open connections that the headroom provides. It lasts, so unlike an account it does
   * not excuse a resident size beyond the headroom, apart from the heap's room.
   */
  openBytes = 0;
  readonly #clock: Clock;
  readonly #process: Process;
  readonly #maxBytes: number;
  /** Memory that is kept free for the largest request, and so counts as used. */
  readonly #reservedBytes: number;
  /** Memory that the container is known to have beyond the smallest one. */
  readonly #spareBytes: number;
  #overheadBytes = Infinity;
  /** The estimate when writes last paused, or any lower one since. */
  #confirmedBytes = Infinity;
  /** Lowest measurements of the current and the previous period. */
  #lowestBytes = Infinity;
  #earlierLowestBytes = Infinity;
  #periodEndMs = -Infinity;
  /** The runtime's own memory: the smallest resident size ever seen beyond objects and buffers. */
  #runtimeBytes: number;
  #usedBytes = 0;
  #residentBytes = 0;
  /** Free memory that the allocator retains. */
  #unusedBytes = 0;
  #emptyHeapBytes = 0;
  /** Largest size of the heap since a thorough collection. V8 pools the pages that it gives up. */
  #peakHeapBytes = 0;
  #dataBytes = 0;
  /** Largest size of the stores since the allocator last returned its free memory. */
  #peakDataBytes = 0;
  #accountedBytes = 0;
  /** Smallest size of the heap since young objects were last collected. */
  #leanHeapBytes = Infinity;
  #collectedMs = -Infinity;
  #collectionMs = 0;
  #updateIntervalMs = PERIOD_MS;
  /** Size of the stores at the last collection. */
  #collectedDataBytes = 0;
  /** Minimum memory in use outside the stores since the last collection. */
  #survivedBytes = 0;
  /** Smallest size of the heap since then. */
  #survivedHeapBytes = Infinity;
  /** Peak size of the accounts since then. Memory that they release becomes garbage. */
  #peakAccountedBytes = 0;
  #shrunkMs = -Infinity;
  #shrinkIntervalMs = SHRINK_INTERVAL_MS_MIN;
  #trimmedMs = -Infinity;
  #largeWorkMs = -Infinity;
  /** Least free memory that the allocator has retained since it last returned some. */
  #leastUnusedBytes = 0;

  constructor(clock: Clock, process: Process, maxBytes: number, containerBytes = 0) {
    this.#clock = clock;
    this.#process = process;
    this.#maxBytes = maxBytes;
    this.#spareBytes = Math.max(0, containerBytes - CONTAINER_SHARE * maxBytes);
    this.#runtimeBytes = process.runtimeBytesMax ?? Infinity;
    const lackedBytes = Math.max(0, MEMORY_WORKING_BYTES - WORKING_SHARE * maxBytes);
    this.#reservedBytes = this.canCollect ? lackedBytes : 0;
  }

  get overheadBytes(): number {
    return this.#overheadBytes === Infinity ? 0 : this.#overheadBytes;
  }

  /** The part of the overhead that has outlasted a pause of the writes. */
  get confirmedOverheadBytes(): number {
    return this.canCollect
      ? Math.min(this.#confirmedBytes, this.overheadBytes)
      : this.overheadBytes;
  }

  /** Time until the last trim has taken effect. */
  get trimLeftMs(): number {
    return Math.max(0, this.#trimmedMs + TRIM_DURATION_MS - this.#clock.monotonicMs());
  }

  /** Whether a measurement may include garbage that `collect` can free. */
  get canCollect(): boolean {
    return this.#process.releaseMemory !== undefined;
  }

  /**
   * Measures the process, whose stores take `dataBytes`, and frees memory if that is due. The
   * ledger holds at most `accountedBytes`, and work in progress makes copies of `copiesBytes`. The
   * node `isStuck` if it is full, or if writes have waited and the excess has persisted.
   */
  measure(dataBytes: number, accountedBytes: number, copiesBytes: number, isStuck: boolean): void {
    // A follower detects deletions only by the drop in data size.
    if (!isStuck && this.excessBytes < 0 || dataBytes < this.#dataBytes) this.expectGarbage();
    this.#dataBytes = dataBytes;
    this.#peakDataBytes = Math.max(this.#peakDataBytes, dataBytes);
    this.#accountedBytes = accountedBytes + copiesBytes;
    this.#peakAccountedBytes = Math.max(this.#peakAccountedBytes, this.#accountedBytes);
    this.collectYoungIfDue();
    this.#sample();
    const nowMs = this.#clock.monotonicMs();
    // Only a thorough collection returns empty heap space. It pauses the node for longer, and
    // discards its optimized code.
    const heapBytes = this.#process.heapBytes?.() ?? 0;
    this.#peakHeapBytes = Math.max(this.#peakHeapBytes, heapBytes + this.#emptyHeapBytes);
    this.#survivedHeapBytes = Math.min(this.#survivedHeapBytes, heapBytes);
    const isBloated = this.excessBytes >= 0 &&
      this.#peakHeapBytes - heapBytes >= BLOATED_SHARE * this.#maxBytes;
    if ((isStuck || isBloated) && nowMs - this.#shrunkMs >= this.#shrinkIntervalMs) {
      this.#shrunkMs = nowMs;
      this.#peakHeapBytes = 0;
      this.#shrinkIntervalMs = Math.min(2 * this.#shrinkIntervalMs, SHRINK_INTERVAL_MS_MAX);
      this.#collect("thorough");
    } else if (this.#isCollectionDue(nowMs, heapBytes)) this.#collect("quick");
    // A trim briefly needs extra memory, so it must not coincide with large copies.
    const isCopying = copiesBytes >= GAIN_SHARE * this.#maxBytes;
    if (isCopying || this.#pressingBytes < MEMORY_SHORT_SHARE * this.#maxBytes) return;
    // Writes wait during an excess, so any gain that ends it is worth a trim.
    const neededBytes = this.#residentExcessBytes >= 0 ? this.#residentExcessBytes : Infinity;
    this.#trim(
      this.excessBytes >= 0 ? TRIM_DURATION_MS : TRIM_INTERVAL_MS,
      Math.min(MEMORY_UNUSED_BYTES_MIN, UNUSED_SHARE * this.#maxBytes, neededBytes),
    );
  }

  /**
   * Frees memory if `sizeBytes` more would take the process far above its limit. Returns whether
   * they fit in its headroom now. The allocator returns its free memory only a little later.
   */
  makeRoomFor(sizeBytes: number): boolean {
    if (sizeBytes < MEMORY_ANNOUNCED_SHARE_MIN * this.#maxBytes || !this.canCollect) return true;
    // The copies of a value that was only read are young, and cheap to collect.
    this.collectYoungIfDue();
    this.#sample();
    const besideBytes = this.#usedBytes - this.#dataBytes;
    const fits = () => this.#residentBytes + sizeBytes <= PEAK_SHARE * this.#maxBytes;
    const isTight = !fits() || this.#usedBytes + sizeBytes >= COLLECT_SHARE * this.#maxBytes;
    if (
      isTight && besideBytes >= this.#knownBytes && this.#mayCollectAgain(fits() ? this.#restMs : 0)
    ) {
      this.#collect("quick");
    }
    if (fits()) return true;
    this.#trim(TRIM_DURATION_MS, GAIN_SHARE * this.#maxBytes);
    return false;
  }

  /** Gives the heap's room to work whose copies are large, and empties it if it is in use. */
  yieldHeapRoomTo(sizeBytes: number): void {
    if (sizeBytes < LARGE_WORK_SHARE * this.#maxBytes) return;
    const isWorthCollecting = this.#heapRoomBytes >= GAIN_SHARE * this.#maxBytes;
    this.#largeWorkMs = this.#clock.monotonicMs();
    if (isWorthCollecting && this.#residentExcessBytes >= 0) this.#collect("thorough");
  }

  /** Measures whether further growth may get the process killed. */
  isCritical(): boolean {
    if (!this.canCollect) return false;
    this.#sample();
    return this.#residentBytes >= CONTAINER_SHARE * this.#maxBytes;
  }

  /** Keeps V8's young generation in proportion to a small limit. It is cheap to call often. */
  collectYoungIfDue(): void {
    const process = this.#process;
    const growthBytesMax = YOUNG_SHARE * this.#maxBytes;
    if (growthBytesMax >= YOUNG_BYTES_MAX || process.heapBytes === undefined) return;
    const heapBytes = process.heapBytes();
    this.#leanHeapBytes = Math.min(this.#leanHeapBytes, heapBytes);
    if (heapBytes - this.#leanHeapBytes < growthBytesMax) return;
    process.releaseYoungMemory?.();
    this.#leanHeapBytes = process.heapBytes();
  }

  /** Reports a deletion, after which a full node soon collects garbage again. */
  expectGarbage(): void {
    this.#shrinkIntervalMs = SHRINK_INTERVAL_MS_MIN;
  }

  /** Measures the overhead again after writes have paused. */
  confirm(): void {
    this.#collect("quick");
    this.#confirmedBytes = this.#overheadBytes;
  }

  /** Collects garbage, and updates the estimate in either direction. */
  #collect(effort: "quick" | "thorough"): void {
    const startMs = this.#clock.monotonicMs();
    const estimateBytes = this.#overheadBytes;
    const doubledMs = Math.min(2 * (startMs - this.#collectedMs), UPDATE_INTERVAL_MS_MAX);
    this.#process.releaseMemory?.(effort);
    this.#collectedMs = this.#clock.monotonicMs();
    this.#collectionMs = measureWorkMs(startMs, this.#collectedMs);
    this.#sample();
    this.#survivedBytes = this.#usedBytes - this.#dataBytes;
    this.#survivedHeapBytes = Infinity;
    this.#collectedDataBytes = this.#dataBytes;
    this.#peakAccountedBytes = this.#accountedBytes;
    this.#overheadBytes = Math.max(this.#overheadBytes, this.#recentBytes);
    const hasMoved =
      Math.abs(this.#overheadBytes - estimateBytes) >= GAIN_SHARE * this.#maxBytes / 2;
    this.#updateIntervalMs = hasMoved ? PERIOD_MS : Math.max(PERIOD_MS, doubledMs);
  }

  get #recentBytes(): number {
    return Math.min(this.#lowestBytes, this.#earlierLowestBytes);
  }

  /** Memory use outside the stores up to which a collection has nothing to gain. */
  get #knownBytes(): number {
    return this.#overheadBytes + GAIN_SHARE * this.#maxBytes;
  }

  /** The memory in use, or the resident memory in the same terms if that is more. */
  get #pressingBytes(): number {
    return Math.max(this.#usedBytes, this.#residentBytes / MEMORY_RESIDENT_RATIO_MAX);
  }

  get #heapRoomBytes(): number {
    if (this.#clock.monotonicMs() - this.#largeWorkMs < LARGE_WORK_MS) return 0;
    return Math.min(HEAP_ROOM_SHARE * this.openBytes, this.#spareBytes);
  }

  get #residentExcessBytes(): number {
    return this.#residentBytes - this.#heapRoomBytes - MEMORY_RESIDENT_RATIO_MAX * this.#maxBytes;
  }

  /** Empty heap space that is no overhead. It is within the room, so a lasting excess counts. */
  get #idleHeapBytes(): number {
    const roomBytes = this.#heapRoomBytes;
    return Math.max(0, Math.min(this.#emptyHeapBytes - WORKING_HEAP_SHARE * roomBytes, roomBytes));
  }

  #isCollectionDue(nowMs: number, heapBytes: number): boolean {
    const maxBytes = this.#maxBytes;
    if (this.#pressingBytes < MEMORY_SHORT_SHARE * maxBytes) return false;
    const sinceMs = nowMs - this.#collectedMs;
    const knownBytes = this.#knownBytes;
    const mayBeFull = this.#dataBytes + this.#recentBytes >= maxBytes;
    const isFilling = this.#dataBytes - this.#collectedDataBytes >= GAIN_SHARE * maxBytes;
    const updateMs = mayBeFull || isFilling ? PERIOD_MS : this.#updateIntervalMs;
    if (this.#recentBytes >= knownBytes && sinceMs >= updateMs) return true;
    // So near to the end of its container, a node cannot count on the accounts to explain a growth.
    const isAtPeak = this.#residentBytes >= PEAK_SHARE * maxBytes;
    if (isAtPeak && this.#hasNewGarbage && sinceMs >= COLLECT_INTERVAL_MS) return true;
    const isHigh = this.#usedBytes >= COLLECT_SHARE * maxBytes || this.excessBytes >= 0;
    const besideBytes = this.#usedBytes - this.#dataBytes - this.openBytes;
    const garbageBytes = besideBytes - this.#accountedBytes - knownBytes;
    // The heap keeps the pages that it has grown by, so it must not outgrow the room that is left.
    const isHeapCrowded = heapBytes - this.#survivedHeapBytes >=
      Math.max(GAIN_SHARE * maxBytes, -this.#residentExcessBytes);
    if (!isHeapCrowded && garbageBytes < (isHigh ? 0 : GARBAGE_SHARE * maxBytes)) return false;
    const restMs = this.excessBytes < 0 ? this.#restMs : 0;
    return this.#mayCollectAgain(Math.max(COLLECT_INTERVAL_MS, restMs));
  }

  /** Time that a collection leaves for other work, if the next is only a precaution. */
  get #restMs(): number {
    return REST_DURATIONS * this.#collectionMs;
  }

  /** Whether the process has grown since the last collection, or work has ended that it spared. */
  get #hasNewGarbage(): boolean {
    const grownBytes = this.#usedBytes - this.#dataBytes - this.#survivedBytes;
    const endedBytes = this.#peakAccountedBytes - this.#accountedBytes;
    return Math.max(grownBytes, endedBytes) >= GAIN_SHARE * this.#maxBytes;
  }

  /** Limits repeated collections, because the last one's survivors are probably still in use. */
  #mayCollectAgain(intervalMs: number): boolean {
    const sinceMs = this.#clock.monotonicMs() - this.#collectedMs;
    const againMs = Math.max(
      COLLECT_AGAIN_INTERVAL_MS,
      COLLECT_AGAIN_DURATIONS * this.#collectionMs,
    );
    return sinceMs >= (this.#hasNewGarbage ? intervalMs : againMs);
  }

  /**
   * Measures how much of the resident memory is in use. The allocator retains much of the freed
   * memory, so by resident size alone a full node would stay full after keys are deleted.
   */
  #sample(): void {
    const process = this.#process;
    const residentBytes = process.memoryBytes?.() ?? 0;
    const allocatedBytes = process.allocatedBytes?.() ?? residentBytes;
    this.#emptyHeapBytes = process.emptyHeapBytes?.() ?? 0;
    this.#runtimeBytes = Math.min(this.#runtimeBytes, Math.max(0, residentBytes - allocatedBytes));
    const heldBytes = Math.min(residentBytes, allocatedBytes + this.#runtimeBytes);
    const codeBytes = Math.min(this.#runtimeBytes, process.executableBytes ?? 0);
    this.#unusedBytes = residentBytes - heldBytes;
    this.#leastUnusedBytes = Math.min(this.#leastUnusedBytes, this.#unusedBytes);
    this.#usedBytes = this.#reservedBytes +
      Math.max(this.#dataBytes, heldBytes - codeBytes - this.#emptyHeapBytes);
    this.#survivedBytes = Math.min(this.#survivedBytes, this.#usedBytes - this.#dataBytes);
    // Only a small headroom has to count on the system to reclaim the executable's pages.
    const lackedBytes = COLD_CODE_RATIO * this.#reservedBytes;
    this.#residentBytes = residentBytes - Math.min(COLD_CODE_SHARE * codeBytes, lackedBytes);
    this.excessBytes = Math.max(
      this.#usedBytes - EXCESS_SHARE * this.#maxBytes,
      this.#residentExcessBytes,
    );
    // The stores will reuse the pages that they have freed. If those counted, each eviction would
    // raise the overhead and so cause the next.
    this.#record(
      this.#usedBytes - this.#dataBytes,
      (this.#residentBytes - this.#idleHeapBytes) / MEMORY_RESIDENT_RATIO_MAX - this.#peakDataBytes,
    );
  }

  /**
   * Records a measurement of the memory outside the stores. The accounts include reservations, so
   * they keep the estimate from rising but never lower it.
   */
  #record(usedBytes: number, residentBytes: number): void {
    const besideBytes = Math.max(usedBytes, residentBytes);
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#periodEndMs) {
      this.#earlierLowestBytes = this.#lowestBytes;
      this.#lowestBytes = Infinity;
      this.#periodEndMs = nowMs + PERIOD_MS;
    }
    const lastingBytes = Math.max(usedBytes - this.openBytes, residentBytes);
    const unaccountedBytes = lastingBytes - this.#accountedBytes;
    this.#lowestBytes = Math.min(this.#lowestBytes, unaccountedBytes);
    this.#overheadBytes = Math.min(this.#overheadBytes, besideBytes);
    this.#confirmedBytes = Math.min(this.#confirmedBytes, besideBytes);
    // Without collections, garbage cannot be distinguished from overhead.
    if (!this.canCollect) this.#overheadBytes = Math.max(this.#overheadBytes, unaccountedBytes);
  }

  /**
   * Returns the allocator's free memory to the system. After large values are deleted, it can be as
   * large as the data.
   */
  #trim(intervalMs: number, unusedBytesMin: number): void {
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = nowMs - this.#trimmedMs;
    // The memory that the last trim left is fragmented, so an early trim must have more to gain.
    const keptBytes = sinceMs < TRIM_INTERVAL_MS ? this.#leastUnusedBytes : 0;
    if (sinceMs < intervalMs || this.#unusedBytes - keptBytes < unusedBytesMin) return;
    this.#leastUnusedBytes = this.#unusedBytes;
    this.#trimmedMs = nowMs;
    this.#peakDataBytes = this.#dataBytes;
    this.#process.trimMemory?.();
  }
}
