// Batched entries: one Raft entry that holds the independent single-key writes of many requests.
// Batching amortizes the per-entry cost in Raft, the WAL and the peer links of every replica.
//
// An entry names each key at most once. All its writes have the entry's index as their revision, so
// a condition could not distinguish two writes of one key (invariant: one-write-per-key-per-entry).
//
//   offset size  field
//   0      1     feature level `BatchedEntries`
//   1      1     0, where other entries have their command code
//   2      2     number of writes, 1..BATCHED_WRITES_MAX
//   4      …     writes: u32 length | envelope (`envelope.ts`) of a put, delete or touch

import { assert } from "../../base/assert.ts";
import { copyRange, hexFromBytes, latin1FromRange } from "../../base/bytes.ts";
import { checkSafeInteger, f64At } from "../../base/codec.ts";
import { Level } from "../../base/levels.ts";
import { BATCHED_SIZE_BYTES_MAX, BATCHED_WRITES_MAX } from "../../base/limits.ts";
import { OWNER_SIZE_BYTES } from "../owners.ts";
import type { Idempotency } from "../types.ts";

const HEADER_SIZE_BYTES = 4;
const LENGTH_SIZE_BYTES = 4;

// These constants mirror the layout in `envelope.ts`.
const KIND_PUT = 1;
const KIND_DELETE = 2;
const KIND_TOUCH = 3;
const TIME_OFFSET = 4;
const CONDITION_REVISION = 1;
const BODY_OFFSET = 12;
const IDEMPOTENCY_KEY = 1;
const IDEMPOTENCY_SESSION = 2;
const IDEMPOTENCY_OWNED_KEY = 3;
const IDEMPOTENCY_OWNED_SESSION = 4;
/** Size of an owner, including its length byte. */
const OWNER_FIELD_BYTES = 1 + OWNER_SIZE_BYTES;
/** Size of the fingerprint, which precedes the idempotency key or the session fields. */
const FINGERPRINT_SIZE_BYTES = 16;
const SESSION_SIZE_BYTES = 32;
const SESSION_ID_SIZE_BYTES = 16;

/** Returns whether an encoded envelope can be batched: it is a put, delete or touch. */
export function isBatchable(envelope: Uint8Array): boolean {
  return envelope[0] === Level.First && envelope[1] >= KIND_PUT && envelope[1] <= KIND_TOUCH;
}

/** Returns whether the batchable envelope at `start` is a touch. */
export function isTouch(bytes: Uint8Array, start: number): boolean {
  return bytes[start + 1] === KIND_TOUCH;
}

/** Returns whether an entry is a batched entry. */
export function isBatchedEntry(entry: Uint8Array): boolean {
  return entry[0] === Level.BatchedEntries && entry[1] === 0;
}

/** Returns the offset of the condition in the batchable envelope at `start`. */
function conditionOffset(bytes: Uint8Array, start: number): number {
  const at = start + BODY_OFFSET;
  switch (bytes[start + 2]) {
    case IDEMPOTENCY_KEY:
      return at + FINGERPRINT_SIZE_BYTES + 1 + bytes[at + FINGERPRINT_SIZE_BYTES];
    case IDEMPOTENCY_SESSION:
      return at + FINGERPRINT_SIZE_BYTES + SESSION_SIZE_BYTES;
    case IDEMPOTENCY_OWNED_KEY:
      return at + FINGERPRINT_SIZE_BYTES + 1 + bytes[at + FINGERPRINT_SIZE_BYTES] +
        OWNER_FIELD_BYTES;
    case IDEMPOTENCY_OWNED_SESSION:
      return at + FINGERPRINT_SIZE_BYTES + SESSION_SIZE_BYTES + OWNER_FIELD_BYTES;
    default:
      return at;
  }
}

/** Returns the offset of the key's length prefix in the batchable envelope at `start`. */
function keyOffset(bytes: Uint8Array, start: number): number {
  let at = conditionOffset(bytes, start);
  at += bytes[at] === CONDITION_REVISION ? 9 : 1;
  return bytes[start + 1] === KIND_DELETE ? at : at + 8; // A delete has no TTL.
}

function u32At(bytes: Uint8Array, at: number): number {
  return (bytes[at] << 24 | bytes[at + 1] << 16 | bytes[at + 2] << 8 | bytes[at + 3]) >>> 0;
}

/** Capacity of the key hash set: a power of two that keeps its load factor below 25%. */
const SLOTS = 4096;

/** Set of the key hashes in one entry. A collision only moves a write to the next entry. */
class KeysSeen {
  readonly #hashes = new Uint32Array(SLOTS);
  readonly #generations = new Uint32Array(SLOTS);
  #generation = 1;

  clear(): void {
    this.#generation++;
    if (this.#generation > 0xffffffff) {
      this.#generations.fill(0);
      this.#generation = 1;
    }
  }

  /** Adds the key of the envelope at `start`. Returns false if its hash was already present. */
  add(bytes: Uint8Array, start: number): boolean {
    let at = keyOffset(bytes, start);
    const end = at + 2 + (bytes[at] << 8 | bytes[at + 1]);
    let hash = 0x811c9dc5;
    for (at += 2; at < end; at++) hash = Math.imul(hash ^ bytes[at], 0x01000193);
    hash = Math.imul(hash ^ hash >>> 15, 0x2c1b3c6d);
    hash = (hash ^ hash >>> 13) >>> 0;
    for (let slot = hash & (SLOTS - 1);; slot = (slot + 1) & (SLOTS - 1)) {
      if (this.#generations[slot] !== this.#generation) {
        this.#generations[slot] = this.#generation;
        this.#hashes[slot] = hash;
        return true;
      }
      if (this.#hashes[slot] === hash) return false;
    }
  }
}

/** Shared scratch set, which is safe because only one entry is built at a time. */
const seen = new KeysSeen();

/** Byte range with either one envelope (`isBare`) or several length-prefixed envelopes. */
interface Piece {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly isBare: boolean;
}

/**
 * Builder of one batched entry. Call `admits` for each write in order, and then `add` with the byte
 * ranges of the admitted writes. Only one builder may be in use at a time.
 */
export class BatchedEntryBuilder {
  #pieces: Piece[] = [];
  #count = 0;
  #sizeBytes = HEADER_SIZE_BYTES;

  constructor() {
    seen.clear();
  }

  /**
   * Reserves space for the envelope at [start, end). Returns false if this entry cannot take it.
   */
  tryReserve(bytes: Uint8Array, start: number, end: number): boolean {
    const sizeBytes = this.#sizeBytes + LENGTH_SIZE_BYTES + end - start;
    const isFull = this.#count === BATCHED_WRITES_MAX || sizeBytes > BATCHED_SIZE_BYTES_MAX;
    // The first write is admitted whatever its size.
    if ((isFull && this.#count > 0) || !seen.add(bytes, start)) return false;
    this.#count++;
    this.#sizeBytes = sizeBytes;
    return true;
  }

  /**
   * Adds reserved writes: a single envelope if `isBare`, and length-prefixed envelopes otherwise.
   */
  add(bytes: Uint8Array, start: number, end: number, isBare: boolean): void {
    this.#pieces.push({ bytes, start, end, isBare });
  }

  take(): Uint8Array<ArrayBuffer> {
    const entry = new Uint8Array(this.#sizeBytes);
    entry[0] = Level.BatchedEntries;
    entry[2] = this.#count >>> 8;
    entry[3] = this.#count;
    let at = HEADER_SIZE_BYTES;
    for (const { bytes, start, end, isBare } of this.#pieces) {
      if (isBare) {
        setU32(entry, at, end - start);
        at += LENGTH_SIZE_BYTES;
      }
      copyRange(bytes, start, end, entry, at);
      at += end - start;
    }
    assert(at === this.#sizeBytes, "an entry must contain exactly the admitted writes");
    return entry;
  }
}

function setU32(into: Uint8Array, at: number, value: number): void {
  into[at] = value >>> 24;
  into[at + 1] = value >>> 16;
  into[at + 2] = value >>> 8;
  into[at + 3] = value;
}

/**
 * Cursor over length-prefixed envelopes, which reads their fields in place without decoding them.
 */
export class ChangeCursor {
  readonly bytes: Uint8Array;
  /** Offset of the current envelope. */
  start = 0;
  end: number;
  /**
   * Most recent session ID, cached with its offset because one client's writes are usually
   * adjacent.
   */
  #sessionId = "";
  #sessionAt = 0;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.end = at;
  }

  /** Advances to the next write. Returns false at the end. */
  next(): boolean {
    const { bytes } = this;
    if (this.end === bytes.length) return false;
    this.start = this.end + LENGTH_SIZE_BYTES;
    this.end = this.start + u32At(bytes, this.end);
    assert(this.end <= bytes.length, "a write must not extend past the end of its batched entry");
    return true;
  }

  /** View of the current envelope. */
  get envelope(): Uint8Array {
    return this.bytes.subarray(this.start, this.end);
  }

  /** Whether the write is a put or delete without a condition or a sessionless idempotency key. */
  get isPlain(): boolean {
    const { bytes, start } = this;
    return bytes[start] === Level.First && bytes[start + 1] <= KIND_DELETE &&
      bytes[start + 2] !== IDEMPOTENCY_KEY && bytes[start + 2] !== IDEMPOTENCY_OWNED_KEY &&
      bytes[conditionOffset(bytes, start)] === 0;
  }

  /** Session fields of the write, or undefined if it is not in a session. */
  get session(): Extract<Idempotency, { kind: "session" }> | undefined {
    const { bytes, start } = this;
    const isOwned = bytes[start + 2] === IDEMPOTENCY_OWNED_SESSION;
    if (!isOwned && bytes[start + 2] !== IDEMPOTENCY_SESSION) return undefined;
    const fingerprintAt = start + BODY_OFFSET;
    const at = fingerprintAt + FINGERPRINT_SIZE_BYTES;
    const sequenceAt = at + SESSION_ID_SIZE_BYTES;
    const session = {
      kind: "session",
      fingerprint: bytes.subarray(fingerprintAt, at),
      sessionId: this.#sessionIdAt(at),
      sequence: checkSafeInteger(f64At(bytes, sequenceAt)),
      acknowledgedThrough: checkSafeInteger(f64At(bytes, sequenceAt + 8)),
    } as const;
    if (!isOwned) return session;
    const ownerAt = at + SESSION_SIZE_BYTES + 1;
    return { ...session, owner: latin1FromRange(bytes, ownerAt, ownerAt + OWNER_SIZE_BYTES) };
  }

  #sessionIdAt(at: number): string {
    const { bytes } = this;
    let same = this.#sessionAt === 0 ? 0 : SESSION_ID_SIZE_BYTES;
    for (let i = 0; i < same; i++) if (bytes[at + i] !== bytes[this.#sessionAt + i]) same = 0;
    if (same === 0) {
      this.#sessionId = hexFromBytes(bytes.subarray(at, at + SESSION_ID_SIZE_BYTES));
      this.#sessionAt = at;
    }
    return this.#sessionId;
  }

  get isPut(): boolean {
    return this.bytes[this.start + 1] === KIND_PUT;
  }

  get timeMs(): number {
    return f64At(this.bytes, this.start + TIME_OFFSET);
  }

  /** TTL of an unconditional put, or 0 for none. */
  get ttlMs(): number {
    return f64At(this.bytes, conditionOffset(this.bytes, this.start) + 1);
  }

  /** Offset of the key's length prefix. */
  get keyAt(): number {
    return keyOffset(this.bytes, this.start);
  }
}

/** Returns the number of writes in a batched entry. */
export function countBatchedWrites(entry: Uint8Array): number {
  return entry[2] << 8 | entry[3];
}

/** Returns a cursor over the writes of a batched entry. */
export function openBatchCursor(entry: Uint8Array): ChangeCursor {
  return new ChangeCursor(entry, HEADER_SIZE_BYTES);
}

/** Returns the envelopes of an entry, batched or not. */
export function listEnvelopesOfEntry(entry: Uint8Array): Iterable<Uint8Array> {
  return isBatchedEntry(entry) ? envelopesIn(entry.subarray(HEADER_SIZE_BYTES)) : [entry];
}

/** Yields a view of each length-prefixed envelope in `changes`. */
export function* envelopesIn(changes: Uint8Array): Generator<Uint8Array, void> {
  const change = new ChangeCursor(changes);
  while (change.next()) yield change.envelope;
}
