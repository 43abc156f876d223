// The versioned ordered map of a partition: records in pages, found by key, in the order of their keys, and by
// due time. Keeps the three in step; knows nothing of commands, logs or time beyond the comparison it is asked
// for.
//
// A key has a slot, a number, for as long as it exists. The table of places says where the record of a slot
// stands now; the order of the keys, the order of what expires, and the hash table hold slots. So a replaced
// value changes one word, and the three change only when keys, or expiries, come or go.

import { assert } from "../../base/assert.ts";
import { copyRange, copyWords, latin1FromRange, writeLatin1 } from "../../base/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { VALUE_SIZE_BYTES_MAX_HARD } from "../../base/limits.ts";
import { Cleaner } from "./cleaner.ts";
import { numberOfType, numberOfTypeAt } from "../entries/content_types.ts";
import { KeyProbe } from "./key_probe.ts";
import { KeyTable, NO_SLOT } from "./key_table.ts";
import { changeText, type ListsChange } from "../long/change.ts";
import { CountedLists, type Lists } from "../long/edits.ts";
import { listsSizeBytes, LongValues, type VersionKeeper } from "../long/long_values.ts";
import { PAGES_MAX, type Place, RecordHeap, type Stream } from "./record_heap.ts";
import { checkKeyLength, EXPIRY_SIZE_BYTES, headSize, type StoredRecord } from "./record_page.ts";
import { SharedWords } from "../entries/shared_words.ts";
import { SlotOrder } from "./slot_order.ts";
import { TableFill } from "./table_fill.ts";
import type { Key, PartitionTimeMs } from "../types.ts";
import {
  type CommandValue,
  encodedLengthAt,
  encodedValueLength,
  isLong,
  isLongAt,
  LONG_MARK,
  type StoredValue,
  writeEncodedValue,
} from "../value.ts";

export { StoredRecord } from "./record_page.ts";

/** What a record is made of. */
export interface NewRecord {
  readonly key: Key;
  readonly value: CommandValue | StoredValue;
  readonly contentType: string;
  readonly revision: Revision;
  readonly createRevision: Revision;
  readonly expiresAtMs: PartitionTimeMs | undefined;
}

/** A put where it stands in an entry or an image. */
export interface EncodedPut {
  readonly bytes: Uint8Array;
  /** On `bytes`, of an image: a view for a single put would cost more than it saves. */
  readonly view?: DataView;
  readonly keyAt: number;
  readonly keyLength: number;
  readonly typeAt: number;
  readonly typeLength: number;
  /** In the form of value.ts, codec byte and lengths included. */
  readonly valueAt: number;
  readonly revision: Revision;
  readonly createRevision: Revision;
  readonly expiresAtMs: PartitionTimeMs | undefined;
}

/** Scratch for keys: one look-up is done before the next begins, in whichever table. */
const probe = new KeyProbe();
/** The same for the order of expiries, which sorts by expiry and key as they stand in the record. */
const dueProbe = new KeyProbe();

/**
 * The records of a partition, expired ones that are not reaped yet included.
 *
 * *Contract:* one owner changes them, in the order of the log. What `get`, `due` and `range`
 * return stays as it was until the next entry begins, of a clone until that is released; what is kept
 * for longer is copied (`view`). Nothing that a caller can see depends on how or in which order
 * records came to be kept, only on which they are.
 */
export class Records {
  /** Shared with the watch history, which names records and removals in it. */
  readonly heap: RecordHeap;
  /**
   * The items of long values. *Invariant:* exactly the keys have lists whose records hold the mark of a long value. Lists
   * end in one place (RULES 71), `#endLists`, whatever replaces or removes the record.
   */
  readonly #long: LongValues;
  /** Slot -> place; 0: the slot is free. */
  readonly #places: SharedWords;
  readonly #table: KeyTable;
  readonly #order: SlotOrder;
  /** *Invariant:* exactly the slots of records that have an expiry. */
  readonly #due: SlotOrder;
  readonly #cleaner: Cleaner;
  /** While records of an image are appended. */
  #fill: TableFill | undefined;
  /** Slots that were given back, the latest last. */
  readonly #free: SharedWords;
  #freeCount = 0;
  #slotCount = 0;

  constructor(from?: Records) {
    const matches = (slot: number) => {
      const place = this.#places.get(slot);
      return probe.matches(this.heap.pageOf(place), this.heap.offsetOf(place));
    };
    const keyOf = (slot: number, into: KeyProbe) => this.#pointAtKey(this.#places.get(slot), into);
    const dueOf = (slot: number, into: KeyProbe) => this.#pointAtDue(this.#places.get(slot), into);
    this.heap = from ? from.heap.clone() : new RecordHeap();
    this.#long = from ? from.#long.clone() : new LongValues();
    this.#places = from ? from.#places.clone() : new SharedWords();
    this.#free = from ? from.#free.clone() : new SharedWords();
    this.#table = from ? from.#table.clone(matches) : new KeyTable(matches);
    this.#order = from ? from.#order.clone(keyOf) : new SlotOrder(keyOf);
    this.#due = from ? from.#due.clone(dueOf) : new SlotOrder(dueOf);
    this.#freeCount = from ? from.#freeCount : 0;
    this.#slotCount = from ? from.#slotCount : 0;
    this.#cleaner = new Cleaner(this.heap, this.#places);
  }

  /** A copy that later changes of either side do not touch. Costs microseconds. */
  clone(): Records {
    return new Records(this);
  }

  /** Ends a clone, which is not looked at any more: the pages that it held may be used again. */
  release(): void {
    this.heap.release();
    this.#long.release();
  }

  /** Of a clone: memory that is there for it alone. */
  get outlivedBytes(): number {
    return this.heap.outlivedBytes + this.#long.outlivedBytes;
  }

  #pointAtKey(place: Place, into: KeyProbe): void {
    const page = this.heap.pageOf(place);
    const at = this.heap.offsetOf(place);
    into.take(page.bytes, page.keyAt(at), page.keyLength(at));
  }

  /** Expiry and key, of a record that has an expiry. */
  #pointAtDue(place: Place, into: KeyProbe): void {
    const page = this.heap.pageOf(place);
    const at = this.heap.offsetOf(place);
    into.take(
      page.bytes,
      page.keyAt(at) - EXPIRY_SIZE_BYTES,
      EXPIRY_SIZE_BYTES + page.keyLength(at),
    );
  }

  get size(): number {
    return this.#order.size;
  }

  /** Memory of pages, tables and lists, what clones share included. */
  get sizeBytes(): number {
    return this.heap.heldBytes + this.#long.sizeBytes + this.#places.sizeBytes +
      this.#free.sizeBytes +
      this.#table.sizeBytes + this.#order.sizeBytes + this.#due.sizeBytes;
  }

  /** Part of the pages that a partition can have which are in use; at 1 the next record ends the process. */
  get pageFill(): number {
    return this.heap.pageCount / (PAGES_MAX - 1);
  }

  /**
   * Gives back room that replaced and removed records left, looking at `sizeBytes` of them at most. False when no more is
   * to be had.
   */
  tidy(sizeBytes: number): boolean {
    const hasMore = this.#cleaner.tidy(sizeBytes);
    if (!hasMore) this.heap.dropSpare();
    return hasMore;
  }

  // ---------------------------------------------------------------------------------------- reading

  get(key: Key): StoredRecord | undefined {
    probe.takeKey(key);
    const place = this.#findProbe(probe.hash());
    return place === 0 ? undefined : this.heap.record(place, key);
  }

  /** The items of a key's long value (long/draft.ts); undefined if it has none. They change with the next entry. */
  lists(key: Key): Lists | undefined {
    return this.#long.get(key);
  }

  /** Bytes of key and value as readers are shown them, about. */
  sizeOf(record: StoredRecord): number {
    const lists = this.#long.size === 0 ? undefined : this.#long.get(record.key);
    if (lists === undefined) return record.sizeBytes;
    // No document is longer.
    return record.sizeBytes + Math.min(listsSizeBytes(lists), VALUE_SIZE_BYTES_MAX_HARD);
  }

  /** How many long values there are. */
  get longCount(): number {
    return this.#long.size;
  }

  /** The place of the record whose key stands in `bytes`; 0 without one. */
  find(bytes: Uint8Array, at: number, length: number): Place {
    probe.take(bytes, at, length);
    this.#look();
    return this.#previous;
  }

  #findProbe(hash: number): Place {
    const slot = this.#slotOf(hash);
    return slot === NO_SLOT ? 0 : this.#places.get(slot);
  }

  #slotOf(hash: number): number {
    const slot = this.#table.find(hash);
    if (slot !== NO_SLOT || !this.#table.mayMiss(hash)) return slot;
    return this.#order.find(probe) ?? NO_SLOT;
  }

  /** Records in [start, end) in byte order, or its reverse; `end` undefined means no bound. They must
   * not change while the iterator is in use: clone first. */
  *range(start: Key, end: Key | undefined, reverse = false): Generator<StoredRecord> {
    for (const place of this.places(start, end, reverse)) yield this.heap.record(place);
  }

  /** The same as places. */
  *places(start: Key, end: Key | undefined, reverse = false): Generator<Place> {
    const bound = reverse ? start : end;
    // Not the shared probe: other look-ups use that between two steps.
    const last = new KeyProbe();
    if (bound !== undefined) last.takeKey(bound);
    if (!reverse) probe.takeKey(start);
    else if (end !== undefined) probe.takeKey(end);
    const slots = reverse
      ? this.#order.before(end === undefined ? undefined : probe)
      : this.#order.from(probe);
    const key = new KeyProbe();
    for (const slot of slots) {
      const place = this.#places.get(slot);
      if (bound !== undefined) {
        this.#pointAtKey(place, key);
        const order = last.compare(key);
        if (reverse ? order > 0 : order <= 0) return;
      }
      yield place;
    }
  }

  /** When the next record expires, reaped or not; undefined if none does. */
  nextDueMs(): PartitionTimeMs | undefined {
    const first = this.#due.first();
    if (first === undefined) return undefined;
    return this.expiryAt(this.#places.get(first));
  }

  /** Records that expired at or before `timeMs`, by (expiry, key). The map must not change meanwhile. */
  *due(timeMs: PartitionTimeMs): Generator<StoredRecord> {
    probe.takeKey("");
    for (const slot of this.#due.from(probe)) {
      const record = this.heap.record(this.#places.get(slot));
      if (record.expiresAtMs! > timeMs) return;
      yield record;
    }
  }

  createRevisionAt(place: Place): Revision {
    return this.heap.pageOf(place).createRevision(this.heap.offsetOf(place));
  }

  /** 0 without an expiry. */
  expiryAt(place: Place): PartitionTimeMs {
    return this.heap.pageOf(place).expiry(this.heap.offsetOf(place));
  }

  /** Whether the record at `place` is the one that the table has for its key. */
  isCurrent(place: Place): boolean {
    const slot = this.heap.pageOf(place).slot(this.heap.offsetOf(place));
    return this.#places.get(slot) === place;
  }

  // --------------------------------------------------------------------------------------- changing

  /** Inserts the record, or replaces the one with its key. Returns where it stands, for the history. */
  set(record: NewRecord): Place {
    probe.takeKey(record.key);
    this.#begin();
    this.#writeNew(record);
    if (!isLong(record.value)) this.#endLists(this.#previous);
    return this.#finish(record.expiresAtMs);
  }

  /**
   * Changes the items of a long value. `record` says all but its value. Returns the place of what the history keeps, and
   * has to name at once: the change, which the record itself does not hold.
   */
  setLists(record: Omit<NewRecord, "value">, change: ListsChange): Place {
    const { key } = record;
    const value = LONG_MARK;
    this.set({ ...record, value });
    if (change.kind === "move") this.#long.move(change.from, key);
    else {
      if (change.isNew) this.#long.begin(key);
      this.#long.edit(key, change.edits);
    }
    probe.takeKey(key);
    this.#slot = NO_SLOT;
    return this.#writeNew({ ...record, value: { long: changeText(change) } });
  }

  /** Writes a record with the probe's key. */
  #writeNew(record: NewRecord): Place {
    const { value, contentType, revision, createRevision, expiresAtMs } = record;
    const type = numberOfType(contentType);
    const typeLength = type === 0 ? 1 + contentType.length : 0;
    const length = typeLength + encodedValueLength(value);
    let at = this.#write(length, type, revision, createRevision, expiresAtMs, "changes");
    const { bytes } = this.heap.page;
    if (type === 0) {
      bytes[at] = contentType.length;
      writeLatin1(bytes, at + 1, contentType);
      at += typeLength;
    }
    writeEncodedValue(bytes, at, value);
    return this.#place;
  }

  /**
   * `set` for a put as it stands in an entry, whose key `find` looked for last: nothing is decoded, and no string is
   * made.
   */
  setFound(put: EncodedPut): Place {
    // Another key may have been read meanwhile.
    probe.take(put.bytes, put.keyAt, put.keyLength);
    if (this.#slot === NO_SLOT) this.#slot = this.#newSlot();
    this.#writePut(put, "changes");
    this.#endLists(this.#previous);
    return this.#finish(put.expiresAtMs);
  }

  /** Prepares for about `count` keys in all. */
  reserve(count: number): void {
    this.#table.reserve(count);
  }

  /** Adds a record of an image, in which keys ascend: 0, with nothing done, if this one does not. */
  append(put: EncodedPut): Place {
    probe.take(put.bytes, put.keyAt, put.keyLength);
    const slot = this.#slot = this.#newSlot();
    if (!this.#order.append(probe, slot)) return 0;
    const place = this.#writePut(put, "moved");
    if (isLongAt(put.bytes, put.valueAt)) {
      this.#long.begin(latin1FromRange(put.bytes, put.keyAt, put.keyAt + put.keyLength));
    }
    this.heap.holdReserved(place);
    this.#places.set(slot, place);
    (this.#fill ??= new TableFill(this.#table)).add(probe.hash(), slot);
    if (put.expiresAtMs !== undefined) this.#addDue(place, slot);
    return place;
  }

  /** Ends a run of `append`: nothing may be looked for before. */
  appended(): void {
    this.#fill?.flush();
    this.#fill = undefined;
  }

  /** Adds items of an image to a long value. False, with nothing done, if the edits can't be made. */
  restoreItems(key: Key, edits: Uint8Array): boolean {
    const lists = this.#long.get(key);
    if (lists === undefined || !new CountedLists(lists).take(edits)) return false;
    this.#long.edit(key, edits);
    return true;
  }

  /** Has `keeper` told of the changes of long values from now on. */
  keepVersions(keeper: VersionKeeper): void {
    this.#long.keeper = keeper;
  }

  /** Returns the lists of a long value as they are now. Later edits leave them unchanged. */
  freezeLists(key: Key): Lists {
    return this.#long.freeze(key);
  }

  /** By key. */
  longValues(): Iterable<readonly [Key, Lists]> {
    return this.#long.all();
  }

  /** Writes a put that the history names and that was replaced since, as an image has it. */
  writePast(put: EncodedPut): Place {
    probe.take(put.bytes, put.keyAt, put.keyLength);
    this.#slot = NO_SLOT;
    return this.#writePut(put, "changes");
  }

  /** Writes a record with the probe's key, which is the put's. */
  #writePut(put: EncodedPut, stream: Stream): Place {
    const { bytes: from, typeAt, typeLength, valueAt, revision, createRevision, expiresAtMs } = put;
    const type = numberOfTypeAt(from, typeAt, typeLength);
    const valueLength = encodedLengthAt(from, valueAt);
    const length = valueLength + (type === 0 ? 1 + typeLength : 0);
    let at = this.#write(length, type, revision, createRevision, expiresAtMs, stream);
    const { bytes } = this.heap.page;
    if (type === 0) {
      bytes[at++] = typeLength;
      copyRange(from, typeAt, typeAt + typeLength, bytes, at);
      at += typeLength;
    }
    if (put.view) copyWords(put.view, valueAt, valueAt + valueLength, this.heap.page.view, at);
    else copyRange(from, valueAt, valueAt + valueLength, bytes, at);
    return this.#place;
  }

  // What was looked for last, and the put under way, until #finish.
  #hash = 0;
  #slot = 0;
  #place: Place = 0;
  #previous: Place = 0;

  /** Looks for the probe's key. */
  #look(): void {
    this.#hash = probe.hash();
    this.#slot = this.#slotOf(this.#hash);
    this.#previous = this.#slot === NO_SLOT ? 0 : this.#places.get(this.#slot);
  }

  /** The same; the key gets a slot if it has none. */
  #begin(): void {
    this.#look();
    if (this.#slot === NO_SLOT) this.#slot = this.#newSlot();
  }

  /** Writes all of a record with the probe's key but its last `length` bytes; returns where they go. */
  #write(
    length: number,
    type: number,
    revision: Revision,
    createRevision: Revision,
    expiresAtMs: PartitionTimeMs | undefined,
    stream: Stream,
  ): number {
    const keyLength = probe.length;
    checkKeyLength(keyLength);
    const head = headSize(createRevision !== revision, expiresAtMs !== undefined);
    this.#place = this.heap.reserve(head + keyLength + length, stream);
    const { page, at } = this.heap;
    const keyAt = page.writeHead(
      at,
      this.#slot,
      keyLength,
      type,
      revision,
      createRevision,
      expiresAtMs,
    );
    copyRange(probe.bytes, probe.at, probe.at + keyLength, page.bytes, keyAt);
    return keyAt + keyLength;
  }

  /** The record is written: the table names it from now on. */
  #finish(expiresAtMs: PartitionTimeMs | undefined): Place {
    const previous = this.#previous;
    const place = this.#place;
    const slot = this.#slot;
    const size = this.heap.hold(place);
    if (previous !== 0) this.#forgetDue(previous);
    this.#places.set(slot, place);
    if (previous === 0) {
      this.#table.insert(this.#hash, slot);
      this.#order.insert(probe, slot);
    } else this.heap.drop(previous);
    if (expiresAtMs !== undefined) this.#addDue(place, slot);
    this.#cleaner.work(size);
    return place;
  }

  /**
   * Removes the record with this key, which must be there. Returns the place of its removal, for the
   * history, which has to name it at once.
   */
  remove(key: Key, kind: "delete" | "expire", revision: Revision): Place {
    probe.takeKey(key);
    return this.removeFound(kind, revision);
  }

  /** `remove` for the key that `find` looked for last. */
  removeFound(kind: "delete" | "expire", revision: Revision): Place {
    const hash = probe.hash();
    const slot = this.#slotOf(hash);
    assert(slot !== NO_SLOT, "what is removed exists");
    const place = this.#places.get(slot);
    this.#forgetDue(place);
    this.#endLists(place);
    this.#order.remove(probe);
    this.#table.remove(hash, slot);
    this.#places.set(slot, 0);
    this.#slot = NO_SLOT;
    this.#previous = 0;
    this.#free.set(this.#freeCount++, slot);
    this.heap.drop(place);
    const { bytes, at, length } = probe;
    return this.heap.writeRemoval(bytes, at, length, kind === "expire", revision);
  }

  /** The lists of the record at `place`, if it has any, go with it. */
  #endLists(place: Place): void {
    if (this.#long.size === 0 || place === 0) return;
    const page = this.heap.pageOf(place);
    const at = this.heap.offsetOf(place);
    if (isLongAt(page.bytes, page.valueAt(at))) this.#long.delete(page.key(at));
  }

  #addDue(place: Place, slot: number): void {
    this.#pointAtDue(place, dueProbe);
    this.#due.insert(dueProbe, slot);
  }

  /** Takes the record at `place` out of the order of expiries. */
  #forgetDue(place: Place): void {
    if (this.expiryAt(place) === 0) return;
    this.#pointAtDue(place, dueProbe);
    this.#due.remove(dueProbe);
  }

  #newSlot(): number {
    return this.#freeCount > 0 ? this.#free.get(--this.#freeCount) : this.#slotCount++;
  }
}
