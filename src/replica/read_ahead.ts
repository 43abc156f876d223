// Read-ahead buffer of committed entries from the WAL, for one follower. Entries stay until the
// follower acknowledges them, so the buffer also limits the data in flight, and a retransmission
// needs no second read.

import type { LogIndex, Term } from "../base/ids.ts";
import {
  type CompactedEntries,
  EMPTY_CONF_STATE,
  type Entry,
  MemoryStorage,
  NO_DATA,
  UNKNOWN_TERM,
} from "../raft/mod.ts";

export class ReadAhead {
  /** Whether a read is in flight. */
  isReading = false;
  readonly #entries = new MemoryStorage();
  /** Index of the entry that precedes the first entry to send. */
  readonly #startIndex: LogIndex;
  #hasStartTerm = false;

  /** Creates a buffer for the entries after `index`. An unknown `term` is read from the WAL too. */
  constructor(index: LogIndex, term: Term) {
    this.#startIndex = index;
    if (term !== UNKNOWN_TERM) this.#start(term);
  }

  get sizeBytes(): number {
    return this.#entries.heldBytes;
  }

  /** Index of the next entry to read. */
  get nextIndex(): LogIndex {
    return this.#hasStartTerm ? this.#entries.lastIndex() + 1 : this.#startIndex;
  }

  /** Returns whether the entries from `next` are buffered or will be read next. */
  covers(next: LogIndex): boolean {
    if (!this.#hasStartTerm) return next === this.#startIndex + 1;
    return next >= this.#entries.firstIndex() && next <= this.nextIndex;
  }

  /** Adds entries that start at `nextIndex`. */
  add(entries: readonly Entry[]): void {
    if (!this.#hasStartTerm) this.#start(entries[0].term);
    this.#entries.append(entries);
  }

  /** Drops the entries up to `match`. */
  acknowledge(match: LogIndex): void {
    if (this.#hasStartTerm) this.#entries.compact(Math.min(match, this.#entries.lastIndex()));
  }

  /** Returns the buffered entries from `next`, which the buffer must cover. */
  entriesFrom(next: LogIndex, maxBytes: number): CompactedEntries | "pending" {
    if (!this.#hasStartTerm) return "pending";
    const entries = this.#entries.entries(next, this.nextIndex, maxBytes)!;
    return { prevTerm: this.#entries.term(next - 1), entries };
  }

  #start(term: Term): void {
    const metadata = { index: this.#startIndex, term, confState: EMPTY_CONF_STATE };
    this.#entries.applySnapshot({ data: NO_DATA, metadata });
    this.#hasStartTerm = true;
  }
}
