// Keeps a node from running out of memory: measures the stores and the process, and at the limit refuses writes that
// store values, before they enter a log. Never holds up entries of a log: every replica applies all of them.

import type { PartitionId } from "../../base/ids.ts";
import {
  MEMORY_MAX_BYTES_MIN,
  MEMORY_REPLICA_BYTES_MIN,
  MEMORY_RESIDENT_RATIO_MAX,
  MEMORY_RESUME_SHARE,
  MEMORY_SHARE_DEFAULT,
  MEMORY_SHORT_SHARE,
  MEMORY_UNUSED_BYTES_MIN,
  PARTITION_FILL_MAX,
} from "../../base/limits.ts";
import type { Clock, Log, Process } from "../../platform/ports.ts";
import { decodeEnvelope, mayGrow } from "../../store/mod.ts";
import { failure } from "../failure.ts";
import type { Failure } from "../api_types.ts";
import type { MemoryState } from "../meters.ts";

/** Between two measurements, unless much is written in between. */
const LOOK_INTERVAL_TICKS = 5;
/** Part of the limit that may be written between two measurements. */
const LOOK_SHARE = 1 / 64;
/** Bytes of records that are tidied in one partition after each measurement: a millisecond's work at most. */
const TIDY_SIZE_BYTES = 1024 * 1024;
/**
 * Between two garbage collections because memory is full: each stops the node for some ms. Begins at the minimum, also
 * whenever keys are deleted, and doubles up to the maximum.
 */
const RELEASE_INTERVAL_MS_MIN = 2_000;
const RELEASE_INTERVAL_MS_MAX = 60_000;
/** The same after much garbage has come since: a part of the limit beyond what the last collection left. */
const RELEASE_INTERVAL_MS_BUSY = 250;
const GARBAGE_SHARE = 1 / 16;
/** Between two times that the allocator gives back what it keeps, which stops the node as well. */
const TRIM_INTERVAL_MS = 5_000;

/** A store as the guard sees it. */
interface GuardedStore {
  readonly sizeBytes: number;
  /** Part of a partition's largest size that is in use, 0 to 1. */
  readonly fill: number;
  tidy(sizeBytes: number): void;
}

interface MemoryGuardParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly process: Process;
  /** The configured limit; undefined: a share of the machine's memory, where that is known. */
  readonly maxBytes: number | undefined;
  readonly hosting: { stores(): Iterable<readonly [PartitionId, GuardedStore]> };
  /** Called when memory is short: after each measurement that finds so. */
  readonly makeRoom: () => void;
  /** Whether another node that would have to hold what the partition takes has no room for it. */
  readonly hasFullFollower: (partition: PartitionId) => boolean;
}

export class MemoryGuard {
  readonly #parts: MemoryGuardParts;
  readonly #maxBytes: number;
  readonly #resident: ResidentMemory;
  readonly #fullPartitions = new Set<PartitionId>();
  #isFull = false;
  #fill = 0;
  #memoryFill = 0;
  /** Replicas for which the limit was last found to be too small. */
  #toldReplicas = 0;
  #ticks = 0;
  #offeredBytes = 0;
  #dataBytes = 0;
  #releasedMs = -Infinity;
  #trimmedMs = -Infinity;
  #releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
  /** What was in use beside data when garbage was last collected: no garbage. */
  #keptBytes = 0;

  constructor(parts: MemoryGuardParts) {
    this.#parts = parts;
    const machineBytes = parts.process.machineMemoryBytes?.() ?? Infinity;
    this.#maxBytes = parts.maxBytes ?? machineBytes * MEMORY_SHARE_DEFAULT;
    this.#resident = new ResidentMemory(parts.process);
  }

  /** Whether the node as a whole has no memory for more values. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Part of the limit that is in use. */
  get memoryFill(): number {
    return this.#memoryFill;
  }

  /** Whether there is so little left that room has to be made. */
  get isShort(): boolean {
    return this.#memoryFill >= MEMORY_SHORT_SHARE;
  }

  get state(): MemoryState {
    return {
      maxBytes: this.#maxBytes === Infinity ? undefined : this.#maxBytes,
      fill: this.#fill,
      isFull: this.#isFull || this.#fullPartitions.size > 0,
    };
  }

  /** Call once a tick. */
  tick(): void {
    const isDue = ++this.#ticks % LOOK_INTERVAL_TICKS === 0;
    // What a follower has to take is not announced to it: it looks more often while there is little left.
    if (isDue || this.#fill >= MEMORY_SHORT_SHARE) this.#look();
    if (!isDue || this.#fill < MEMORY_SHORT_SHARE) return;
    for (const [, store] of this.#parts.hosting.stores()) store.tidy(TIDY_SIZE_BYTES);
  }

  /** Why an encoded command may not enter the log of a partition now; undefined: it may. */
  refusal(partition: PartitionId, envelope: Uint8Array): Failure | undefined {
    this.#offeredBytes += envelope.length;
    if (this.#offeredBytes > this.#maxBytes * LOOK_SHARE) this.#look();
    const cause = this.#isFull
      ? "the leader's memory is full: delete keys, or start it with a larger --memory-max"
      : this.#fullPartitions.has(partition)
      ? "the partition holds as much as one can: delete keys"
      : this.#parts.hasFullFollower(partition)
      ? "a follower's memory is full: delete keys, or start it with a larger --memory-max"
      : undefined;
    if (cause === undefined) return undefined;
    if (!mayGrow(decodeEnvelope(envelope).command)) {
      this.#releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
      return undefined;
    }
    return failure("memory-full", "none", cause);
  }

  #look(): void {
    this.#offeredBytes = 0;
    let dataBytes = 0;
    let partitionFill = 0;
    let replicas = 0;
    for (const [partition, { sizeBytes, fill }] of this.#parts.hosting.stores()) {
      replicas++;
      dataBytes += sizeBytes;
      const share = fill / PARTITION_FILL_MAX;
      partitionFill = Math.max(partitionFill, share);
      if (share >= 1) this.#fullPartitions.add(partition);
      else if (share < MEMORY_RESUME_SHARE) this.#fullPartitions.delete(partition);
    }
    this.#checkLimit(replicas);
    // A follower learns of deletes by what they leave.
    if (dataBytes < this.#dataBytes) this.#releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
    this.#dataBytes = dataBytes;
    const bound = this.#isFull ? MEMORY_RESUME_SHARE : 1;
    let usedBytes = this.#resident.usedBytes(dataBytes);
    if (usedBytes >= MEMORY_SHORT_SHARE * this.#maxBytes) this.#trim();
    if (usedBytes >= bound * this.#maxBytes && this.#collectGarbage(usedBytes - dataBytes)) {
      usedBytes = this.#resident.usedBytes(dataBytes);
      this.#keptBytes = usedBytes - dataBytes;
    }
    const memoryFill = usedBytes / this.#maxBytes;
    const isFull = memoryFill >= bound;
    if (isFull !== this.#isFull) {
      this.#isFull = isFull;
      if (!isFull) this.#releaseIntervalMs = RELEASE_INTERVAL_MS_MIN;
      const fields = { maxBytes: this.#maxBytes, dataBytes };
      if (isFull) this.#parts.log.log("warn", "memory is full: writes are refused", fields);
      else this.#parts.log.log("info", "there is memory for writes again", fields);
    }
    this.#memoryFill = memoryFill;
    this.#fill = Math.max(memoryFill, partitionFill);
    if (this.#fill >= MEMORY_SHORT_SHARE) this.#parts.makeRoom();
  }

  /** Tells of a limit that can't even hold this many empty replicas, when the node has loaded them, or gets more. */
  #checkLimit(replicas: number): void {
    const neededBytes = MEMORY_MAX_BYTES_MIN + replicas * MEMORY_REPLICA_BYTES_MIN;
    if (replicas <= this.#toldReplicas || neededBytes <= this.#maxBytes) return;
    this.#toldReplicas = replicas;
    this.#parts.log.log("warn", "the memory limit is too small for the replicas here", {
      maxBytes: this.#maxBytes,
      replicas,
      neededBytes,
      remedy: "start the node with a larger --memory-max",
    });
  }

  /** Resident memory may hold garbage, which an idle node would keep for hours, and a busy one makes all the time. */
  #collectGarbage(besideDataBytes: number): boolean {
    const nowMs = this.#parts.clock.monotonicMs();
    const isWorthIt = besideDataBytes - this.#keptBytes >= GARBAGE_SHARE * this.#maxBytes;
    const intervalMs = isWorthIt ? RELEASE_INTERVAL_MS_BUSY : this.#releaseIntervalMs;
    if (nowMs - this.#releasedMs < intervalMs) return false;
    this.#releasedMs = nowMs;
    this.#releaseIntervalMs = Math.min(2 * this.#releaseIntervalMs, RELEASE_INTERVAL_MS_MAX);
    this.#parts.process.releaseMemory?.();
    return true;
  }

  /** After large values have come and gone, the allocator may keep as much memory as there is data. */
  #trim(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs - this.#trimmedMs < TRIM_INTERVAL_MS) return;
    if (this.#resident.unusedBytes < MEMORY_UNUSED_BYTES_MIN) return;
    this.#trimmedMs = nowMs;
    this.#parts.process.trimMemory?.();
  }
}

/**
 * How much of the process's resident memory is in use. An allocator keeps much of the freed memory for later: by
 * resident memory alone, a full node would stay full although keys are deleted.
 */
class ResidentMemory {
  readonly #process: Process;
  /** Memory of the runtime itself: the least that was ever resident beside objects and buffers. */
  #runtimeBytes = Infinity;

  constructor(process: Process) {
    this.#process = process;
  }

  /** What the allocator kept at the last look. */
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
