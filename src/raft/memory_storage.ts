// In-memory implementation of `Storage`. It holds the entire log in tests, and a cache of recent
// entries on a node. It performs no I/O: the caller adds entries once they are on disk.

import { assert } from "../base/assert.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import { limitedEnd } from "./size.ts";
import { type Storage, UNKNOWN_TERM } from "./storage.ts";
import {
  type ConfState,
  EMPTY_CONF_STATE,
  EMPTY_HARD_STATE,
  type Entry,
  type HardState,
  NO_DATA,
  NO_ENTRIES,
  type Snapshot,
} from "./types.ts";

/** Estimated memory overhead per entry: the object, its array slot and the typed array header. */
const ENTRY_OVERHEAD_BYTES = 160;

export class MemoryStorage implements Storage {
  #hardState: HardState = EMPTY_HARD_STATE;
  #snapshot: Snapshot = {
    data: NO_DATA,
    metadata: { index: 0, term: 0, confState: EMPTY_CONF_STATE },
  };
  /** Index and term of the last compacted entry. The live entries follow it. */
  #offset: LogIndex = 0;
  #offsetTerm: Term = 0;
  #entries: Entry[] = [];
  /** Number of leading slots in `#entries` that are compacted but not yet removed. */
  #dead = 0;
  #heldBytes = 0;

  initialState(): { hardState: HardState; confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#snapshot.metadata.confState };
  }

  /** Approximate memory held by the entries. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  setHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  firstIndex(): LogIndex {
    return this.#offset + 1;
  }

  lastIndex(): LogIndex {
    return this.#offset + this.#entries.length - this.#dead;
  }

  term(index: LogIndex): Term {
    if (index === this.#offset) return this.#offsetTerm;
    if (index < this.#offset || index > this.lastIndex()) return UNKNOWN_TERM;
    return this.#entries[this.#position(index)].term;
  }

  entries(lo: LogIndex, hi: LogIndex, maxBytes: number): readonly Entry[] | null {
    if (lo <= this.#offset) return null;
    assert(hi <= this.lastIndex() + 1, `entries [${lo}, ${hi}) end after ${this.lastIndex()}`);
    if (lo >= hi) return NO_ENTRIES;
    const start = this.#position(lo);
    return this.#entries.slice(
      start,
      limitedEnd(this.#entries, start, this.#position(hi), maxBytes),
    );
  }

  /** Returns the most recent snapshot, regardless of the recipient. */
  snapshot(): Snapshot | null {
    return this.#snapshot;
  }

  /**
   * Appends entries, overwriting existing entries at or after the first new index. Skips entries
   * that are already compacted. Throws if the entries would leave a gap.
   */
  append(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const skip = Math.max(0, this.firstIndex() - entries[0].index);
    if (skip >= entries.length) return;
    const from = entries[skip].index;
    assert(from <= this.lastIndex() + 1, `entry ${from} would leave a gap in the log`);
    this.#truncateTo(this.#position(from));
    for (let i = skip; i < entries.length; i++) {
      this.#entries.push(entries[i]);
      this.#heldBytes += heldBytes(entries[i]);
    }
  }

  /**
   * Replaces the log with a snapshot. Returns false, with no effect, if the snapshot is not newer
   * than the current snapshot.
   */
  applySnapshot(snapshot: Snapshot): boolean {
    if (this.#snapshot.metadata.index >= snapshot.metadata.index) return false;
    this.#snapshot = snapshot;
    this.#offset = snapshot.metadata.index;
    this.#offsetTerm = snapshot.metadata.term;
    this.#entries = [];
    this.#dead = 0;
    this.#heldBytes = 0;
    return true;
  }

  /** Records a newer snapshot of this log. Entries are retained until `compact` is called. */
  setSnapshot(snapshot: Snapshot): void {
    assert(
      snapshot.metadata.index <= this.lastIndex(),
      "snapshot index is past the end of the log",
    );
    assert(
      snapshot.metadata.index >= this.#snapshot.metadata.index,
      "snapshot index must not decrease",
    );
    this.#snapshot = snapshot;
  }

  /**
   * Discards the entries up to and including `index`, but retains the term at `index`. Returns
   * false if they are already compacted.
   *
   * *Contract:* all entries up to `index` have been applied.
   */
  compact(index: LogIndex): boolean {
    if (index <= this.#offset) return false;
    assert(index <= this.lastIndex(), `cannot compact to ${index}: past the end of the log`);
    const end = this.#position(index) + 1;
    this.#offsetTerm = this.#entries[end - 1].term;
    for (let i = this.#dead; i < end; i++) {
      this.#heldBytes -= heldBytes(this.#entries[i]);
      this.#entries[i] = TOMBSTONE;
    }
    this.#dead = end;
    this.#offset = index;
    // Slicing copies the live entries, so wait until half of the slots are dead. This makes the
    // amortized cost per entry constant.
    if (this.#dead * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#dead);
      this.#dead = 0;
    }
    return true;
  }

  #position(index: LogIndex): number {
    return index - this.#offset - 1 + this.#dead;
  }

  #truncateTo(length: number): void {
    for (let i = length; i < this.#entries.length; i++) {
      this.#heldBytes -= heldBytes(this.#entries[i]);
    }
    this.#entries.length = length;
  }
}

/** Placeholder for a compacted entry, which lets its data be garbage collected. */
const TOMBSTONE: Entry = Object.freeze({ term: 0, index: 0, type: 0, data: NO_DATA });

function heldBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}
