// Memory-based admission control. Measures the stores and the process and, at the limit, rejects
// writes that store values before they are proposed. It never delays committed entries, which every
// replica must apply. Writes that empty the node are still admitted, within a reserve (invariant:
// full-node-drains).
//
// With tiering, memory that eviction can free does not count. The guard lowers the tiering budget
// instead, and writes slow down to the pace of eviction (invariant: evict-before-rejecting).
//
// While the eviction of cache entries can make room, the node is never full. At the limit, its
// writes get a rejection that the router retries.

import type { PartitionId } from "../../base/ids.ts";
import {
  DRAINING_SIZE_BYTES_MAX,
  HISTORY_BYTES_SHORT,
  MEMORY_COMPACTION_STEP_BYTES,
  MEMORY_MAX_BYTES_MIN,
  MEMORY_REPLICA_BYTES_MIN,
  MEMORY_RESERVE_BYTES_MAX,
  MEMORY_RESERVE_SHARE,
  MEMORY_RESIDENT_RATIO_MAX,
  MEMORY_RESUME_SHARE,
  MEMORY_SHARE_DEFAULT,
  MEMORY_SHORT_SHARE,
  MEMORY_UNUSED_BYTES_MIN,
  PARTITION_FILL_MAX,
} from "../../base/limits.ts";
import type { Clock, Log, Process } from "../../platform/ports.ts";
import { type Command, decodeEnvelope, mayGrow } from "../../store/mod.ts";
import { failure } from "../api/errors.ts";
import type { Failure } from "../api/api_types.ts";
import type { MemoryState } from "../metrics.ts";
import type { TieringState } from "../hosting/tiering/activation.ts";
import type { Tiering } from "../hosting/tiering/tiering.ts";
import { CacheBudget } from "../hosting/cache/cache_budget.ts";
import { classifyWrite, type DrainedStore } from "./draining.ts";

/** Interval between measurements, unless a large volume of writes triggers one earlier. */
const CHECK_INTERVAL_TICKS = 5;
/** Fraction of the limit that may be written before another measurement is forced. */
const CHECK_SHARE = 1 / 64;
/**
 * Bounds of the interval between forced garbage collections, each of which pauses the node for
 * several milliseconds. The interval doubles after each collection, and returns to the minimum when
 * keys are deleted.
 */
const RELEASE_INTERVAL_MS_MIN = 2_000;
const RELEASE_INTERVAL_MS_MAX = 60_000;
/**
 * The shorter interval used once garbage has grown by `GARBAGE_SHARE` of the limit since the last
 * collection.
 */
const RELEASE_INTERVAL_MS_BUSY = 250;
const GARBAGE_SHARE = 1 / 16;
/**
 * Minimum interval between returning the allocator's free memory to the system, which also pauses
 * the node.
 */
const TRIM_INTERVAL_MS = 5_000;

/** Time over the cache budget after which durable data must be the cause, and the fill shows it. */
const OVER_BUDGET_MS_MAX = 30_000;

/** What frees a full node, by the state of its tiering. */
const REMEDIES: Record<TieringState, string> = {
  off: "delete keys, or start it with --tiering or a larger --memory-max",
  waiting: "delete keys, or raise the feature level so that --tiering takes effect",
  on: "delete keys, or start it with a larger --memory-max",
};

const EVICTING = failure("busy", "none", "cache entries are being evicted to make room");

/** Fraction of the limit that eviction keeps the process below, if it can. */
const EVICTION_SHARE = MEMORY_SHORT_SHARE - 1 / 32;

/** The part of a store that the guard uses. */
interface GuardedStore extends DrainedStore {
  readonly sizeBytes: number;
  /** Size of the data in both tiers, without garbage and free page space. */
  readonly dataBytes: number;
  readonly coldBytes: number;
  readonly historicBytes: number;
  readonly evictedKeys: number;
  /** Fraction of a partition's maximum size that is in use, from 0 to 1. */
  readonly fill: number;
  compact(sizeBytes: number): void;
  copiesColdValue?(command: Command): boolean;
}

interface MemoryGuardDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly process: Process;
  /**
   * The configured limit. If undefined, it is a share of the machine's memory, if that is known.
   */
  readonly maxBytes: number | undefined;
  readonly hosting: {
    stores(): Iterable<readonly [PartitionId, GuardedStore]>;
    readonly tiering?: { readonly activation: { readonly state: TieringState } };
  };
  /** The node's eviction, if tiering is on. */
  readonly tiering?: Pick<Tiering, "measureEvictable" | "limitData"> | undefined;
  /** Called after each measurement that finds memory short. */
  readonly makeRoom: () => void;
  /** Returns whether another replica of the partition is on a node whose memory is full. */
  readonly hasFullFollower: (partition: PartitionId) => boolean;
  readonly caches?: {
    /** Returns whether any rule allows the eviction of cache entries. */
    isOn(): boolean;
    hasWaitingFollower(partition: PartitionId): boolean;
  };
}

export class MemoryGuard {
  readonly cacheBudget: CacheBudget;
  /** Whether the memory is used up, but the eviction of cache entries will make room. */
  awaitsEviction = false;
  /** Number of keys that the local replicas had evicted at the last measurement. */
  evictedKeys = 0;
  readonly #deps: MemoryGuardDeps;
  readonly #maxBytes: number;
  readonly #resident: ResidentMemory;
  readonly #fullPartitions = new Set<PartitionId>();
  /** Size of each partition when it first refused writes, above which it uses the reserve. */
  readonly #reserveStartBytes = new Map<PartitionId, number>();
  #isFull = false;
  #fill = 0;
  /** The fill that operators see. It leaves out what a cache will give up. */
  #reportedFill = 0;
  #withinBudgetMs = -Infinity;
  #memoryFill = 0;
  /** Number of replicas at the last warning that the limit is too small. */
  #reportedReplicas = 0;
  #ticks = 0;
  #offeredBytes = 0;
  #dataBytes = 0;
  /** Smallest memory use beside the data that was ever measured. */
  #overheadBytes: number | undefined;
  #releasedMs = -Infinity;
  #trimmedMs = -Infinity;
  #releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
  /** Memory in use other than data after the last collection, which is therefore not garbage. */
  #keptBytes = 0;
  /** Largest data size since the last collection. What the data has shrunk by is garbage. */
  #peakDataBytes = 0;

  constructor(deps: MemoryGuardDeps) {
    this.#deps = deps;
    const machineBytes = deps.process.machineMemoryBytes?.() ?? Infinity;
    this.#maxBytes = deps.maxBytes ?? machineBytes * MEMORY_SHARE_DEFAULT;
    this.cacheBudget = new CacheBudget(this.#maxBytes);
    this.#resident = new ResidentMemory(deps.process);
  }

  /** Whether the node has no memory for more values. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Fraction of the limit that is in use. */
  get memoryFill(): number {
    return this.#memoryFill;
  }

  /** The limit minus the memory that the process needs beside its data. */
  get dataBytesMax(): number {
    return Math.floor(this.#maxBytes - (this.#overheadBytes ?? 0));
  }

  /** Whether memory is short enough that components should free some. */
  get isShort(): boolean {
    return this.#memoryFill >= MEMORY_SHORT_SHARE;
  }

  get state(): MemoryState {
    return {
      maxBytes: this.#maxBytes === Infinity ? undefined : this.#maxBytes,
      fill: this.#reportedFill,
      isFull: this.#isFull || this.#fullPartitions.size > 0,
    };
  }

  /** Measures memory and compacts records when that is due. Call once per tick. */
  tick(): void {
    const isDue = ++this.#ticks % CHECK_INTERVAL_TICKS === 0;
    // A follower's writes bypass `checkAdmission`, so measure on every tick while memory is short.
    const isEvicting = this.cacheBudget.canMakeRoom && this.cacheBudget.excessShare > 0;
    if (isDue || isEvicting || this.#fill >= MEMORY_SHORT_SHARE) this.measure();
    if (!isEvicting && (!isDue || this.#fill < MEMORY_SHORT_SHARE)) return;
    for (const [, store] of this.#deps.hosting.stores()) {
      store.compact(MEMORY_COMPACTION_STEP_BYTES);
    }
  }

  /**
   * Returns why an encoded command cannot be proposed to the partition now, or undefined if it can.
   */
  checkAdmission(partition: PartitionId, envelope: Uint8Array): Failure | undefined {
    this.#offeredBytes += envelope.length;
    if (this.#offeredBytes > this.#maxBytes * CHECK_SHARE) this.measure();
    const cause = this.#findCause(partition);
    if (cause === undefined) return undefined;
    if (this.#admits(partition, envelope)) {
      this.#releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
      return undefined;
    }
    return cause === EVICTING.detail ? EVICTING : failure("memory-full", "none", cause);
  }

  /** Returns why the partition refuses writes that store values, if it does. */
  #findCause(partition: PartitionId): string | undefined {
    return this.#isFull
      ? `the leader's memory is full: ${
        REMEDIES[this.#deps.hosting.tiering?.activation.state ?? "off"]
      }`
      : this.#fullPartitions.has(partition)
      ? "the partition has reached its maximum size: delete keys"
      : this.#deps.hasFullFollower(partition)
      ? "a follower's memory is full: delete keys, or start it with a larger --memory-max, or with " +
        "--tiering if that is off"
      : this.awaitsEviction || this.#deps.caches?.hasWaitingFollower(partition)
      ? EVICTING.detail
      : undefined;
  }

  #findStore(partitionId: PartitionId): GuardedStore | undefined {
    for (const [partition, store] of this.#deps.hosting.stores()) {
      if (partition === partitionId) return store;
    }
    return undefined;
  }

  /** Returns whether a full partition admits the command. */
  #admits(partition: PartitionId, envelope: Uint8Array): boolean {
    const { command } = decodeEnvelope(envelope);
    const store = this.#findStore(partition);
    if (store === undefined) return !mayGrow(command);
    if (!this.#reserveStartBytes.has(partition)) {
      this.#reserveStartBytes.set(partition, store.dataBytes - store.coldBytes);
    }
    const effect = mayGrow(command) ? classifyWrite(command, store) : "shrinks";
    if (effect === "grows") return false;
    // A touch or move brings a cold value back into memory, until it is evicted again.
    if (effect === "shrinks" && !store.copiesColdValue?.(command)) return true;
    let usedBytes = 0;
    let totalBytes = 0;
    for (const [partition, { dataBytes, coldBytes }] of this.#deps.hosting.stores()) {
      const hotBytes = dataBytes - coldBytes;
      totalBytes += hotBytes;
      usedBytes += hotBytes - (this.#reserveStartBytes.get(partition) ?? hotBytes);
    }
    const reserveBytes = Math.min(this.#maxBytes * MEMORY_RESERVE_SHARE, MEMORY_RESERVE_BYTES_MAX);
    // A restart begins a new reserve, so the data's total size has a bound too.
    if (totalBytes > this.#maxBytes + 2 * reserveBytes) return false;
    // A large write that replaces a key also drains, but must leave room for the workers.
    return usedBytes <
      (envelope.length > DRAINING_SIZE_BYTES_MAX ? reserveBytes / 2 : reserveBytes);
  }

  /** Measures memory, and frees what it can if memory is short. */
  measure(): void {
    this.#offeredBytes = 0;
    let dataBytes = 0;
    let partitionFill = 0;
    let replicas = 0;
    let liveBytes = 0;
    this.evictedKeys = 0;
    for (const [partition, store] of this.#deps.hosting.stores()) {
      const { sizeBytes, fill } = store;
      liveBytes += store.dataBytes - store.coldBytes;
      this.evictedKeys += store.evictedKeys;
      replicas++;
      dataBytes += sizeBytes;
      const share = fill / PARTITION_FILL_MAX;
      partitionFill = Math.max(partitionFill, share);
      if (share >= 1) this.#fullPartitions.add(partition);
      else if (share < MEMORY_RESUME_SHARE) this.#fullPartitions.delete(partition);
    }
    this.#checkLimit(replicas);
    // A follower detects deletions only by the drop in data size.
    if (dataBytes < this.#dataBytes) this.#releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
    this.#dataBytes = dataBytes;
    const bound = this.#isFull ? MEMORY_RESUME_SHARE : 1;
    let usedBytes = this.#resident.usedBytes(dataBytes);
    this.#overheadBytes = Math.min(this.#overheadBytes ?? Infinity, usedBytes - dataBytes);
    if (usedBytes >= MEMORY_SHORT_SHARE * this.#maxBytes) this.#trim();
    this.#peakDataBytes = Math.max(this.#peakDataBytes, dataBytes);
    // Garbage alone must not shorten the history of a tiered node.
    const collectedFrom = this.#deps.tiering ? MEMORY_SHORT_SHARE : bound;
    const isCollected = usedBytes >= collectedFrom * this.#maxBytes &&
      this.#collectGarbage(usedBytes - dataBytes);
    if (isCollected) {
      this.#peakDataBytes = dataBytes;
      usedBytes = this.#resident.usedBytes(dataBytes);
      this.#keptBytes = usedBytes - dataBytes;
    }
    let memoryFill = (usedBytes - this.#evictExcess(usedBytes, dataBytes)) / this.#maxBytes;
    const hasCaches = this.#deps.caches?.isOn() ?? false;
    this.cacheBudget.update({
      hasCaches,
      usedBytes,
      isCollected,
      allocatedBytes: dataBytes,
      liveBytes,
      movableBytes: hasCaches ? this.#measureMovable() : 0,
    });
    const { canMakeRoom, excessShare } = this.cacheBudget;
    const nowMs = this.#deps.clock.monotonicMs();
    if (excessShare === 0) this.#withinBudgetMs = nowMs;
    const isCache = canMakeRoom && nowMs - this.#withinBudgetMs < OVER_BUDGET_MS_MAX;
    const reportedFill = isCache ? Math.min(memoryFill, EVICTION_SHARE) : memoryFill;
    this.#reportedFill = Math.max(reportedFill, partitionFill);
    this.awaitsEviction = canMakeRoom && memoryFill >= 1;
    // A higher fill would empty the watch history, through which clients learn of evictions.
    if (canMakeRoom) memoryFill = Math.min(memoryFill, MEMORY_SHORT_SHARE);
    const isFull = memoryFill >= bound;
    if (isFull !== this.#isFull) {
      this.#isFull = isFull;
      if (!isFull) this.#releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
      const fields = { maxBytes: this.#maxBytes, dataBytes };
      if (isFull) {
        this.#deps.log.log("warn", "memory is full: rejecting writes", {
          event: "memory.full",
          ...fields,
        });
      } else {this.#deps.log.log("info", "memory is available again: accepting writes", {
          event: "memory.available",
          ...fields,
        });}
    }
    for (const partition of this.#reserveStartBytes.keys()) {
      if (this.#findCause(partition) === undefined) this.#reserveStartBytes.delete(partition);
    }
    this.#memoryFill = memoryFill;
    this.#fill = Math.max(memoryFill, partitionFill);
    if (this.#fill >= MEMORY_SHORT_SHARE) this.#deps.makeRoom();
  }

  /** Returns the memory that tiering can free, if necessary after the watch history is trimmed. */
  #measureMovable(): number {
    const { hosting, tiering } = this.#deps;
    if (tiering === undefined) return 0;
    let sizeBytes = tiering.measureEvictable();
    for (const [, { historicBytes }] of hosting.stores()) {
      // A short history still pins the pages at both of its ends.
      sizeBytes += Math.max(0, historicBytes - 2 * HISTORY_BYTES_SHORT);
    }
    return sizeBytes;
  }

  /** Sets how much data may stay in memory, and returns how much of `usedBytes` will be freed. */
  #evictExcess(usedBytes: number, dataBytes: number): number {
    const { tiering } = this.#deps;
    if (tiering === undefined) return 0;
    const evictedBytes = Math.min(this.#peakDataBytes, usedBytes) - dataBytes;
    const targetBytes = EVICTION_SHARE * this.#maxBytes;
    const excessBytes = usedBytes - evictedBytes - targetBytes;
    tiering.limitData(dataBytes - excessBytes);
    if (usedBytes <= targetBytes) return 0;
    return Math.min(usedBytes - targetBytes, evictedBytes + tiering.measureEvictable());
  }

  /**
   * Warns if the limit is too small even for this many empty replicas. Warns again when the number
   * grows.
   */
  #checkLimit(replicas: number): void {
    const neededBytes = MEMORY_MAX_BYTES_MIN + replicas * MEMORY_REPLICA_BYTES_MIN;
    if (replicas <= this.#reportedReplicas || neededBytes <= this.#maxBytes) return;
    this.#reportedReplicas = replicas;
    this.#deps.log.log("warn", "the memory limit is too small for this node's replicas", {
      event: "memory.limit_too_small",
      maxBytes: this.#maxBytes,
      replicas,
      neededBytes,
      remedy: "start the node with a larger --memory-max",
    });
  }

  /**
   * Forces a garbage collection if one is due, and returns whether it did. Resident memory includes
   * garbage, which an idle node would keep for hours and a busy node produces constantly.
   */
  #collectGarbage(besideDataBytes: number): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    const isWorthIt = this.awaitsEviction ||
      besideDataBytes - this.#keptBytes >= GARBAGE_SHARE * this.#maxBytes;
    const intervalMs = isWorthIt ? RELEASE_INTERVAL_MS_BUSY : this.#releaseIntervalMs;
    if (nowMs - this.#releasedMs < intervalMs) return false;
    this.#releasedMs = nowMs;
    this.#releaseIntervalMs = Math.min(2 * this.#releaseIntervalMs, RELEASE_INTERVAL_MS_MAX);
    this.#deps.process.releaseMemory?.();
    return true;
  }

  /**
   * Returns the allocator's free memory to the system. After large values are deleted, it can be as
   * large as the data.
   */
  #trim(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#trimmedMs < TRIM_INTERVAL_MS) return;
    if (this.#resident.unusedBytes < MEMORY_UNUSED_BYTES_MIN) return;
    this.#trimmedMs = nowMs;
    this.#deps.process.trimMemory?.();
  }
}

/**
 * Estimates how much of the process's resident memory is in use. The allocator retains much of the
 * freed memory, so by resident size alone a full node would stay full after keys are deleted.
 */
class ResidentMemory {
  readonly #process: Process;
  /**
   * The runtime's own memory, estimated as the smallest resident size ever seen beyond objects and
   * buffers.
   */
  #runtimeBytes = Infinity;

  constructor(process: Process) {
    this.#process = process;
  }

  /** Free memory that the allocator retained at the last measurement. */
  unusedBytes = 0;

  usedBytes(dataBytes: number): number {
    const residentBytes = this.#process.memoryBytes?.();
    if (residentBytes === undefined) return dataBytes;
    const allocatedBytes = this.#process.allocatedBytes?.() ?? residentBytes;
    this.#runtimeBytes = Math.min(this.#runtimeBytes, Math.max(0, residentBytes - allocatedBytes));
    const usedBytes = Math.min(residentBytes, allocatedBytes + this.#runtimeBytes);
    this.unusedBytes = residentBytes - usedBytes;
    return Math.max(dataBytes, usedBytes, residentBytes / MEMORY_RESIDENT_RATIO_MAX);
  }
}
