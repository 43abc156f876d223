// Fetches the cold values that log entries read, before they are applied (invariant:
// values-before-apply). A miss also fetches the values of the entries that follow, so a queue of
// entries shares one wait for the disk.

import type { LogIndex } from "../../../base/ids.ts";
import { APPLY_PREFETCH_BYTES } from "../../../base/limits.ts";
import { type Entry, EntryType } from "../../../raft/mod.ts";
import type { ColdValue, StoreMachine } from "../../../store/mod.ts";
import { type FetchScope, type ReplicaValues, ValueReadError } from "../../../values/mod.ts";

/** Approximate memory of the objects that describe one fetched value. */
const VALUE_OVERHEAD_BYTES = 256;

/** Callback before the entry at `index` is applied. It can read `values` without waiting. */
type OnRead = (index: LogIndex, values: readonly ColdValue[]) => void;

export class ApplyPrefetcher {
  readonly #machine: StoreMachine;
  readonly #values: ReplicaValues;
  readonly #scope: FetchScope;
  readonly #onRead: OnRead | undefined;
  /** Index of the entry that last had to wait. */
  #waitedIndex: LogIndex = 0;
  /** Index of the last entry whose values were requested. */
  #requestedIndex: LogIndex = 0;

  constructor(machine: StoreMachine, values: ReplicaValues, scope: FetchScope, onRead?: OnRead) {
    this.#onRead = onRead;
    this.#machine = machine;
    this.#values = values;
    this.#scope = scope;
  }

  /** Implements `ColdTier.prefetch`. */
  prefetch(entry: Entry, queued: () => Iterable<Entry>): Promise<void> | undefined {
    const needed = this.#machine.valuesReadBy(entry.data);
    if (needed.length === 0) return undefined;
    if (this.#scope.has(this.#values, needed)) {
      return void this.run(() => this.#onRead?.(entry.index, needed));
    }
    if (entry.index === this.#waitedIndex) return this.#fetchAgain(needed);
    if (this.#scope.sizeBytes >= APPLY_PREFETCH_BYTES) this.release();
    this.#waitedIndex = entry.index;
    this.#requestedIndex = Math.max(this.#requestedIndex, entry.index);
    // An earlier entry may overwrite a later entry's value, so a failure here proves nothing. The
    // next attempt fetches only what this entry needs.
    return this.#scope.fetch(this.#values, this.#addLater(needed, queued()), "apply")
      .catch(() => {});
  }

  run<T>(apply: () => T): T {
    return this.#scope.run(apply);
  }

  /** Frees the values unless entries after `index` may need them. */
  applied(index: LogIndex): void {
    if (this.#requestedIndex > 0 && index >= this.#requestedIndex) this.release();
  }

  release(): void {
    this.#scope.release();
    this.#waitedIndex = this.#requestedIndex = 0;
  }

  /** Adds to the scope, so that each attempt leaves fewer values that eviction can take. */
  async #fetchAgain(needed: readonly ColdValue[]): Promise<void> {
    try {
      // Reach: apply-fetches-again-after-its-wait
      await this.#scope.fetch(this.#values, needed, "apply");
    } catch (error) {
      // The replica may wait indefinitely for a lost value, and all replicas share one budget.
      if (error instanceof ValueReadError && error.code === "damaged") this.#scope.release();
      throw error;
    }
  }

  /** Adds the values of later entries to `values`, as far as they fit. */
  #addLater(values: ColdValue[], queued: Iterable<Entry>): ColdValue[] {
    let sizeBytes = this.#scope.sizeBytes + sumBytes(values);
    for (const { index, type, data } of queued) {
      if (index <= this.#requestedIndex || type !== EntryType.Normal || data.length === 0) continue;
      const later = this.#machine.valuesReadBy(data);
      if ((sizeBytes += sumBytes(later)) > APPLY_PREFETCH_BYTES) break;
      for (const value of later) values.push(value);
      this.#requestedIndex = index;
    }
    return values;
  }
}

function sumBytes(values: readonly ColdValue[]): number {
  return values.reduce((sum, { length }) => sum + length + VALUE_OVERHEAD_BYTES, 0);
}
