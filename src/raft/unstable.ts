// The unstable tail of the Raft log: entries and an optional snapshot that are not yet known to be
// durable. `log.ts` overlays this tail on stable storage.

import { assert } from "../base/assert.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import { UNKNOWN_TERM } from "./storage.ts";
import { type Entry, NO_ENTRIES, type Snapshot } from "./types.ts";

/**
 * Unstable entries, starting at `offset`. If `offset` is below the end of stable storage, the next
 * write overwrites the stored entries from that index.
 */
export class Unstable {
  #entries: Entry[] = [];
  #offset: LogIndex;
  /**
   * Exclusive end of the entries emitted for writing. *Invariant:* offset <= inProgressEnd <=
   * offset + length.
   */
  #inProgressEnd: LogIndex;
  #snapshot: Snapshot | null = null;
  #snapshotInProgress = false;

  constructor(offset: LogIndex) {
    this.#offset = offset;
    this.#inProgressEnd = offset;
  }

  /** Moves an empty tail to `offset`, because stable storage now ends just before it. */
  skipTo(offset: LogIndex): void {
    assert(this.length === 0 && this.#snapshot === null, "only an empty tail can be moved");
    this.#offset = this.#inProgressEnd = offset;
  }

  /** Index of the first unstable entry, or of the next entry if there is none. */
  get offset(): LogIndex {
    return this.#offset;
  }

  get inProgressEnd(): LogIndex {
    return this.#inProgressEnd;
  }

  /** Number of unstable entries, including entries that are being written. */
  get length(): number {
    return this.#entries.length;
  }

  /** Snapshot awaiting installation, whether or not its write has started. */
  get snapshot(): Snapshot | null {
    return this.#snapshot;
  }

  /** Returns the last index of the entries or the snapshot, or 0 if there is neither. */
  lastIndex(): LogIndex {
    if (this.#entries.length > 0) return this.#offset + this.#entries.length - 1;
    return this.#snapshot === null ? 0 : this.#snapshot.metadata.index;
  }

  /** Returns the term at `index`, or `UNKNOWN_TERM` if it is not in the unstable tail. */
  term(index: LogIndex): Term {
    if (index >= this.#offset) {
      const position = index - this.#offset;
      return position < this.#entries.length ? this.#entries[position].term : UNKNOWN_TERM;
    }
    if (this.#snapshot !== null && this.#snapshot.metadata.index === index) {
      return this.#snapshot.metadata.term;
    }
    return UNKNOWN_TERM;
  }

  hasNextEntries(): boolean {
    return this.#offset + this.#entries.length > this.#inProgressEnd;
  }

  /** Returns the entries that have not been emitted for writing. */
  nextEntries(): readonly Entry[] {
    return this.hasNextEntries()
      ? this.#entries.slice(this.#inProgressEnd - this.#offset)
      : NO_ENTRIES;
  }

  /** Returns the snapshot unless it has already been emitted for writing. */
  nextSnapshot(): Snapshot | null {
    return this.#snapshotInProgress ? null : this.#snapshot;
  }

  /** Marks all entries and the snapshot as emitted for writing. */
  acceptInProgress(): void {
    this.#inProgressEnd = Math.max(this.#inProgressEnd, this.#offset + this.#entries.length);
    if (this.#snapshot !== null) this.#snapshotInProgress = true;
  }

  /**
   * Drops the entries up to `index`, which are now durable. Does nothing if the entry at `index`
   * has a different term, because it was then replaced during the write.
   *
   * *Contract:* no write in flight may overwrite these entries in storage.
   */
  stableTo(index: LogIndex, term: Term): void {
    if (index < this.#offset || this.term(index) !== term) return;
    const count = index + 1 - this.#offset;
    this.#entries = count === this.#entries.length ? [] : this.#entries.slice(count);
    this.#offset = index + 1;
    this.#inProgressEnd = Math.max(this.#inProgressEnd, this.#offset);
  }

  /** Drops the snapshot if it is at `index`, which is now durable. */
  stableSnapshotTo(index: LogIndex): void {
    if (this.#snapshot === null || this.#snapshot.metadata.index !== index) return;
    this.#snapshot = null;
    this.#snapshotInProgress = false;
  }

  /** Replaces all unstable state with a snapshot. */
  restore(snapshot: Snapshot): void {
    this.#offset = snapshot.metadata.index + 1;
    this.#inProgressEnd = this.#offset;
    this.#entries = [];
    this.#snapshot = snapshot;
    this.#snapshotInProgress = false;
  }

  /** Appends entries, overwriting any unstable entries at or after the first new index. */
  truncateAndAppend(entries: readonly Entry[]): void {
    const from = entries[0].index;
    const end = this.#offset + this.#entries.length;
    assert(from <= end, `entries from ${from} would leave a gap after ${end - 1}`);
    if (from < this.#offset) {
      this.#entries = [];
      this.#offset = from;
      this.#inProgressEnd = from;
    } else if (from < end) {
      this.#entries.length = from - this.#offset;
      this.#inProgressEnd = Math.min(this.#inProgressEnd, from);
    }
    for (let i = 0; i < entries.length; i++) this.#entries.push(entries[i]);
  }

  append(entry: Entry): void {
    assert(
      entry.index === this.#offset + this.#entries.length,
      "an appended entry must have the next index",
    );
    this.#entries.push(entry);
  }

  /** Returns the entries in `[lo, hi)`, which must all be unstable. */
  slice(lo: LogIndex, hi: LogIndex): readonly Entry[] {
    const end = this.#offset + this.#entries.length;
    assert(
      this.#offset <= lo && lo <= hi && hi <= end,
      `unstable [${lo}, ${hi}) is outside [${this.#offset}, ${end})`,
    );
    return this.#entries.slice(lo - this.#offset, hi - this.#offset);
  }
}
