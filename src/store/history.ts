// The watch history of a partition: its latest changes in order, bounded in events and bytes (RULES 22).
// Replicated state: what is kept and what is dropped depends on the log alone. The changes themselves are the
// records and removals in the partition's pages; this holds their places, and pins their pages.

import type { Revision } from "../base/ids.ts";
import { HISTORY_BYTES_MAX, HISTORY_EVENTS_MAX, WATCH_EXAMINED_MAX } from "../base/limits.ts";
import type { Place, RecordHeap } from "./records/record_heap.ts";
import { SharedWords } from "./entries/shared_words.ts";
import type { Key, WatchEvent, WatchFilter } from "./types.ts";
import { storedLength } from "./value.ts";

/** What an event counts beside its key and value. */
const EVENT_OVERHEAD_BYTES = 64;

/** A place in the history: all changes up to and including it were seen. */
export interface WatchPosition {
  readonly revision: Revision;
  readonly subIndex: number;
}

/** Sub-index of a position after every change of its revision. */
export const WHOLE_REVISION = 0xffffffff;

/** What one read of the history is bounded by. */
export interface HistoryBounds {
  readonly eventsMax: number;
  /** Changes looked at, wanted or not. */
  readonly examinedMax: number;
  /** The read ends with the event whose key and value reach this size. */
  readonly sizeBytesMax: number;
}

/** One piece of the history. */
export interface HistoryPiece {
  readonly events: WatchEvent[];
  /** Everything up to it was looked at; undefined if everything kept was. */
  readonly resume: WatchPosition | undefined;
}

/** Whether `filter` wants changes of `key`. */
export function wants(filter: WatchFilter, key: Key): boolean {
  return filter.kind === "key" ? key === filter.key : key.startsWith(filter.prefix);
}

/** The latest changes and the position of the newest one that was dropped. */
export class History {
  readonly #heap: RecordHeap;
  /**
   * A ring of HISTORY_EVENTS_MAX pairs of place and sub-index; `#count` of them from `#first` on.
   * *Invariant:* positions ascend strictly.
   */
  #ring: SharedWords;
  #first = 0;
  #count = 0;
  #sizeBytes = 0;
  #floorRevision: Revision = 0;
  #floorSubIndex = 0;

  /** @param heap has what `append` is given */
  constructor(heap: RecordHeap, ring = new SharedWords()) {
    this.#heap = heap;
    this.#ring = ring;
  }

  get count(): number {
    return this.#count;
  }

  /** What the kept events count against the limit. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The newest dropped position: a watcher that has not seen it has missed a change. */
  get floor(): WatchPosition {
    return { revision: this.#floorRevision, subIndex: this.#floorSubIndex };
  }

  /** The revision of `floor`. */
  get floorRevision(): Revision {
    return this.#floorRevision;
  }

  /** A copy that later changes of either side do not touch; `heap` is a clone made in the same step. */
  clone(heap: RecordHeap): History {
    const copy = new History(heap, this.#ring.clone());
    copy.#first = this.#first;
    copy.#count = this.#count;
    copy.#sizeBytes = this.#sizeBytes;
    copy.#floorRevision = this.#floorRevision;
    copy.#floorSubIndex = this.#floorSubIndex;
    return copy;
  }

  /** Restores the floor when a history is rebuilt from an image, before the first append. */
  resetFloor(floor: WatchPosition): void {
    this.#floorRevision = floor.revision;
    this.#floorSubIndex = floor.subIndex;
  }

  /** Adds the change at `place`, later than all before, and drops what goes beyond the bounds. */
  append(place: Place, subIndex: number): void {
    if (this.#count === HISTORY_EVENTS_MAX) this.#dropFirst();
    const at = 2 * ((this.#first + this.#count) % HISTORY_EVENTS_MAX);
    this.#ring.set(at, place);
    this.#ring.set(at + 1, subIndex);
    this.#heap.pin(place);
    this.#count++;
    this.#sizeBytes += this.#sizeOf(place);
    while (this.#sizeBytes > HISTORY_BYTES_MAX && this.#count > 1) this.#dropFirst();
  }

  /** Drops the oldest changes, `limit` at most, until the others count no more than `sizeBytes`. */
  trim(sizeBytes: number, limit: number): void {
    for (let i = 0; i < limit && this.#count > 0 && this.#sizeBytes > sizeBytes; i++) {
      this.#dropFirst();
    }
    if (this.#count > 0) return;
    // A ring that has gone round takes half a megabyte, however little is in it.
    this.#ring = new SharedWords();
    this.#first = 0;
  }

  #sizeOf(place: Place): number {
    const page = this.#heap.pageOf(place);
    const at = this.#heap.offsetOf(place);
    const value = page.removal(at) === undefined ? page.storedLength(page.valueAt(at)) : 0;
    return EVENT_OVERHEAD_BYTES + page.keyLength(at) + value;
  }

  #dropFirst(): void {
    const place = this.#placeOf(0);
    this.#floorRevision = this.#revisionOf(0);
    this.#floorSubIndex = this.#subIndexOf(0);
    this.#sizeBytes -= this.#sizeOf(place);
    this.#first = (this.#first + 1) % HISTORY_EVENTS_MAX;
    this.#count--;
    this.#heap.unpin(place);
  }

  /** Of the change number `i` from the oldest on. */
  #placeOf(i: number): Place {
    return this.#ring.get(2 * ((this.#first + i) % HISTORY_EVENTS_MAX));
  }

  #subIndexOf(i: number): number {
    return this.#ring.get(2 * ((this.#first + i) % HISTORY_EVENTS_MAX) + 1);
  }

  #revisionOf(i: number): Revision {
    const place = this.#placeOf(i);
    return this.#heap.pageOf(place).revision(this.#heap.offsetOf(place));
  }

  /** Everything kept, oldest first. */
  *changes(): Generator<{ readonly place: Place; readonly subIndex: number }> {
    for (let i = 0; i < this.#count; i++) {
      yield { place: this.#placeOf(i), subIndex: this.#subIndexOf(i) };
    }
  }

  /** The event that watchers are shown for the change at `place`. */
  eventAt(place: Place, subIndex: number): WatchEvent {
    const page = this.#heap.pageOf(place);
    const at = this.#heap.offsetOf(place);
    const removed = page.removal(at);
    if (removed !== undefined) {
      return { revision: page.revision(at), subIndex, kind: removed, key: page.key(at) };
    }
    const { key, value, contentType, revision, createRevision, expiresAtMs } = this.#heap.record(
      place,
    );
    return {
      revision,
      subIndex,
      kind: "put",
      key,
      value,
      contentType,
      createRevision,
      expiresAtMs,
    };
  }

  /**
   * Up to `limit` events after `position`, oldest first; undefined if some of them are gone.
   */
  after(position: WatchPosition, limit: number): WatchEvent[] | undefined {
    const bounds = { eventsMax: limit, examinedMax: Infinity, sizeBytesMax: Infinity };
    return this.read(position, undefined, bounds)?.events;
  }

  /**
   * Events after `position` that `filter` wants (undefined: all), oldest first, as far as `bounds`
   * allow; undefined if some events after `position` are gone, wanted or not.
   */
  read(
    position: WatchPosition,
    filter: WatchFilter | undefined,
    bounds: HistoryBounds,
  ): HistoryPiece | undefined {
    const { revision, subIndex } = position;
    if (
      revision < this.#floorRevision ||
      (revision === this.#floorRevision && subIndex < this.#floorSubIndex)
    ) return undefined;
    const events: WatchEvent[] = [];
    let examined = 0;
    let sizeBytes = 0;
    let resume = position;
    for (let i = this.#firstAfter(position); i < this.#count; i++) {
      if (
        events.length >= bounds.eventsMax || examined >= bounds.examinedMax ||
        sizeBytes >= bounds.sizeBytesMax
      ) return { events, resume };
      examined++;
      resume = { revision: this.#revisionOf(i), subIndex: this.#subIndexOf(i) };
      const place = this.#placeOf(i);
      const key = this.#heap.pageOf(place).key(this.#heap.offsetOf(place));
      if (filter !== undefined && !wants(filter, key)) continue;
      const event = this.eventAt(place, resume.subIndex);
      events.push(event);
      sizeBytes += key.length + storedLength(event.value ?? "");
    }
    return { events, resume: undefined };
  }

  /**
   * Whether one of `keys` may have been changed after `revision`: also if that is no longer kept, or takes too long to
   * find out.
   */
  mayHaveChanged(keys: ReadonlySet<Key>, revision: Revision): boolean {
    if (revision < this.#floorRevision) return true;
    const first = this.#firstAfter({ revision, subIndex: WHOLE_REVISION });
    if (this.#count - first > WATCH_EXAMINED_MAX) return true;
    for (let i = first; i < this.#count; i++) {
      const place = this.#placeOf(i);
      if (keys.has(this.#heap.pageOf(place).key(this.#heap.offsetOf(place)))) return true;
    }
    return false;
  }

  /** Whether the key may have been set after `revision`: also if that is no longer kept. */
  mayHavePut(key: Key, revision: Revision): boolean {
    if (revision < this.#floorRevision) return true;
    for (
      let i = this.#firstAfter({ revision, subIndex: WHOLE_REVISION });
      i < this.#count;
      i++
    ) {
      const place = this.#placeOf(i);
      const page = this.#heap.pageOf(place);
      const at = this.#heap.offsetOf(place);
      // Lengths tell most keys apart, and a whole history has to be looked through in a moment.
      if (page.keyLength(at) !== key.length || page.removal(at) !== undefined) continue;
      if (page.key(at) === key) return true;
    }
    return false;
  }

  /** Whether `key` changes again after `position` within the same revision. */
  changesAgain(key: Key, position: WatchPosition): boolean {
    for (let i = this.#firstAfter(position); i < this.#count; i++) {
      if (this.#revisionOf(i) !== position.revision) return false;
      const place = this.#placeOf(i);
      if (this.#heap.pageOf(place).key(this.#heap.offsetOf(place)) === key) return true;
    }
    return false;
  }

  /** The number of the first change after `position`, `#count` if there is none. */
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
