// The watch history of a partition: a ring buffer of its latest changes, bounded in count and
// bytes.
//
// The history is replicated state, so what it retains depends only on the log (invariant:
// replicated-watch-history). Events are not copied. The ring holds the addresses of records and
// tombstones in the record heap, and pins their pages.

import type { Revision } from "../base/ids.ts";
import { Feature, Level } from "../base/levels.ts";
import {
  HISTORY_BYTES_MAX,
  HISTORY_EVENT_BYTES_MAX,
  HISTORY_EVENTS_MAX,
  WATCH_EXAMINED_MAX,
} from "../base/limits.ts";
import { DroppedKeys } from "./dropped_keys.ts";
import { HistoryNotes, measureNoteBytes } from "./history_notes.ts";
import type { RecordAddress, RecordHeap } from "./records/record_heap.ts";
import { CowUint32Array } from "./records/cow_uint32_array.ts";
import type { Key, WatchEvent, WatchFilter } from "./types.ts";
import { storedLength } from "./value.ts";
import { toWallTimeMs } from "./wall_time.ts";
import { isAfter, type WatchPosition, WHOLE_REVISION } from "./watch_position.ts";

/** Fixed cost of an event, in addition to its key and value. */
const EVENT_OVERHEAD_BYTES = 64;
/** Share of the history's capacity after which watchers get a new cursor. */
const REFRESH_SHARE = 1 / 4;

/** Limits of one read of the history. */
export interface HistoryBounds {
  readonly eventsMax: number;
  /** Maximum number of events examined, whether or not they match the filter. */
  readonly examinedMax: number;
  /** Size of keys and values at which the read ends, after the event that reaches it. */
  readonly sizeBytesMax: number;
}

/** Result of one bounded read. */
export interface HistoryBatch {
  readonly events: WatchEvent[];
  /**
   * Position of the last event examined, or undefined if the read reached the end of the history.
   */
  readonly resume: WatchPosition | undefined;
}

/** Returns whether `filter` matches `key`. */
export function matchesFilter(filter: WatchFilter, key: Key): boolean {
  return filter.kind === "key" ? key === filter.key : key.startsWith(filter.prefix);
}

/** The retained events, and the position of the newest dropped event. */
export class WatchHistory {
  readonly #heap: RecordHeap;
  /**
   * Ring of up to `HISTORY_EVENTS_MAX` pairs of record address and sub-index. It holds `#count`
   * pairs starting at `#first`, in strictly ascending order of position.
   */
  #ring: CowUint32Array;
  #first = 0;
  #count = 0;
  /** Serial number of the oldest event. It is not replicated, and only locates the notes. */
  #firstSerial = 0;
  #notes = new HistoryNotes();
  #sizeBytes = 0;
  /** Part of `#sizeBytes` by which single events exceed `HISTORY_EVENT_BYTES_MAX`. */
  #oversizeBytes = 0;
  #floorRevision: Revision = 0;
  #floorSubIndex = 0;
  #refreshRevision: Revision = 0;
  /** Share of the capacity that the events after `#refreshRevision` take, or a little more. */
  #shareSinceRefresh = 0;
  /** Summary of the events up to the floor. A snapshot's decoder replaces it. */
  droppedKeys = new DroppedKeys();

  /** @param heap the heap that contains the records passed to `append` */
  constructor(heap: RecordHeap, ring = new CowUint32Array()) {
    this.#heap = heap;
    this.#ring = ring;
  }

  get count(): number {
    return this.#count;
  }

  /** Accounted size of the retained events. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The part of `sizeBytes` that is outside the record heap. */
  get notesBytes(): number {
    return this.#notes.sizeBytes;
  }

  /** Position of the newest dropped event. */
  get floor(): WatchPosition {
    return { revision: this.#floorRevision, subIndex: this.#floorSubIndex };
  }

  /** Revision of `floor`. */
  get floorRevision(): Revision {
    return this.#floorRevision;
  }

  /**
   * Revision before which a cursor is due for a refresh (invariant: fresh-cursors). It is not
   * replicated.
   */
  get refreshRevision(): Revision {
    return this.#refreshRevision;
  }

  /**
   * Returns an isolated copy. `heap` must be a clone of this history's heap, taken at the same
   * time.
   */
  clone(heap: RecordHeap): WatchHistory {
    const copy = new WatchHistory(heap, this.#ring.clone());
    copy.#first = this.#first;
    copy.#count = this.#count;
    copy.#firstSerial = this.#firstSerial;
    copy.#notes = this.#notes.clone();
    copy.#sizeBytes = this.#sizeBytes;
    copy.#oversizeBytes = this.#oversizeBytes;
    copy.#floorRevision = this.#floorRevision;
    copy.#floorSubIndex = this.#floorSubIndex;
    copy.droppedKeys = this.droppedKeys.clone();
    return copy;
  }

  /** Restores the floor from a snapshot. Call it before the first `append`. */
  resetFloor(floor: WatchPosition): void {
    this.#floorRevision = floor.revision;
    this.#floorSubIndex = floor.subIndex;
  }

  /** Appends the change at `address`, and drops the oldest events beyond the limits of `level`. */
  append(address: RecordAddress, subIndex: number, level: number, redisEvents?: string): void {
    if (this.#count === HISTORY_EVENTS_MAX) this.#dropFirst(level);
    if (redisEvents !== undefined) this.#notes.push(this.#firstSerial + this.#count, redisEvents);
    const at = 2 * ((this.#first + this.#count) % HISTORY_EVENTS_MAX);
    this.#ring.set(at, address);
    this.#ring.set(at + 1, subIndex);
    this.#heap.pin(address);
    this.#count++;
    const sizeBytes = this.#account(address, redisEvents, 1);
    this.#shareSinceRefresh += Math.max(1 / HISTORY_EVENTS_MAX, sizeBytes / HISTORY_BYTES_MAX);
    if (this.#shareSinceRefresh >= REFRESH_SHARE) {
      this.#shareSinceRefresh = 0;
      this.#refreshRevision = this.#revisionOf(this.#count - 1);
    }
    while (this.#sizeBytes > HISTORY_BYTES_MAX && this.#count > 1) {
      const countedBytes = this.#sizeBytes - this.#oversizeBytes;
      if (level >= Level.Unattended && countedBytes <= HISTORY_BYTES_MAX) return;
      this.#dropFirst(level);
    }
  }

  /** Drops up to `limit` of the oldest events, until the rest take at most `sizeBytes`. */
  trim(sizeBytes: number, limit: number, level: number): void {
    for (let i = 0; i < limit && this.#count > 0 && this.#sizeBytes > sizeBytes; i++) {
      this.#dropFirst(level);
    }
    if (this.#count > 0) return;
    // A ring that has wrapped around takes 512 KiB even when empty, so it is released.
    this.#ring = new CowUint32Array();
    this.#first = 0;
  }

  /** Adds the size of the event at `address` to the totals, or subtracts it. Returns the size. */
  #account(address: RecordAddress, note: string | undefined, sign: 1 | -1): number {
    const page = this.#heap.pageOf(address);
    const at = this.#heap.offsetOf(address);
    const value = page.removal(at) === undefined ? page.storedLength(page.valueAt(at)) : 0;
    const sizeBytes = EVENT_OVERHEAD_BYTES + page.keyLength(at) + value + measureNoteBytes(note);
    this.#sizeBytes += sign * sizeBytes;
    this.#oversizeBytes += sign * Math.max(0, sizeBytes - HISTORY_EVENT_BYTES_MAX);
    return sizeBytes;
  }

  #dropFirst(level: number): void {
    const address = this.#addressAt(0);
    const previous = this.floor;
    this.#floorRevision = this.#revisionOf(0);
    this.#floorSubIndex = this.#subIndexOf(0);
    if (level >= Feature.droppedKeys) {
      const page = this.#heap.pageOf(address);
      const at = this.#heap.offsetOf(address);
      const keyAt = page.keyAt(at);
      this.droppedKeys.add(page.bytes, keyAt, keyAt + page.keyLength(at), this.floor, previous);
    }
    this.#account(address, this.#notes.shift(this.#firstSerial++), -1);
    this.#first = (this.#first + 1) % HISTORY_EVENTS_MAX;
    this.#count--;
    this.#heap.unpin(address);
  }

  /** Returns the record address of the event at index `i`, where 0 is the oldest. */
  #addressAt(i: number): RecordAddress {
    return this.#ring.get(2 * ((this.#first + i) % HISTORY_EVENTS_MAX));
  }

  #subIndexOf(i: number): number {
    return this.#ring.get(2 * ((this.#first + i) % HISTORY_EVENTS_MAX) + 1);
  }

  #revisionOf(i: number): Revision {
    const address = this.#addressAt(i);
    return this.#heap.pageOf(address).revision(this.#heap.offsetOf(address));
  }

  /** Yields all retained changes, oldest first. */
  *changes(): Generator<{ place: RecordAddress; subIndex: number; redisEvents?: string }> {
    for (let i = 0; i < this.#count; i++) {
      const redisEvents = this.#notes.find(this.#firstSerial + i);
      yield { place: this.#addressAt(i), subIndex: this.#subIndexOf(i), redisEvents };
    }
  }

  /** Decodes the change at `address` into an event. `wallDeadlineMs` needs the offset. */
  eventAt(address: RecordAddress, subIndex: number, wallOffsetMs?: number): WatchEvent {
    const page = this.#heap.pageOf(address);
    const at = this.#heap.offsetOf(address);
    const removed = page.removal(at);
    if (removed !== undefined) {
      const [revision, key] = [page.revision(at), page.key(at)];
      return removed === "evict"
        ? { revision, subIndex, kind: "delete", key, evicted: true }
        : { revision, subIndex, kind: removed, key };
    }
    const record = this.#heap.record(address);
    const { key, value, contentType, revision, createRevision, expiresAtMs } = record;
    const event: WatchEvent = {
      revision,
      subIndex,
      kind: "put",
      key,
      value,
      contentType,
      createRevision,
      expiresAtMs,
    };
    if (wallOffsetMs === undefined || !record.isAbsolute) return event;
    return { ...event, wallDeadlineMs: toWallTimeMs(expiresAtMs!, wallOffsetMs) };
  }

  /**
   * Returns the events after `position` that match `filter`, oldest first and within `bounds`.
   * Returns undefined if such an event may have been dropped (invariant: dropped-keys).
   */
  read(
    position: WatchPosition,
    filter: WatchFilter,
    bounds: HistoryBounds,
    wallOffsetMs = 0,
  ): HistoryBatch | undefined {
    if (isAfter(this.floor, position) && this.droppedKeys.mayMatch(filter, position)) {
      return undefined;
    }
    const events: WatchEvent[] = [];
    let examined = 0;
    let sizeBytes = 0;
    let resume = position;
    for (let i = this.#firstAfter(position); i < this.#count; i++) {
      // Reach: WATCH_BATCH_EVENTS_MAX, WATCH_BATCH_SIZE_BYTES_MAX, WATCH_EXAMINED_MAX
      if (
        events.length >= bounds.eventsMax || examined >= bounds.examinedMax ||
        sizeBytes >= bounds.sizeBytesMax
      ) return { events, resume };
      examined++;
      resume = { revision: this.#revisionOf(i), subIndex: this.#subIndexOf(i) };
      const address = this.#addressAt(i);
      const key = this.#heap.pageOf(address).key(this.#heap.offsetOf(address));
      if (!matchesFilter(filter, key)) continue;
      const event = this.eventAt(address, resume.subIndex, wallOffsetMs);
      const redisEvents = this.#notes.find(this.#firstSerial + i);
      events.push(redisEvents === undefined ? event : { ...event, redisEvents });
      sizeBytes += key.length + storedLength(event.value ?? "") + (redisEvents?.length ?? 0);
    }
    return { events, resume: undefined };
  }

  /** Estimates the fraction of the history's capacity that the events after `position` take. */
  measureLag(position: WatchPosition): number {
    if (this.#count === 0) return 0;
    const fill = Math.max(this.#count / HISTORY_EVENTS_MAX, this.#sizeBytes / HISTORY_BYTES_MAX);
    return Math.min(1, fill) * (this.#count - this.#firstAfter(position)) / this.#count;
  }

  /**
   * Returns whether any of `keys` may have changed after `revision`. Conservatively returns true if
   * the history does not reach back that far, or has too many events to examine.
   */
  mayHaveChanged(keys: Pick<ReadonlySet<Key>, "has">, revision: Revision): boolean {
    if (revision < this.#floorRevision) return true;
    const first = this.#firstAfter({ revision, subIndex: WHOLE_REVISION });
    if (this.#count - first > WATCH_EXAMINED_MAX) return true;
    for (let i = first; i < this.#count; i++) {
      const address = this.#addressAt(i);
      if (keys.has(this.#heap.pageOf(address).key(this.#heap.offsetOf(address)))) return true;
    }
    return false;
  }

  /**
   * Returns whether `key` may have been put after `revision`, which includes too short a history.
   */
  mayHavePut(key: Key, revision: Revision): boolean {
    if (revision < this.#floorRevision) return true;
    for (
      let i = this.#firstAfter({ revision, subIndex: WHOLE_REVISION });
      i < this.#count;
      i++
    ) {
      const address = this.#addressAt(i);
      const page = this.#heap.pageOf(address);
      const at = this.#heap.offsetOf(address);
      // This loop may scan the entire history. Comparing lengths first avoids decoding most keys.
      if (page.keyLength(at) !== key.length || page.removal(at) !== undefined) continue;
      if (page.key(at) === key) return true;
    }
    return false;
  }

  /**
   * Returns whether a selected key may have been put or removed after `revision`, other than by its
   * expiry. That includes too short a history.
   */
  mayHaveWritten(selects: (key: Key) => boolean, revision: Revision): boolean {
    if (revision < this.#floorRevision) return true;
    for (let i = this.#firstAfter({ revision, subIndex: WHOLE_REVISION }); i < this.#count; i++) {
      const address = this.#addressAt(i);
      const page = this.#heap.pageOf(address);
      const at = this.#heap.offsetOf(address);
      if (page.removal(at) !== "expire" && selects(page.key(at))) return true;
    }
    return false;
  }

  /** Returns whether `key` changes again after `position` within the same revision. */
  changesAgain(key: Key, position: WatchPosition): boolean {
    for (let i = this.#firstAfter(position); i < this.#count; i++) {
      if (this.#revisionOf(i) !== position.revision) return false;
      const address = this.#addressAt(i);
      if (this.#heap.pageOf(address).key(this.#heap.offsetOf(address)) === key) return true;
    }
    return false;
  }

  /** Returns the index of the first event after `position`, or `#count` if there is none. */
  #firstAfter({ revision, subIndex }: WatchPosition): number {
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#revisionOf(middle);
      if (found > revision || (found === revision && this.#subIndexOf(middle) > subIndex)) {
        high = middle;
      } else low = middle + 1;
    }
    return low;
  }
}
