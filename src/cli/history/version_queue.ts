// Holds versions back until a consistent cut includes them, and gives each the time of that cut.
// `kv restore --at` restores only cuts, so with any earlier time it would yield the previous value.

import type { CutRecord } from "../../backup/mod.ts";
import { storedLength, type StoredValue } from "../../store/value.ts";
import type { PartedWrite } from "./parted_writes.ts";

/** Size of the waiting versions at which they are released without a cut. */
const WAITING_BYTES_MAX = 32 * 1024 * 1024;
const VERSION_OVERHEAD_BYTES = 256;

/** A state of a key, or a period in which the keys of a partition may have had other states. */
export interface Version {
  /** `absent` is a key that a full copy lacks, and `damaged` one whose value it could not read. */
  readonly type: "put" | "delete" | "expire" | "absent" | "damaged" | "gap";
  /** The key, with one character per byte. It is empty for a gap. */
  readonly key: string;
  readonly partition: number;
  /** Revision of the change. Other types have that of the partition at their time. */
  readonly revision: number;
  /** Time by which the key had this state, or at which the gap ended, by the backup's clock. */
  wallMs: number;
  /** Time at which the backup read a change, which is finer than the time of its cut. */
  recordedMs?: number;
  /** Whether the change leaves a large collection's items and expiry as they were. */
  isCleanup?: boolean;
  /** The write of which the change is a step, or may turn out to be the first step. */
  parts?: PartedWrite | undefined;
  /** Start of a gap, if it is known. */
  readonly fromMs?: number | undefined;
  /** Whether it comes from a full copy, and so may be much older than `wallMs`. */
  readonly isCopied?: true;
  /** Whether a restore to `wallMs` yields this state. */
  isRestorable?: boolean;
  readonly value?: StoredValue | undefined;
  readonly contentType?: string | undefined;
  /** Unix time of the expiry. A leased key has none. */
  readonly expiresAtMs?: number | undefined;
  readonly isLeased?: true;
}

/** Returns whether a version is the result of a write, and so has a revision of its own. */
export function hasRevision({ type }: Version): boolean {
  return type === "put" || type === "delete" || type === "expire";
}

/** Returns whether a version is a value that has not expired by now. */
export function isLive({ type, expiresAtMs = Infinity }: Version): boolean {
  return type === "put" && expiresAtMs > Date.now();
}

export class VersionQueue {
  readonly #release: (version: Version) => void;
  #waiting = new Set<Version>();
  #sizeBytes = 0;
  /** The changes in each partition's latest revision, by key. */
  readonly #latest = new Map<number, { revision: number; changes: Map<string, Version> }>();

  constructor(release: (version: Version) => void) {
    this.#release = release;
  }

  get isFull(): boolean {
    return this.#sizeBytes >= WAITING_BYTES_MAX;
  }

  add(version: Version): void {
    this.#waiting.add(version);
    this.#sizeBytes += measureBytes(version);
  }

  /** Adds a change. It replaces an earlier one of its transaction, which no reader could see. */
  addChange(change: Version): void {
    const { key, partition, revision } = change;
    let latest = this.#latest.get(partition);
    if (latest?.revision !== revision) {
      this.#latest.set(partition, latest = { revision, changes: new Map() });
    }
    const earlier = latest.changes.get(key);
    if (earlier?.isCleanup === false) change.isCleanup = false;
    this.#remove(earlier);
    latest.changes.set(key, change);
    this.add(change);
  }

  /** Drops a partition's changes after `revision`, as the rest of their transaction is lost. */
  dropAfter(partition: number, revision: number): void {
    const latest = this.#latest.get(partition);
    if (latest === undefined || latest.revision <= revision) return;
    for (const change of latest.changes.values()) this.#remove(change);
    this.#latest.delete(partition);
  }

  /** Releases the versions that a cut includes. */
  releaseAt({ partitions, wallMs }: CutRecord): void {
    if (this.#waiting.size === 0) return;
    const applied = new Map(partitions.map((one) => [one.partition, one.applied]));
    const versions = this.#take((partition) => applied.get(partition) ?? -1);
    const [replacedKeys, brokenPartitions] = [new Set<string>(), new Set<number>()];
    for (const version of versions.toReversed()) {
      const { type, key, partition, expiresAtMs = Infinity } = version;
      if (type === "gap") brokenPartitions.add(partition);
      version.isRestorable = !brokenPartitions.has(partition) && !replacedKeys.has(key) &&
        type !== "damaged" && expiresAtMs > wallMs;
      version.wallMs = version.isRestorable ? wallMs : Math.min(version.wallMs, wallMs);
      replacedKeys.add(key);
    }
    versions.sort((a, b) => a.wallMs - b.wallMs).forEach((version) => this.#release(version));
  }

  /** Releases the versions up to a revision of each partition, with their recording times. */
  releaseUpTo(findRevision: (partition: number) => number): void {
    for (const version of this.#take(findRevision)) this.#release(version);
  }

  #remove(version: Version | undefined): void {
    if (version && this.#waiting.delete(version)) this.#sizeBytes -= measureBytes(version);
  }

  /** Removes versions, and returns them by time, with those of each partition in log order. */
  #take(findRevision: (partition: number) => number): Version[] {
    const versions = [...this.#waiting]
      .filter(({ partition, revision }) => revision <= findRevision(partition));
    for (const version of versions) this.#remove(version);
    // A copy's records arrive among later changes, and follow the gap that the copy ends.
    const lastMs = new Map<number, number>();
    for (const version of versions.sort((a, b) => findPlace(a) - findPlace(b))) {
      version.wallMs = Math.max(version.wallMs, lastMs.get(version.partition) ?? 0);
      lastMs.set(version.partition, version.wallMs);
    }
    return versions.sort((a, b) => a.wallMs - b.wallMs);
  }
}

/** Returns a number that orders the versions of one partition. */
function findPlace({ type, revision }: Version): number {
  return type === "gap" ? revision - 0.5 : revision;
}

function measureBytes({ key, value }: Version): number {
  return VERSION_OVERHEAD_BYTES + key.length + (value === undefined ? 0 : storedLength(value));
}
