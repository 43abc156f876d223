// Snapshot codec: serializes a partition's entire state as chunks of complete items. Equal states
// produce equal bytes. The snapshot layer adds the surrounding file and its checksums.
//
// Each item starts with a type byte. Types appear in ascending order, except that the end item is
// last. Records and changes are strictly ascending, and other items must be unique. Numbers are
// encoded as in `envelope.ts` and values as in `value.ts`. A session ID takes 16 bytes.
//
//   1 header    feature level u8 | partition time | floor revision | floor sub-index
//   2 record    key | revision | create revision | expiry (0: none) | content type | value
//   3 session   ID | acknowledged through | last used, ms
//   4 result in a session           session ID | sequence | result
//   5 result of a sessionless key   u8 length, key | expiry, ms | result
//   6 purge     time | kind u8 (0 key, 1 session) | u8 length, key or session ID in hex
//   7 change    revision | sub-index u32 | kind u8 (0 put, 1 delete, 2 expire, 3 current) | key
//               | for a put: create revision | expiry | content type | value
//               ("current" is the put that wrote the key's record, whose value is not repeated)
//   8 end       one f64 count for each item type from 2 up that the feature level has
//   result:     fingerprint 16 | index | command result (`entries/result_codec.ts`)
//
// Level `Leases` appends the sum of the clock steps in ms and the last entry's term to the header,
// and adds:
//
//   9 lease            ID | TTL, ms | expiry in steady time | key
//   10 leased key      lease | revision of its record | key
//   11 range deletion  ID | next key | end | deleted count | retained until, ms (0: unfinished)
//
// Level `Transactions` adds:
//
//   12 prepared      feature level u8 | u32 length, log entry
//                    | veto (`txn/veto.ts`), if the entry has level `BindingVotes` or above
//                    | lost participants, if the state has level `RangeComparisons` or above
//   13 committed     attempt | participants (`txn/codec.ts`) | time, ms
//   14 abort marker  attempt
//
// Level `LargeCollections` adds:
//
//   15 collection items  key | u32 length, an edit that appends to one list (`collections/edits.ts`)
//
// At level `Owners` and above, items 3 to 6 and 9 have an owner (`owners.ts`) after their type.
//
// Level `RevisionFloor` appends the revision offset to the header, and level `Tiering` a u8 that is
// 1 if the partition is marked as tiered.
//
// The bytes do not depend on which records are cold. A checkpoint is local to a replica: it starts
// with the cold index (`cold/index_codec.ts`), and its record items are only the hot records.

import { assert } from "../base/assert.ts";
import { bytesFromHex, hexFromBytes, NO_BYTES } from "../base/bytes.ts";
import { BytesReader, BytesWriter, checkSafeInteger, CodecError } from "../base/codec.ts";
import { Level, READABLE_LEVEL } from "../base/levels.ts";
import { STORE_SNAPSHOT_CHUNK_BYTES } from "../base/limits.ts";
import { ColdRecord, withFetches } from "./cold/cold_record.ts";
import { ColdIndexDecoder, encodeColdIndex } from "./cold/index_codec.ts";
import type { ValueFetch } from "./cold/value_log.ts";
import { RangeDeletions } from "./range_deletions.ts";
import {
  type CachedResult,
  IdempotencyTable,
  ownedName,
  type Purge,
  splitOwnedName,
} from "./idempotency_table.ts";
import { FINGERPRINT_SIZE_BYTES } from "./entries/envelope.ts";
import { WatchHistory, type WatchPosition } from "./watch_history.ts";
import { Leases } from "./leases.ts";
import { encodeItemChunks } from "./collections/edits.ts";
import { ANONYMOUS, readOwner, writeOwner } from "./owners.ts";
import type { RecordAddress } from "./records/record_heap.ts";
import type { RecordPage } from "./records/record_page.ts";
import { type EncodedPut, Records } from "./records/records.ts";
import { readResult, writeResult } from "./entries/result_codec.ts";
import type { StoreState, TimeSteps } from "./state.ts";
import type { Store } from "./store.ts";
import { isBinding, ParticipantState, readPrepared } from "./txn/participant_state.ts";
import { ATTEMPT, PARTICIPANTS } from "./txn/codec.ts";
import { readVeto, writeVeto } from "./txn/veto.ts";
import { encodedLengthAt, hashedLengthAt, writeCommandValue, writeHashedValue } from "./value.ts";

/** Initial size of the chunk buffer. Most states that are hashed frequently are small. */
const FIRST_BYTES = 4 * 1024;
const SESSION_ID_SIZE_BYTES = 16;

const enum Item {
  Header = 1,
  Record = 2,
  Session = 3,
  Place = 4,
  Key = 5,
  Purge = 6,
  Change = 7,
  End = 8,
  Lease = 9,
  LeasedKey = 10,
  Clearing = 11,
  Prepared = 12,
  Committed = 13,
  Promise = 14,
  Items = 15,
}

/**
 * Returns the sort rank of an item type. `End` is last, although newer types have higher numbers.
 */
function rankOf(item: number): number {
  return item === Item.End ? Infinity : item;
}

/**
 * Returns whether snapshots of `level` have this item type as a repeated item that `End` counts.
 */
function isCounted(item: Item, level: number): boolean {
  if (item <= Item.Header || item === Item.End || item > Item.Items) return false;
  if (item < Item.End) return true;
  const needed = item < Item.Prepared
    ? Level.Leases
    : item < Item.Items
    ? Level.Transactions
    : Level.LargeCollections;
  return level >= needed;
}

/** Returns the item types that `End` counts at `level`. */
function countedItems(level: number): Item[] {
  return Array.from({ length: Item.Items }, (_, i) => i + 1).filter((item) =>
    isCounted(item, level)
  );
}

/** Size of a record item with an empty key, content type and value, excluding its type byte. */
const RECORD_SIZE_BYTES_MIN = 27;
const CHANGE_KINDS = ["put", "delete", "expire", "current"] as const;
const PURGE_KINDS: readonly Purge["kind"][] = ["key", "session"];

/** A full image holds every value. A checkpoint refers to the replica's value files. */
export type SnapshotKind = "image" | "checkpoint";

/**
 * Yields the chunks of a full image of `state`, which must be frozen (see {@linkcode Store.freeze}).
 * It does not prefetch, so each cold value is a blocking read.
 */
export function* encodeSnapshot(
  state: StoreState,
  use: "loaded" | "hashed" = "loaded",
): Generator<Uint8Array<ArrayBuffer>> {
  for (const step of encodeSnapshotSteps(state, use)) if (step instanceof Uint8Array) yield step;
}

/** Yields the chunks of a checkpoint of the frozen `state`. It reads no cold value. */
export function* encodeCheckpoint(state: StoreState): Generator<Uint8Array<ArrayBuffer>> {
  yield* encodeColdIndex(state.records.cold, state.records.hotCount);
  for (const step of encodeSnapshotSteps(state, "hot")) if (step instanceof Uint8Array) yield step;
}

/**
 * Yields the chunks of the frozen `state`, and asks for cold values before it reads them. Chunks
 * for "hashed" use omit the zstd frames of compressed values and cannot be loaded. Chunks for "hot"
 * use omit the cold records.
 */
export function* encodeSnapshotSteps(
  state: StoreState,
  use: "loaded" | "hashed" | "hot" = "loaded",
): Generator<Uint8Array<ArrayBuffer> | ValueFetch, void> {
  const writer = new BytesWriter(FIRST_BYTES);
  const counts = new Array<number>(Item.Items + 1).fill(0);
  const { floor } = state.history;
  writer.u8(Item.Header).u8(state.level).f64(state.timeMs).f64(floor.revision).f64(floor.subIndex);
  if (state.level >= Level.Leases) writer.f64(state.steps.sumMs).f64(state.steps.term);
  if (state.level >= Level.RevisionFloor) writer.f64(state.revisionOffset);
  if (state.level >= Level.Tiering) writer.u8(Number(state.isTiered));
  for (const fetch of writeItems(writer, state, counts, use)) {
    if (fetch) yield fetch;
    else if (writer.length >= STORE_SNAPSHOT_CHUNK_BYTES) yield writer.take();
  }
  writer.u8(Item.End);
  for (const item of countedItems(state.level)) writer.f64(counts[item]);
  yield writer.take();
}

/** Writes all items between the header and the end, and yields after each item or to fetch. */
function* writeItems(
  writer: BytesWriter,
  state: StoreState,
  counts: number[],
  use: "loaded" | "hashed" | "hot",
): Generator<ValueFetch | void> {
  const hashed = use === "hashed";
  const { records, dedupe, history } = state;
  const { heap } = records;
  const begin = (item: Item) => {
    counts[item]++;
    writer.u8(item);
  };
  /** Starts an item that has an owner. Returns the key or session ID part of `name`. */
  const beginOwned = (item: Item, name: string) => {
    const [id, owner] = splitOwnedName(name);
    begin(item);
    if (state.level >= Level.Owners) writeOwner(writer, owner);
    return id;
  };
  const writeKey = (page: RecordPage, at: number) => {
    const keyAt = page.keyAt(at);
    const length = page.keyLength(at);
    writer.u16(length).range(page.bytes, keyAt, keyAt + length);
  };
  const writeTypedValue = (page: RecordPage, at: number) => {
    const contentType = page.contentType(at);
    writer.u8(contentType.length).latin1(contentType);
    const valueAt = page.valueAt(at);
    const length = hashed ? hashedLengthAt(page.bytes, valueAt) : page.valueLength(valueAt);
    writer.range(page.bytes, valueAt, valueAt + length);
  };
  const entries = use === "hot" || records.size === records.hotCount
    ? records.addresses("", undefined)
    : withFetches(records.entries("", undefined));
  for (const entry of entries) {
    if (typeof entry === "number") {
      const page = heap.pageOf(entry);
      const at = heap.offsetOf(entry);
      begin(Item.Record);
      writeKey(page, at);
      writer.f64(page.revision(at)).f64(page.createRevision(at)).f64(page.expiry(at));
      yield writeTypedValue(page, at);
    } else if (entry instanceof ColdRecord) {
      begin(Item.Record);
      yield writeColdRecord(writer, entry, hashed);
    } else yield entry;
  }
  for (const session of dedupe.sessions()) {
    const id = beginOwned(Item.Session, session.id);
    writer.raw(sessionIdBytes(id));
    yield void writer.f64(session.acknowledgedThrough).f64(session.lastUsedMs);
  }
  for (const outcome of dedupe.sessionResults()) {
    const id = beginOwned(Item.Place, outcome.sessionId);
    writer.raw(sessionIdBytes(id)).f64(outcome.sequence);
    yield writeOutcome(writer, outcome);
  }
  for (const outcome of dedupe.keys()) {
    const key = beginOwned(Item.Key, outcome.key);
    writer.u8(key.length).latin1(key).f64(outcome.endMs);
    yield writeOutcome(writer, outcome);
  }
  for (const purge of dedupe.purges()) {
    const id = beginOwned(Item.Purge, purge.id);
    writer.f64(purge.timeMs).u8(PURGE_KINDS.indexOf(purge.kind));
    yield void writer.u8(id.length).latin1(id);
  }
  for (const { place, subIndex } of history.changes()) {
    begin(Item.Change);
    const page = heap.pageOf(place);
    const at = heap.offsetOf(place);
    const kind = page.removal(at) ?? (records.isCurrent(place) ? "current" : "put");
    writer.f64(page.revision(at)).u32(subIndex).u8(CHANGE_KINDS.indexOf(kind));
    writeKey(page, at);
    if (kind === "put") {
      writer.f64(page.createRevision(at)).f64(page.expiry(at));
      writeTypedValue(page, at);
    }
    yield;
  }
  // The remaining tables are empty below the feature levels that introduced them.
  for (const { id, key, ttlMs, endMs, owner = ANONYMOUS } of state.leases.leases()) {
    begin(Item.Lease);
    if (state.level >= Level.Owners) writeOwner(writer, owner);
    yield void writer.f64(id).f64(ttlMs).f64(endMs).u16(key.length).latin1(key);
  }
  for (const { lease, revision, key } of state.leases.leasedKeys()) {
    begin(Item.LeasedKey);
    yield void writer.f64(lease).f64(revision).u16(key.length).latin1(key);
  }
  for (const { id, next, end, deletedCount, forgottenMs = 0 } of state.clearings.all()) {
    begin(Item.Clearing);
    writer.f64(id).u16(next.length).latin1(next).u16(end.length).latin1(end);
    yield void writer.f64(deletedCount).f64(forgottenMs);
  }
  const { transactions } = state;
  for (const { entry, level, veto, lost = [] } of transactions.prepared()) {
    begin(Item.Prepared);
    writer.u8(level).u32(entry.length).raw(entry);
    if (isBinding(entry)) writeVeto(writer, veto);
    if (state.level >= Level.RangeComparisons) PARTICIPANTS.write(writer, lost);
    yield;
  }
  for (const { attempt, participants, timeMs } of transactions.committed()) {
    begin(Item.Committed);
    ATTEMPT.write(writer, attempt);
    PARTICIPANTS.write(writer, participants);
    yield void writer.f64(timeMs);
  }
  for (const attempt of transactions.abortMarkers()) {
    begin(Item.Promise);
    yield ATTEMPT.write(writer, attempt);
  }
  for (const [key, lists] of records.longValues()) {
    for (const edits of encodeItemChunks(lists)) {
      begin(Item.Items);
      yield void writer.u16(key.length).latin1(key).u32(edits.length).raw(edits);
    }
  }
}

function writeColdRecord(writer: BytesWriter, record: ColdRecord, hashed: boolean): void {
  const { key, contentType, commandValue } = record;
  writer.u16(key.length).latin1(key);
  writer.f64(record.revision).f64(record.createRevision).f64(record.expiresAtMs ?? 0);
  writer.u8(contentType.length).latin1(contentType);
  if (hashed) writeHashedValue(writer, commandValue);
  else writeCommandValue(writer, commandValue);
}

function sessionIdBytes(id: string): Uint8Array {
  const bytes = bytesFromHex(id);
  assert(bytes?.length === SESSION_ID_SIZE_BYTES, "a session ID must have 32 hex digits");
  return bytes;
}

function writeOutcome(writer: BytesWriter, outcome: CachedResult): void {
  writer.latin1(outcome.fingerprint).f64(outcome.index);
  writeResult(writer, outcome.result);
}

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

const NO_PUT: EncodedPut = {
  bytes: NO_BYTES,
  keyAt: 0,
  keyLength: 0,
  typeAt: 0,
  typeLength: 0,
  valueAt: 0,
  revision: 0,
  createRevision: 0,
  expiresAtMs: undefined,
};

/** Streaming snapshot decoder, which rebuilds a state from its chunks in order. */
export class SnapshotDecoder {
  readonly #target: Store;
  readonly #records: Records;
  /** Decoder of the cold index, if the snapshot is a checkpoint. */
  readonly #coldDecoder: ColdIndexDecoder | undefined;
  readonly #dedupe = new IdempotencyTable();
  readonly #history: WatchHistory;
  readonly #leases = new Leases();
  readonly #clearings = new RangeDeletions();
  readonly #transactions = new ParticipantState();
  readonly #counts = new Array<number>(Item.Items + 1).fill(0);
  #level: number = Level.First;
  #timeMs = 0;
  #steps: TimeSteps = { sumMs: 0, term: 0 };
  #revisionOffset = 0;
  #isTiered = false;
  /** Position of the last change loaded, initially the history's floor. */
  #lastChange: WatchPosition = { revision: 0, subIndex: 0 };
  #lastItem = 0;
  /** View of the current chunk. */
  #view: DataView = new DataView(new ArrayBuffer(0));
  /**
   * Size hint for the snapshot. It is used once, with the first chunk, to presize the hash index.
   */
  #sizeBytes: number;
  /** Whether the records of the current chunk go to the cold tier. */
  #spills = false;
  #hasSpilled = false;
  /** Whether the state was installed or discarded. */
  #isOver = false;

  /**
   * `finish()` installs the state in `target`, and `abort()` discards it. An approximate
   * `sizeBytes` speeds up loading. An image spills while the target's values are over budget.
   */
  constructor(target: Store, sizeBytes = 0, kind: SnapshotKind = "image") {
    this.#target = target;
    this.#sizeBytes = sizeBytes;
    this.#records = new Records(undefined, target.values);
    this.#history = new WatchHistory(this.#records.heap);
    if (kind === "checkpoint") this.#coldDecoder = new ColdIndexDecoder(this.#records.cold);
  }

  /** Memory of the records that are loaded but not yet installed. */
  get sizeBytes(): number {
    return this.#isOver ? 0 : this.#records.sizeBytes;
  }

  /** Discards the loaded state and releases its value files. Does nothing after `finish`. */
  abort(): void {
    if (!this.#isOver) this.#records.release();
    this.#isOver = true;
  }

  /**
   * Loads the next chunk. Throws `CodecError` on bytes that {@linkcode encodeSnapshot} did not
   * produce.
   */
  push(chunk: Uint8Array): void {
    assert(!this.#isOver, "a finished or aborted load must take no chunks");
    const records = this.#records;
    const cold = this.#coldDecoder;
    if (cold?.isComplete === false) return this.#pushCold(cold, chunk);
    this.#view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length);
    this.#spills = cold === undefined && records.cold?.log.isOverBudget === true;
    const reader = new BytesReader(chunk);
    while (reader.remaining > 0) this.#item(reader, chunk, reader.u8());
    if (this.#sizeBytes > chunk.length && !this.#hasSpilled) {
      const estimate = records.hotCount * this.#sizeBytes / chunk.length;
      records.reserve(Math.min(estimate, cold?.hotCount ?? Infinity));
    }
    this.#sizeBytes = 0;
  }

  #pushCold(cold: ColdIndexDecoder, chunk: Uint8Array): void {
    cold.push(chunk);
    this.#records.valueSizeBytesMax = cold.valueSizeBytesMax;
  }

  /** Installs the state. Throws `CodecError`, leaving the target unchanged, if it is incomplete. */
  finish(): void {
    assert(!this.#isOver, "a load must not finish twice, or after an abort");
    if (this.#lastItem !== Item.End) {
      throw new CodecError("Cannot load state: the snapshot is truncated");
    }
    this.#isOver = true;
    this.#target.replace({
      level: this.#level,
      timeMs: this.#timeMs,
      steps: this.#steps,
      revisionOffset: this.#revisionOffset,
      isTiered: this.#isTiered,
      records: this.#records,
      dedupe: this.#dedupe,
      history: this.#history,
      leases: this.#leases,
      clearings: this.#clearings,
      transactions: this.#transactions,
    });
  }

  #item(reader: BytesReader, chunk: Uint8Array, item: number): void {
    const last = this.#lastItem;
    const repeats = item === last && isCounted(item, this.#level);
    const follows = last === 0
      ? item === Item.Header
      : rankOf(item) > rankOf(last) && (item === Item.End || isCounted(item, this.#level));
    if (!repeats && !follows) {
      throw new CodecError(`Cannot load state: unexpected item ${item} after ${this.#lastItem}`);
    }
    this.#lastItem = item;
    if (last === Item.Record && !repeats) this.#records.appended();
    if (item === Item.Header) return this.#header(reader);
    if (item === Item.End) return this.#end(reader);
    this.#counts[item]++;
    this.#counted(reader, chunk, item);
  }

  #counted(reader: BytesReader, chunk: Uint8Array, item: Item): void {
    const isOwned = item >= Item.Session && item <= Item.Purge || item === Item.Lease;
    const owner = isOwned && this.#level >= Level.Owners ? readOwner(reader) : ANONYMOUS;
    switch (item) {
      case Item.Record:
        return this.#recordRun(reader, chunk);
      case Item.Session:
        return this.#dedupe.restoreSession({
          id: ownedName(hexFromBytes(reader.raw(SESSION_ID_SIZE_BYTES)), owner),
          acknowledgedThrough: reader.integer(),
          lastUsedMs: reader.integer(),
        });
      case Item.Place:
        return this.#dedupe.restoreSessionResult({
          sessionId: ownedName(hexFromBytes(reader.raw(SESSION_ID_SIZE_BYTES)), owner),
          sequence: reader.integer(),
          ...readOutcome(reader),
        });
      case Item.Key:
        return this.#dedupe.restoreKey({
          key: ownedName(reader.latin1(reader.u8()), owner),
          endMs: reader.integer(),
          ...readOutcome(reader),
        });
      case Item.Purge: {
        const timeMs = reader.integer();
        const kind = PURGE_KINDS[reader.u8()];
        if (kind === undefined) throw new CodecError("Cannot load state: unknown purge kind");
        const id = ownedName(reader.latin1(reader.u8()), owner);
        return this.#dedupe.restorePurge({ timeMs, kind, id });
      }
      case Item.Change: {
        const revision = reader.integer();
        const subIndex = reader.u32();
        this.#checkAscending(revision, subIndex);
        return this.#history.append(this.#change(reader, chunk, revision), subIndex);
      }
      case Item.Items: {
        const key = reader.latin1(reader.u16());
        if (this.#records.restoreItems(key, reader.raw(reader.u32()))) return;
        throw new CodecError(
          "Cannot load state: collection items do not match any large collection",
        );
      }
      case Item.Lease:
        this.#leases.set({
          id: reader.integer(),
          ttlMs: reader.integer(),
          endMs: reader.integer(),
          key: reader.latin1(reader.u16()),
          owner,
        });
        return;
      case Item.LeasedKey:
        return this.#leasedKey(reader);
      case Item.Clearing: {
        const id = reader.integer();
        const next = reader.latin1(reader.u16());
        const end = reader.latin1(reader.u16());
        const deletedCount = reader.integer();
        const forgottenMs = reader.integer() || undefined;
        this.#clearings.begin({ id, next, end, deletedCount, forgottenMs });
        return;
      }
      case Item.Prepared: {
        const level = reader.u8();
        // The entry is copied because the caller may reuse the chunk.
        const prepared = readPrepared(reader.raw(reader.u32()).slice(), level);
        const veto = isBinding(prepared.entry) ? readVeto(reader) : undefined;
        const lost = this.#level >= Level.RangeComparisons ? PARTICIPANTS.read(reader) : [];
        if (this.#transactions.prepare({ ...prepared, veto })) {
          return this.#transactions.fence(prepared.envelope.command.attempt, lost);
        }
        throw new CodecError("Cannot load state: two prepared transactions conflict");
      }
      case Item.Committed: {
        const attempt = ATTEMPT.read(reader);
        const participants = PARTICIPANTS.read(reader);
        return this.#transactions.remember({ attempt, participants, timeMs: reader.integer() });
      }
      case Item.Promise:
        return this.#transactions.markAborted(ATTEMPT.read(reader));
    }
  }

  #leasedKey(reader: BytesReader): void {
    const lease = reader.integer();
    const revision = reader.integer();
    const key = reader.latin1(reader.u16());
    const record = this.#records.get(key);
    if (this.#leases.get(lease) === undefined || record?.revision !== revision) {
      throw new CodecError("Cannot load state: a leased key has no matching lease or record");
    }
    this.#leases.attach({ key, lease, revision });
  }

  #header(reader: BytesReader): void {
    this.#level = reader.u8();
    if (this.#level < Level.First || this.#level > READABLE_LEVEL) {
      throw new CodecError(
        `Cannot load state of level ${this.#level}: this version supports levels 1 to ${READABLE_LEVEL}`,
      );
    }
    this.#timeMs = reader.integer();
    this.#lastChange = { revision: reader.integer(), subIndex: reader.integer() };
    this.#history.resetFloor(this.#lastChange);
    if (this.#level >= Level.Leases) {
      this.#steps = { sumMs: reader.integer(), term: reader.integer() };
    }
    if (this.#level >= Level.RevisionFloor) this.#revisionOffset = reader.integer();
    const mark = this.#level >= Level.Tiering ? reader.u8() : 0;
    if (mark > 1) throw new CodecError("Cannot load state: unknown tiering mark");
    this.#isTiered = mark === 1;
  }

  /**
   * Loads a run of consecutive records. They are decoded in place into one reused object, because
   * going through `BytesReader` would make startup 10% slower.
   */
  #recordRun(reader: BytesReader, chunk: Uint8Array): void {
    const view = this.#view;
    const put: Mutable<EncodedPut> = { ...NO_PUT, bytes: chunk, view };
    let at = reader.offset;
    for (;;) {
      if (at + RECORD_SIZE_BYTES_MIN > chunk.length) throw cutOff();
      put.keyAt = at + 2;
      put.keyLength = view.getUint16(at);
      const revisionAt = put.keyAt + put.keyLength;
      if (revisionAt + 8 > chunk.length) throw cutOff();
      put.revision = checkSafeInteger(view.getFloat64(revisionAt));
      at = this.#rest(put, revisionAt + 8);
      if (!this.#addRecord(put)) {
        throw new CodecError("Cannot load state: keys are not in ascending order");
      }
      if (chunk[at] !== Item.Record) break;
      this.#counts[Item.Record]++;
      at++;
    }
    reader.skip(at - reader.offset);
  }

  /** Adds a record to one tier. Returns false if its key is out of order. */
  #addRecord(put: EncodedPut): boolean {
    const records = this.#records;
    // The changes follow the records, so the last change is still the history's floor.
    const mayName = put.revision >= this.#lastChange.revision;
    const spills = this.#spills && !mayName && this.#level >= Level.Tiering;
    if ((spills || this.#hasSpilled) && !records.endsBefore(put)) return false;
    if (spills && records.appendCold(put)) {
      // The hash index may have been sized for the entire snapshot.
      if (!this.#hasSpilled) records.reserve(records.hotCount);
      return this.#hasSpilled = true;
    }
    if (this.#coldDecoder !== undefined && records.isCold(put.bytes, put.keyAt, put.keyLength)) {
      throw new CodecError("Cannot load state: a key is both hot and cold");
    }
    return records.append(put, mayName) !== 0;
  }

  /**
   * Reads a put's create revision and expiry, and locates its type and value. Returns its end
   * offset.
   */
  #rest(put: Mutable<EncodedPut>, at: number): number {
    const { bytes } = put;
    put.typeAt = at + 17;
    if (put.typeAt > bytes.length) throw cutOff();
    put.createRevision = checkSafeInteger(this.#view.getFloat64(at));
    put.expiresAtMs = checkSafeInteger(this.#view.getFloat64(at + 8)) || undefined;
    put.typeLength = bytes[put.typeAt - 1];
    put.valueAt = put.typeAt + put.typeLength;
    return put.valueAt + encodedLengthAt(bytes, put.valueAt);
  }

  #checkAscending(revision: number, subIndex: number): void {
    const last = this.#lastChange;
    if (revision < last.revision || (revision === last.revision && subIndex <= last.subIndex)) {
      throw new CodecError("Cannot load state: history events are not in ascending order");
    }
    this.#lastChange = { revision, subIndex };
  }

  #change(reader: BytesReader, chunk: Uint8Array, revision: number): RecordAddress {
    const kind = CHANGE_KINDS[reader.u8()];
    if (kind === undefined) throw new CodecError("Cannot load state: unknown change kind");
    const keyLength = reader.u16();
    const keyAt = reader.skip(keyLength);
    const records = this.#records;
    switch (kind) {
      case "put": {
        const put = { ...NO_PUT, bytes: chunk, view: this.#view, keyAt, keyLength, revision };
        reader.skip(this.#rest(put, reader.offset) - reader.offset);
        return records.writePast(put);
      }
      case "current": {
        const place = records.find(chunk, keyAt, keyLength);
        if (place === 0 || records.heap.record(place).revision !== revision) {
          throw new CodecError("Cannot load state: a history event refers to a missing record");
        }
        return place;
      }
      default:
        return records.heap.writeRemoval(chunk, keyAt, keyLength, kind === "expire", revision);
    }
  }

  #end(reader: BytesReader): void {
    const counts = this.#counts;
    for (const item of countedItems(this.#level)) {
      const written = reader.integer();
      if (written !== counts[item]) {
        throw new CodecError(
          `Cannot load state: found ${counts[item]} items where ${written} were written`,
        );
      }
    }
    if (this.#coldDecoder !== undefined && this.#coldDecoder.hotCount !== counts[Item.Record]) {
      throw new CodecError("Cannot load state: the manifest has a different number of hot records");
    }
    const { sessionCount, outcomeCount, purgeCount } = this.#dedupe;
    if (
      sessionCount !== counts[Item.Session] || purgeCount !== counts[Item.Purge] ||
      outcomeCount !== counts[Item.Place] + counts[Item.Key]
    ) throw new CodecError("Cannot load state: the idempotency table has duplicate items");
    const { count, keyCount } = this.#leases;
    if (
      count !== counts[Item.Lease] || keyCount !== counts[Item.LeasedKey] ||
      this.#clearings.all().length !== counts[Item.Clearing]
    ) throw new CodecError("Cannot load state: duplicate leases or range deletions");
    const { committedCount, promiseCount } = this.#transactions;
    if (committedCount !== counts[Item.Committed] || promiseCount !== counts[Item.Promise]) {
      throw new CodecError("Cannot load state: duplicate commit records or abort markers");
    }
  }
}

function cutOff(): CodecError {
  return new CodecError("Cannot load state: a chunk ends in the middle of a record");
}

function readOutcome(reader: BytesReader): CachedResult {
  return {
    fingerprint: reader.latin1(FINGERPRINT_SIZE_BYTES),
    index: reader.integer(),
    result: readResult(reader),
  };
}
