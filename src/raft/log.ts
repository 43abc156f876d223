// The Raft log: stable storage overlaid with the unstable tail, plus the committed, applying and
// applied indexes. It only reads from storage, and its callers decide what to commit.
//
// Source: Raft §5.3. The applying index and its byte budget follow etcd-raft.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import { entriesSizeBytes, limitedEnd } from "./size.ts";
import { type Storage, UNKNOWN_TERM } from "./storage.ts";
import { type Entry, NO_ENTRIES, type Snapshot } from "./types.ts";
import { Unstable } from "./unstable.ts";

/** Index and term, which together identify an entry. */
interface EntryId {
  readonly index: LogIndex;
  readonly term: Term;
}

export class RaftLog {
  readonly #storage: Storage;
  readonly unstable: Unstable;
  /** Highest index known to be durable on a quorum. *Invariant:* it never decreases. */
  committed: LogIndex;
  /** Highest index emitted for applying. *Invariant:* applied <= applying <= committed. */
  #applying: LogIndex;
  /** Highest index reported as applied. */
  #applied: LogIndex;
  /** Maximum encoded size of entries emitted for applying but not yet reported as applied. */
  readonly #maxApplyingBytes: number;
  #applyingBytes = 0;
  #applyingPaused = false;

  /** Creates a log in which everything up to the stored snapshot is committed and applied. */
  constructor(storage: Storage, maxApplyingBytes: number) {
    assert(maxApplyingBytes > 0, "the budget for entries being applied must be positive");
    this.#storage = storage;
    this.#maxApplyingBytes = maxApplyingBytes;
    const covered = storage.firstIndex() - 1;
    this.unstable = new Unstable(storage.lastIndex() + 1);
    this.committed = covered;
    this.#applying = covered;
    this.#applied = covered;
  }

  get applied(): LogIndex {
    return this.#applied;
  }

  get applying(): LogIndex {
    return this.#applying;
  }

  firstIndex(): LogIndex {
    const snapshot = this.unstable.snapshot;
    return snapshot === null ? this.#storage.firstIndex() : snapshot.metadata.index + 1;
  }

  lastIndex(): LogIndex {
    // The unstable tail never contains index 0, so 0 means that it is empty.
    return this.unstable.lastIndex() || this.#storage.lastIndex();
  }

  lastTerm(): Term {
    const term = this.term(this.lastIndex());
    assert(term !== UNKNOWN_TERM, "the last entry's term must be known");
    return term;
  }

  /** Returns the term at `index`, or `UNKNOWN_TERM` if it is compacted or past the end. */
  term(index: LogIndex): Term {
    const term = this.unstable.term(index);
    if (term !== UNKNOWN_TERM) return term;
    if (index + 1 < this.firstIndex() || index > this.lastIndex()) return UNKNOWN_TERM;
    return this.#storage.term(index);
  }

  matchTerm(index: LogIndex, term: Term): boolean {
    return this.term(index) === term && term !== UNKNOWN_TERM;
  }

  /** Returns true if a log ending at (index, term) is at least as up to date (Raft §5.4.1). */
  isUpToDate(index: LogIndex, term: Term): boolean {
    const lastTerm = this.lastTerm();
    return term > lastTerm || (term === lastTerm && index >= this.lastIndex());
  }

  /**
   * Appends the leader's entries after (prevIndex, prevTerm) and advances the commit index (Raft
   * §5.3). Returns the last index known to match the leader's log, or -1 if the previous entry does
   * not match.
   */
  maybeAppend(
    prevIndex: LogIndex,
    prevTerm: Term,
    entries: readonly Entry[],
    leaderCommit: LogIndex,
  ): LogIndex {
    if (!this.matchTerm(prevIndex, prevTerm)) return -1;
    const lastNew = prevIndex + entries.length;
    const conflict = this.#findConflict(entries);
    if (conflict >= 0) {
      const from = entries[conflict].index;
      assert(from === prevIndex + 1 + conflict, `entry ${from} is out of sequence in its message`);
      assert(from > this.committed, `entry ${from} conflicts with a committed entry`);
      this.append(conflict === 0 ? entries : entries.slice(conflict));
    }
    this.commitTo(Math.min(leaderCommit, lastNew));
    return lastNew;
  }

  /** Returns the array position of the first conflicting or missing entry, or -1 if all match. */
  #findConflict(entries: readonly Entry[]): number {
    if (entries.length > 0 && entries[0].index === this.lastIndex() + 1) return 0;
    for (let i = 0; i < entries.length; i++) {
      if (!this.matchTerm(entries[i].index, entries[i].term)) return i;
    }
    return -1;
  }

  /** Appends entries, overwriting any uncommitted entries at or after the first new index. */
  append(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const after = entries[0].index - 1;
    assert(after >= this.committed, `cannot overwrite committed entry ${after + 1}`);
    this.unstable.truncateAndAppend(entries);
  }

  /**
   * Estimates where this log last matches another log that contains (index, term). Returns the
   * highest entry at or below `index` whose term is at most `term`. An entry with an unknown term
   * also ends the search, and is returned with term 0.
   */
  findConflictByTerm(index: LogIndex, term: Term): EntryId {
    for (let at = index; at > 0; at--) {
      const ours = this.term(at);
      if (ours === UNKNOWN_TERM) return { index: at, term: 0 };
      if (ours <= term) return { index: at, term: ours };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: LogIndex): void {
    if (index <= this.committed) return;
    const last = this.lastIndex();
    assert(
      index <= last,
      `cannot commit ${index}: the log ends at ${last}. Was it corrupted, truncated or lost?`,
    );
    this.committed = index;
  }

  /**
   * Commits up to `index` if that entry has the given term (Raft §5.4.2). Returns true if the
   * commit index advanced.
   */
  maybeCommit(index: LogIndex, term: Term): boolean {
    if (index <= this.committed || term === 0 || this.term(index) !== term) return false;
    this.commitTo(index);
    return true;
  }

  /** Records that entries up to `index` are applied, and frees `sizeBytes` of the budget. */
  appliedTo(index: LogIndex, sizeBytes: number): void {
    assert(
      this.#applied <= index && index <= this.committed,
      `applied index ${index} is outside [${this.#applied}, ${this.committed}]`,
    );
    this.#applied = index;
    this.#applying = Math.max(this.#applying, index);
    this.#applyingBytes = Math.max(0, this.#applyingBytes - sizeBytes);
    this.#applyingPaused = this.#applyingBytes >= this.#maxApplyingBytes;
  }

  /** Records that entries up to `index` were emitted for applying. */
  acceptApplying(index: LogIndex, sizeBytes: number, allowUnstable: boolean): void {
    assert(index <= this.committed, `cannot apply ${index}: commit index is ${this.committed}`);
    this.#applying = index;
    this.#applyingBytes += sizeBytes;
    // Pause if the budget is exhausted or if it truncated this batch.
    // Reach: COMMITTED_SIZE_PER_READY_BYTES_MAX
    this.#applyingPaused = this.#applyingBytes >= this.#maxApplyingBytes ||
      index < this.#maxAppliable(allowUnstable);
  }

  #maxAppliable(allowUnstable: boolean): LogIndex {
    return allowUnstable ? this.committed : Math.min(this.committed, this.unstable.offset - 1);
  }

  /** Returns true if there are entries to apply. A pending snapshot must be installed first. */
  hasNextCommitted(allowUnstable: boolean): boolean {
    return !this.#applyingPaused && this.unstable.snapshot === null &&
      this.#applying < this.#maxAppliable(allowUnstable);
  }

  /**
   * Returns the next entries to apply, within the budget. Includes entries that are not yet durable
   * locally only if `allowUnstable` is true.
   */
  nextCommitted(allowUnstable: boolean): readonly Entry[] {
    if (!this.hasNextCommitted(allowUnstable)) return NO_ENTRIES;
    const budget = this.#maxApplyingBytes - this.#applyingBytes;
    const entries = this.slice(this.#applying + 1, this.#maxAppliable(allowUnstable) + 1, budget);
    assert(entries !== null, "entries that are not applied yet must not be compacted");
    return entries;
  }

  /** Returns a snapshot for replica `to`, or null if none is available yet. */
  snapshot(to: ReplicaId): Snapshot | null {
    return this.unstable.snapshot ?? this.#storage.snapshot(to);
  }

  /** Replaces the entire log with a snapshot. */
  restore(snapshot: Snapshot): void {
    this.committed = snapshot.metadata.index;
    this.unstable.restore(snapshot);
  }

  /** Returns the entries starting at `lo`, with the same limits as `slice`. */
  entriesFrom(lo: LogIndex, maxBytes: number): readonly Entry[] | null {
    const last = this.lastIndex();
    return lo > last ? NO_ENTRIES : this.slice(lo, last + 1, maxBytes);
  }

  /**
   * Returns the entries in `[lo, hi)`, limited to `maxBytes` but at least one. Returns null if `lo`
   * is compacted.
   */
  slice(lo: LogIndex, hi: LogIndex, maxBytes: number): readonly Entry[] | null {
    if (lo < this.firstIndex()) return null;
    assert(lo <= hi && hi <= this.lastIndex() + 1, `log slice [${lo}, ${hi}) is out of range`);
    if (lo === hi) return NO_ENTRIES;
    const offset = this.unstable.offset;
    if (lo >= offset) {
      const entries = this.unstable.slice(lo, hi);
      const end = limitedEnd(entries, 0, entries.length, maxBytes);
      return end === entries.length ? entries : entries.slice(0, end);
    }
    const cut = Math.min(hi, offset);
    const stable = this.#storage.entries(lo, cut, maxBytes);
    if (stable === null || hi <= offset || stable.length < cut - lo) return stable;
    const rest = maxBytes === Infinity ? Infinity : maxBytes - entriesSizeBytes(stable);
    if (rest <= 0) return stable;
    const unstable = this.unstable.slice(offset, hi);
    const end = limitedEnd(unstable, 0, unstable.length, rest);
    // `limitedEnd` always includes one entry, but here that entry is optional.
    if (end === 1 && entriesSizeBytes(unstable.slice(0, 1)) > rest) return stable;
    return stable.concat(end === unstable.length ? unstable : unstable.slice(0, end));
  }

  /** Calls `visit` for each entry in `[lo, hi)`, a page at a time, until it returns true. */
  some(lo: LogIndex, hi: LogIndex, visit: (entry: Entry) => boolean): boolean {
    while (lo < hi) {
      const page = this.slice(lo, hi, this.#maxApplyingBytes);
      assert(page !== null && page.length > 0, `cannot scan compacted entries from ${lo}`);
      if (page.some(visit)) return true;
      lo += page.length;
    }
    return false;
  }
}
