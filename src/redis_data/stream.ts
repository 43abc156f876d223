// Redis stream: an append-only sequence of entries with increasing IDs, its consumer groups, and
// the counters from which group lag is computed.

import {
  compareIds,
  countBefore,
  idAfter,
  indexOfId,
  type ItemsById,
  millisecondsOf,
  type StreamId,
  ZERO_ID,
} from "./stream_id.ts";
import { ConsumerGroup } from "./stream_group.ts";
import { readRange } from "./large_collections.ts";
import type { Steps } from "./steps.ts";
import { Cost, spend } from "./budget.ts";

export interface Entry {
  readonly id: StreamId;
  /** Field names. Never empty. */
  readonly fields: readonly string[];
  /** One value per field. */
  readonly values: readonly string[];
}

/** Trimming options of XADD and XTRIM. */
export interface Trimming {
  /** MAXLEN (a number) or MINID (an ID). */
  readonly keeps: number | StreamId;
  /** Granularity of trimming in entries; 1 for exact trimming. */
  readonly pieceLength: number;
  /** Size that limits the granularity further if the entries are large. */
  readonly pieceSizeBytes?: number;
  /** Maximum number of entries to remove. */
  readonly countMax: number;
}

/** Consumer groups by name. A `Map` is one. */
export interface Groups extends Iterable<[string, ConsumerGroup]> {
  readonly size: number;
  get(name: string): ConsumerGroup | undefined;
  has(name: string): boolean;
  set(name: string, group: ConsumerGroup): unknown;
  delete(name: string): boolean;
}

export class Stream {
  /** Entries in ID order. */
  readonly entries: ItemsById<Entry>;
  readonly groups: Groups;
  /** Last generated ID. Invariant: no entry has a greater ID. */
  last = ZERO_ID;
  /** Number of entries ever added. */
  added = 0;
  /** Greatest ID removed by XDEL. Trimming does not update it. */
  deleted = ZERO_ID;

  constructor(entries: ItemsById<Entry> = [], groups: Groups = new Map()) {
    this.entries = entries;
    this.groups = groups;
  }

  /**
   * Generates an ID from the time, or the successor of the last ID if that is greater. Returns
   * undefined if IDs are exhausted.
   */
  idAt(timeMs: number): StreamId | undefined {
    const id: StreamId = `${timeMs}-0`;
    return compareIds(id, this.last) > 0 ? id : idAfter(this.last);
  }

  /**
   * Generates the next ID with the given milliseconds part, or returns undefined if none exceeds
   * the last ID.
   */
  idWithin(milliseconds: string): StreamId | undefined {
    const next = idAfter(this.last);
    if (next !== undefined && millisecondsOf(next) === milliseconds) return next;
    const id: StreamId = `${milliseconds}-0`;
    return compareIds(id, this.last) > 0 ? id : undefined;
  }

  /** Appends an entry, whose ID must exceed the last ID. */
  add(entry: Entry): void {
    this.entries.splice(this.entries.length, 0, entry);
    this.last = entry.id;
    this.added++;
  }

  find(id: StreamId): Entry | undefined {
    const position = indexOfId(this.entries, id);
    return position === undefined ? undefined : this.entries.at(position);
  }

  /** Adds a group without consumers. No group must have that name. */
  addGroup(name: string, last: StreamId, read: number | undefined): ConsumerGroup {
    const group = new ConsumerGroup(last, read);
    this.groups.set(name, group);
    return group;
  }

  /**
   * Returns the index range [from, to) of the entries with IDs from `first` to `last` inclusive.
   */
  #placesOf(first: StreamId, last: StreamId): [from: number, to: number] {
    const to = countBefore(this.entries, last);
    return [
      countBefore(this.entries, first),
      this.entries.at(to)?.id === last ? to + 1 : to,
    ];
  }

  /** Returns up to `count` entries with IDs from `first` to `last` inclusive. */
  range(first: StreamId, last: StreamId, count = Infinity): Steps<Entry[]> {
    const [from, to] = this.#placesOf(first, last);
    return readRange(this.entries, from, Math.min(to, from + count));
  }

  /**
   * Works like `range`, but starts at the greatest ID and returns the entries in descending order.
   */
  *rangeDown(first: StreamId, last: StreamId, count = Infinity): Steps<Entry[]> {
    const [from, to] = this.#placesOf(first, last);
    return (yield* readRange(this.entries, Math.max(from, to - count), to)).reverse();
  }

  /** Deletes an entry. Returns false if it did not exist. */
  delete(id: StreamId): boolean {
    const position = indexOfId(this.entries, id);
    if (position === undefined) return false;
    if (Array.isArray(this.entries)) spend(Cost.search + this.entries.length * Cost.copiedByte);
    this.entries.splice(position, 1);
    if (compareIds(id, this.deleted) > 0) this.deleted = id;
    return true;
  }

  /** Returns roughly the mean size of the values of an entry, and at least 1. */
  protected estimateEntryBytes(): number {
    const entries = this.entries.slice();
    let sizeBytes = 0;
    for (const { values } of entries) {
      spend(values.length * Cost.step);
      for (const { length } of values) sizeBytes += length + 1;
    }
    return sizeBytes / entries.length;
  }

  /** Removes the oldest entries and returns their number. */
  trim(trimming: Trimming): number {
    const { keeps, pieceSizeBytes, countMax } = trimming;
    const { length } = this.entries;
    const due = typeof keeps === "number" ? length - keeps : countBefore(this.entries, keeps);
    if (due <= 0) return 0;
    const fitting = pieceSizeBytes === undefined
      ? Infinity
      : Math.floor(pieceSizeBytes / this.estimateEntryBytes());
    const pieceLength = Math.max(1, Math.min(trimming.pieceLength, fitting));
    let count = 0;
    // Chunks are aligned to the first entry ever added, so the oldest chunk may be partial.
    let next = pieceLength - (this.added - length) % pieceLength;
    while (count < due) {
      const end = Math.min(next, length);
      if (end > due || end > countMax) break;
      count = end;
      next += pieceLength;
    }
    this.entries.splice(0, count);
    return count;
  }

  // ---------------------------------------------------------------------------- group progress

  /** Returns whether XDEL may have removed entries at or after `id`. */
  #hasGapsFrom(id: StreamId): boolean {
    if (this.entries.length === 0 || this.deleted === ZERO_ID) return false;
    return compareIds(this.entries.at(0)!.id, this.deleted) <= 0 &&
      compareIds(id, this.deleted) <= 0;
  }

  /**
   * Returns the number of entries ever added up to and including `id`, or undefined if that is
   * unknown.
   */
  #countThrough(id: StreamId): number | undefined {
    const { entries, added, last, deleted } = this;
    if (added === 0) return 0;
    const order = compareIds(id, last);
    if (order === 0 || (order < 0 && entries.length === 0)) return added;
    if (order > 0) return undefined;
    const first = entries.at(0)!.id;
    const isWhole = deleted === ZERO_ID || compareIds(deleted, first) < 0;
    const position = compareIds(id, first);
    if (!isWhole || position > 0) return undefined;
    return added - entries.length + (position === 0 ? 1 : 0);
  }

  /** Advances a group's position to a newly delivered entry. Earlier IDs are ignored. */
  advance(group: ConsumerGroup, id: StreamId): void {
    if (compareIds(id, group.last) <= 0) return;
    if (group.read !== undefined && !this.#hasGapsFrom(id)) group.read++;
    else if (this.added > 0) group.read = this.#countThrough(id);
    group.last = id;
  }

  /**
   * Returns the number of entries not yet delivered to a group, or undefined if that is unknown.
   */
  lagOf(group: ConsumerGroup): number | undefined {
    if (this.added === 0) return 0;
    const read = group.read !== undefined && !this.#hasGapsFrom(group.last)
      ? group.read
      : this.#countThrough(group.last);
    return read === undefined ? undefined : this.added - read;
  }
}
