// One log entry for the changes of many requests. What an entry costs (headers, messages, waiters, in the core, the
// log and the links of every replica) is then paid once for all of them. Owns the layout, and the rule that an
// entry names a key at most once: its changes share its index as revision, and a condition could not tell two apart.
//
//   offset size  field
//   0      1     feature level, SharedEntries
//   1      1     0, where an entry of its own has the kind of its command
//   2      2     count of changes, 1..SHARED_CHANGES_MAX
//   4      …     changes: u32 length | envelope.ts; puts, deletes and touches only

import { assert } from "../../base/assert.ts";
import { copyRange, hexFromBytes, latin1FromRange } from "../../base/bytes.ts";
import { f64At, wholeNumber } from "../../base/codec.ts";
import { Level } from "../../base/levels.ts";
import { OWNER_SIZE_BYTES } from "../owners.ts";
import type { Idempotency } from "../types.ts";

/** An entry takes no more changes than this: a few ms of apply. */
export const SHARED_CHANGES_MAX = 1000;
/** It is closed by the change that would bring it to this size. */
export const SHARED_SIZE_BYTES_MAX = 256 * 1024;

const HEADER_SIZE_BYTES = 4;
const LENGTH_SIZE_BYTES = 4;

// Of envelope.ts.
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
/** An owner with its length byte. */
const OWNER_FIELD_BYTES = 1 + OWNER_SIZE_BYTES;
/** After the fingerprint: by idempotency kind, where a key's length stands, and how many bytes a session takes. */
const FINGERPRINT_SIZE_BYTES = 16;
const SESSION_SIZE_BYTES = 32;
const SESSION_ID_SIZE_BYTES = 16;

/** Whether an encoded envelope may go into an entry with others: it is a change of one key. */
export function mayShare(envelope: Uint8Array): boolean {
  return envelope[0] === Level.First && envelope[1] >= KIND_PUT && envelope[1] <= KIND_TOUCH;
}

/** Whether an entry holds the changes of several requests. */
export function isShared(entry: Uint8Array): boolean {
  return entry[0] === Level.SharedEntries && entry[1] === 0;
}

/** Where the condition stands in the envelope at `start`, which {@linkcode mayShare}. */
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

/** Where the length of the key stands in the envelope at `start`, which {@linkcode mayShare}. */
function keyOffset(bytes: Uint8Array, start: number): number {
  let at = conditionOffset(bytes, start);
  at += bytes[at] === CONDITION_REVISION ? 9 : 1;
  return bytes[start + 1] === KIND_DELETE ? at : at + 8; // deletes have no time to live
}

function u32At(bytes: Uint8Array, at: number): number {
  return (bytes[at] << 24 | bytes[at + 1] << 16 | bytes[at + 2] << 8 | bytes[at + 3]) >>> 0;
}

/** Slots of the table of keys: a power of two, a quarter full at most. */
const SLOTS = 4096;

/** Hashes of the keys that an entry names. Two keys with one hash only make the second begin another entry. */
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

  /** False if the key of the envelope at `start` was there. */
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

/** Scratch: one entry is gathered at a time. */
const seen = new KeysSeen();

/** Changes that stand side by side in `bytes`: a single envelope, or several, each after its length. */
interface Piece {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly isBare: boolean;
}

/**
 * The next entry while it gathers. Ask with `admits` for one change after the other, in order; then say with `add`
 * which bytes they were. One gatherer at a time is in use.
 */
export class EntryGatherer {
  #pieces: Piece[] = [];
  #count = 0;
  #sizeBytes = HEADER_SIZE_BYTES;

  constructor() {
    seen.clear();
  }

  /** Whether the envelope at [start, end) goes into this entry; if so, it counts as its next change. */
  admits(bytes: Uint8Array, start: number, end: number): boolean {
    const sizeBytes = this.#sizeBytes + LENGTH_SIZE_BYTES + end - start;
    const isFull = this.#count === SHARED_CHANGES_MAX || sizeBytes > SHARED_SIZE_BYTES_MAX;
    // The first change fits, however long it is.
    if ((isFull && this.#count > 0) || !seen.add(bytes, start)) return false;
    this.#count++;
    this.#sizeBytes = sizeBytes;
    return true;
  }

  /** `bytes` [start, end) hold changes that were admitted: one, if `isBare`, else each after its length. */
  add(bytes: Uint8Array, start: number, end: number, isBare: boolean): void {
    this.#pieces.push({ bytes, start, end, isBare });
  }

  take(): Uint8Array<ArrayBuffer> {
    const entry = new Uint8Array(this.#sizeBytes);
    entry[0] = Level.SharedEntries;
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
    assert(at === this.#sizeBytes, "an entry holds what it has admitted");
    return entry;
  }
}

function setU32(into: Uint8Array, at: number, value: number): void {
  into[at] = value >>> 24;
  into[at + 1] = value >>> 16;
  into[at + 2] = value >>> 8;
  into[at + 3] = value;
}

/** Walks over changes that stand side by side, each after its length, and tells where their fields are. */
export class ChangeCursor {
  readonly bytes: Uint8Array;
  /** Of the envelope. */
  start = 0;
  end: number;
  /** The last session's id, and where it stood: one client's writes stand together. */
  #sessionId = "";
  #sessionAt = 0;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.end = at;
  }

  /** Goes to the next change. False at the end. */
  next(): boolean {
    const { bytes } = this;
    if (this.end === bytes.length) return false;
    this.start = this.end + LENGTH_SIZE_BYTES;
    this.end = this.start + u32At(bytes, this.end);
    assert(this.end <= bytes.length, "a shared entry holds all of its changes");
    return true;
  }

  /** As a view. */
  get envelope(): Uint8Array {
    return this.bytes.subarray(this.start, this.end);
  }

  /** Whether it is a put or a delete that carries neither condition nor idempotency key. */
  get isPlain(): boolean {
    const { bytes, start } = this;
    return bytes[start] === Level.First && bytes[start + 1] <= KIND_DELETE &&
      bytes[start + 2] !== IDEMPOTENCY_KEY && bytes[start + 2] !== IDEMPOTENCY_OWNED_KEY &&
      bytes[conditionOffset(bytes, start)] === 0;
  }

  /** Its place in a client's session; undefined without one. */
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
      sequence: wholeNumber(f64At(bytes, sequenceAt)),
      acknowledgedThrough: wholeNumber(f64At(bytes, sequenceAt + 8)),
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

  /** Of a plain put; 0: none. */
  get ttlMs(): number {
    return f64At(this.bytes, conditionOffset(this.bytes, this.start) + 1);
  }

  /** Where the length of the key stands. */
  get keyAt(): number {
    return keyOffset(this.bytes, this.start);
  }
}

/** How many changes an entry holds. */
export function countOfShared(entry: Uint8Array): number {
  return entry[2] << 8 | entry[3];
}

/** The changes of a shared entry. */
export function changesOf(entry: Uint8Array): ChangeCursor {
  return new ChangeCursor(entry, HEADER_SIZE_BYTES);
}

/** The envelopes that stand side by side, each after its length, as views. */
export function* envelopesIn(changes: Uint8Array): Generator<Uint8Array, void> {
  const change = new ChangeCursor(changes);
  while (change.next()) yield change.envelope;
}

/** The envelopes of a shared entry, as views, in order. */
export function* envelopesOf(entry: Uint8Array): Generator<Uint8Array, void> {
  const changes = changesOf(entry);
  let left = countOfShared(entry);
  for (; changes.next(); left--) yield changes.envelope;
  assert(left === 0, "a shared entry holds as many changes as it says");
}
