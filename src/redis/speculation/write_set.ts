// Write set of a speculative execution. It coalesces all changes to a key into one store operation.
// There are three exceptions:
//
// - The earlier changes to the source key of a move are emitted before the move.
// - A key that one command creates and a later one deletes is put and deleted, so that WATCH finds
//   it in the history (invariant: watch-absent-keys).
// - A sealed write stays an operation of its own, and so gets its own event.

import { concatBytes, latin1FromBytes } from "../../base/bytes.ts";
import { editsFromJson, isCollectionMarker, type Overlay, storedLength } from "../../store/mod.ts";
import type {
  EditOperation,
  Expiry,
  Key,
  MoveOperation,
  PutOperation,
  RecordView,
  TxnOperation,
} from "../../store/types.ts";
import { kindOf } from "../../redis_data/codec.ts";
import { toCommandValue } from "../values.ts";
import { partialWrite } from "./suffix_writes.ts";
import { REDIS_CONVERTED_SIZE_BYTES_MAX } from "../../base/limits.ts";

/** Estimated memory of one element of a list of keys or operations. */
const REFERENCE_SIZE_BYTES = 16;

const NO_EXPIRY = { kind: "none" } as const;
const KEEP_EXPIRY = { kind: "keep" } as const;

/**
 * Drops the conditions of a touch. Speculative execution has evaluated them, and the reply depends
 * on that result.
 */
function unconditional(operation: TxnOperation): TxnOperation {
  if (operation.kind !== "touch") return operation;
  return { kind: "touch", key: operation.key, expiry: operation.expiry };
}

function toPut({ key, value, contentType }: RecordView, expiry: Expiry): PutOperation {
  return { kind: "put", key, value: toCommandValue(value), contentType, expiry };
}

export interface WriteSetOptions {
  /** Returns a key's record from before the execution. */
  before(key: Key): RecordView | undefined;
  /** Current records, including speculative writes. */
  readonly overlay: Overlay;
  /** Returns the edits made to the key's large collection since the last call. */
  takeEdits(key: Key): Uint8Array;
  /** Returns whether the key's collection is known to be too large for a conversion. */
  staysInline(key: Key): boolean;
  /** Returns whether a command has announced an event of the key, which needs an operation. */
  hasEvent?(key: Key): boolean;
  /**
   * Whether JSON values are known to be stored inline. A splice of a large collection would fail.
   */
  readonly maySplice: boolean;
  readonly valueSizeBytesMax: number;
  /** JSON size above which a collection becomes a large collection. */
  readonly documentSizeBytesMax: number;
}

/** A new key as of the end of the command that created it. */
interface Creation {
  readonly record: RecordView;
  /** The operation that created it, if it is a large collection. */
  readonly made: EditOperation | undefined;
}

export class WriteSet {
  readonly #options: WriteSetOptions;
  /**
   * Moves, the writes that they depend on, and sealed writes, in order. They are committed before
   * all other operations.
   */
  readonly #first: TxnOperation[] = [];
  /** Operations on each key since its last move or seal, in order. */
  readonly #changes = new Map<Key, TxnOperation[]>();
  /** Records of the keys immediately after a move or a seal. */
  readonly #moved = new Map<Key, RecordView | undefined>();
  /**
   * TTLs and Unix times that commands have set. They are committed as given, because the overlay's
   * deadlines come from this node's estimate of partition time.
   */
  readonly #givenExpiries = new Map<Key, Expiry>();
  /** Keys that the current command has written. */
  readonly #recent: Key[] = [];
  /** Keys that were absent before the execution and present between two of its commands. */
  readonly #created = new Map<Key, Creation>();
  /** Size of the items of the large collections that this execution creates. */
  #convertedBytes = 0;

  /** Size of the latest operation on each key. */
  readonly #sizesBytes = new Map<Key, number>();
  #sizeBytes = 0;

  constructor(options: WriteSetOptions) {
    this.#options = options;
  }

  get keyCount(): number {
    return this.#changes.size + this.#moved.size;
  }

  /**
   * Size up to which a collection that could stay inline is converted. Only the first may fill the
   * log entry; the others leave room for the remaining keys, and wait for a later change.
   */
  get roomBytes(): number {
    if (this.#convertedBytes === 0) return REDIS_CONVERTED_SIZE_BYTES_MAX;
    return REDIS_CONVERTED_SIZE_BYTES_MAX / 2 - this.#convertedBytes;
  }

  /** Approximate size of the values that the write set and the overlay retain. */
  get sizeBytes(): number {
    return this.#sizeBytes + (this.#first.length + this.#recent.length) * REFERENCE_SIZE_BYTES;
  }

  /** Returns whether a command has written the key. */
  has(key: Key): boolean {
    return this.#changes.has(key) || this.#moved.has(key);
  }

  /** Returns the written keys. */
  keys(): Set<Key> {
    return new Set([...this.#changes.keys(), ...this.#moved.keys()]);
  }

  #of(key: Key): TxnOperation[] {
    let own = this.#changes.get(key);
    if (own === undefined) this.#changes.set(key, own = []);
    return own;
  }

  /** Records that the items of the key's large collection have changed. */
  noteEdited(key: Key): void {
    this.#of(key);
  }

  /** Records an operation. Call it after the operation has been applied to the overlay. */
  note(operation: TxnOperation & { readonly key: Key }): void {
    this.#noteTtl(operation);
    if (this.#recent.at(-1) !== operation.key) this.#recent.push(operation.key);
    if (operation.kind === "edit") this.#convertedBytes += operation.edits.length;
    if (operation.kind !== "move") return this.#append(operation);
    const { key, from } = operation;
    this.#first.push(operation);
    this.#changes.delete(key);
    this.#moved.set(from, undefined).set(key, this.#options.overlay.get(key));
  }

  #append(operation: TxnOperation & { readonly key: Key }): void {
    const { key } = operation;
    const own = this.#of(key);
    // Of several operations, only the creation of a large collection is needed later.
    if (own.length > 1) own.splice(0, own.length, this.madeBy(key) ?? operation);
    own.push(operation);
    const sizeBytes = operation.kind === "edit"
      ? operation.edits.length
      : storedLength(this.#options.overlay.get(key)?.value ?? "");
    this.#sizeBytes += sizeBytes - (this.#sizesBytes.get(key) ?? 0);
    this.#sizesBytes.set(key, sizeBytes);
  }

  /** Remembers the keys that the current command has created, because another command follows. */
  endCommand(): void {
    const { overlay, before } = this.#options;
    for (const key of this.#recent.splice(0)) {
      const record = overlay.get(key);
      if (record === undefined || this.#created.has(key) || before(key) !== undefined) continue;
      this.#created.set(key, { record, made: this.madeBy(key) });
    }
  }

  #noteTtl(operation: TxnOperation & { readonly key: Key }): void {
    const { key } = operation;
    let given: Expiry | undefined;
    if (operation.kind === "move") {
      given = this.#givenExpiries.get(operation.from);
      this.#givenExpiries.delete(operation.from);
    } else if (operation.kind !== "delete") {
      const expiry = "expiry" in operation ? operation.expiry : undefined;
      if (expiry === undefined ? operation.kind !== "put" : expiry.kind === "keep") return;
      if (expiry?.kind === "after" || expiry?.kind === "wall") given = expiry;
    }
    if (given === undefined) this.#givenExpiries.delete(key);
    else this.#givenExpiries.set(key, given);
  }

  /** Returns the expiry that gives any key the remaining lifetime of this record. */
  expiryOf({ key, expiresAtMs }: RecordView): Expiry {
    // A time in the past deletes its key, which a later command may create again without a deadline.
    if (expiresAtMs === undefined) return NO_EXPIRY;
    // Reach: ttl-stays-relative
    return this.#givenExpiries.get(key) ?? { kind: "at", timeMs: expiresAtMs };
  }

  /** Returns the expiry with which the record's own key is written. */
  #expiryChange(after: RecordView): Expiry {
    const expiry = this.expiryOf(after);
    const isKept = expiry.kind === "at" && expiry.timeMs === this.#before(after.key)?.expiresAtMs;
    return isKept ? KEEP_EXPIRY : expiry;
  }

  /**
   * Emits the pending changes of a move's source key. Call it before the overlay applies the move.
   */
  beginMove({ from }: MoveOperation): void {
    const own = this.#changes.get(from);
    const operation = own && this.#operationFor(from, own);
    if (operation !== undefined) this.#first.push(operation);
    this.#changes.delete(from);
  }

  /** Keeps the key's only pending operation from being coalesced with later ones. */
  seal(key: Key): void {
    const [own, after] = [this.#changes.get(key), this.#options.overlay.get(key)];
    if (own?.length !== 1 || isCollectionMarker(after?.value)) return;
    this.#first.push(this.#operationFor(key, own)!);
    this.#changes.delete(key);
    this.#sizesBytes.delete(key);
    this.#moved.set(key, after);
  }

  /**
   * Returns the operation that created the key's large collection, if this execution created it.
   */
  madeBy(key: Key): EditOperation | undefined {
    return this.#changes.get(key)?.findLast((operation) => operation.kind === "edit");
  }

  /** Returns the operations to commit if the read set is unchanged. */
  operations(): TxnOperation[] {
    const last = Array.from(this.#changes, ([key, own]) => this.#operationFor(key, own));
    return [
      ...this.#transientOperations(),
      ...this.#first,
      ...last.filter((operation) => operation !== undefined),
    ];
  }

  /** Returns a write and a delete for each key that existed only between commands. */
  #transientOperations(): TxnOperation[] {
    const operations: TxnOperation[] = [];
    for (const [key, { record, made }] of this.#created) {
      // The key already appears in the history, with its move or its sealed write.
      if (this.#options.overlay.get(key) !== undefined || this.#moved.has(key)) continue;
      // The write has no expiry, because a deadline that passes before the commit would cancel it.
      const write = isCollectionMarker(record.value)
        ? { ...made!, expiry: NO_EXPIRY }
        : this.#sized(toPut(record, NO_EXPIRY));
      operations.push(write, { kind: "delete", key });
    }
    return operations;
  }

  #before(key: Key): RecordView | undefined {
    return this.#moved.has(key) ? this.#moved.get(key) : this.#options.before(key);
  }

  #operationFor(key: Key, own: readonly TxnOperation[]): TxnOperation | undefined {
    const { overlay, maySplice, valueSizeBytesMax } = this.#options;
    const after = overlay.get(key);
    if (after !== undefined && isCollectionMarker(after.value)) {
      return this.#largeCollectionOperation(after, own);
    }
    const operation = own.length === 1 ? unconditional(own[0]) : this.#replacing(key, after);
    if (operation?.kind !== "put") return operation;
    const sized = this.#sized(operation);
    if (sized.kind === "edit" || !maySplice) return sized;
    return partialWrite(operation, this.#before(key), after!, valueSizeBytesMax);
  }

  /**
   * Returns `put`, or the creation of a large collection if its JSON is too long to stay inline.
   */
  #sized(put: PutOperation): PutOperation | EditOperation {
    const { key, contentType, value, expiry = NO_EXPIRY } = put;
    const { documentSizeBytesMax, staysInline, valueSizeBytesMax } = this.#options;
    if (staysInline(key)) return put;
    if (value instanceof Uint8Array && value.length > documentSizeBytesMax && kindOf(contentType)) {
      const made = editsFromJson(contentType, latin1FromBytes(value), true);
      if (made === undefined) return put;
      if (made.edits.length > this.roomBytes && value.length <= valueSizeBytesMax) return put;
      this.#convertedBytes += made.edits.length;
      return { kind: "edit", key, contentType, isNew: true, edits: made.edits, expiry };
    }
    return put;
  }

  #replacing(key: Key, after: RecordView | undefined): TxnOperation | undefined {
    if (after === undefined) {
      return this.#before(key) === undefined ? undefined : { kind: "delete", key };
    }
    return toPut(after, this.#expiryChange(after));
  }

  /** Returns the operation that applies the changes to a large collection's items and expiry. */
  #largeCollectionOperation(
    after: RecordView,
    own: readonly TxnOperation[],
  ): TxnOperation | undefined {
    const { key, contentType } = after;
    const edits = this.#options.takeEdits(key);
    if (edits.length === 0 && own.length === 1) return unconditional(own[0]);
    const expiry = this.#expiryChange(after);
    const made = this.madeBy(key);
    if (made !== undefined) return { ...made, edits: concatBytes([made.edits, edits]), expiry };
    const isKept = expiry.kind === "keep" ||
      expiry.kind === "none" && this.#before(key)?.expiresAtMs === undefined;
    // A TTL that was changed and changed back still needs a new revision, for WATCH.
    const isUntouched = isKept && own.length === 0 && !this.#options.hasEvent?.(key);
    if (edits.length === 0) return isUntouched ? undefined : { kind: "touch", key, expiry };
    return { kind: "edit", key, contentType, isNew: false, edits, ...(isKept ? {} : { expiry }) };
  }
}
