// Keeps a lower bound on the size of a prefix that does not fit in memory. It follows the sizes of
// enough keys to exceed the limit, without their values. While those keys alone are too large, a
// new load would only waste the line.

import type { PartitionId } from "../../base/ids.ts";
import type { Key } from "../../store/types.ts";
import { type Contents, measureRecord } from "../copy/contents.ts";
import type { Poll } from "./prefix_reader.ts";

/** Size up to which new keys are followed too, as a multiple of the size that did not fit. */
const FOLLOWED_FACTOR = 1.25;

export class Overflow {
  readonly clusterId: string;
  /** The indexes up to which the sizes are known. Empty once home has dropped that history. */
  readonly applied: Map<PartitionId, number>;
  /** Earliest time of the next load. */
  readonly loadAtMs: number;
  readonly #sizes = new Map<Key, number>();
  readonly #followedBytesMax: number;
  #sizeBytes: number;

  constructor({ home, applied, records, sizeBytes }: Contents, loadAtMs: number) {
    this.clusterId = home.clusterId;
    this.applied = new Map(applied);
    this.loadAtMs = loadAtMs;
    for (const [key, record] of records.entries()) this.#sizes.set(key, measureRecord(record));
    this.#sizeBytes = sizeBytes;
    this.#followedBytesMax = FOLLOWED_FACTOR * sizeBytes;
  }

  /** Size that the prefix has at least. */
  get sizeBytesMin(): number {
    return this.#sizeBytes;
  }

  addPoll({ changes, reached }: Poll): void {
    if (this.applied.size === 0) return;
    for (const change of changes) {
      const { key, kind } = change;
      const isFollowed = this.#sizes.has(key) || this.#sizeBytes < this.#followedBytesMax;
      this.#sizeBytes -= this.#sizes.get(key) ?? 0;
      if (kind === "put" && isFollowed) this.#sizes.set(key, measureRecord(change));
      else this.#sizes.delete(key);
      this.#sizeBytes += this.#sizes.get(key) ?? 0;
    }
    for (const [partition, index] of reached) this.applied.set(partition, index);
  }

  /** Forgets the sizes, because changes were missed. */
  forget(): void {
    this.applied.clear();
    this.#sizes.clear();
    this.#sizeBytes = 0;
  }
}
