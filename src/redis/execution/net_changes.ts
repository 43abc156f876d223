// What commands have done to each key, and the operations that do the same to what the cluster holds: one a key, whatever
// was done to it. Only a long value that gets another key needs an order: what was done before that goes before it.

import { concatBytes, latin1FromBytes } from "../../base/bytes.ts";
import { editsOfDocument, isLong, type Overlay } from "../../store/mod.ts";
import type {
  EditOperation,
  Expiry,
  Key,
  MoveOperation,
  RecordView,
  TxnOperation,
} from "../../store/types.ts";
import { kindOf } from "../structures/structure.ts";
import { commandValueOf } from "../values.ts";
import { partialWrite } from "./partial_writes.ts";

const NO_EXPIRY = { kind: "none" } as const;
const KEEP_EXPIRY = { kind: "keep" } as const;

/** Drops the conditions of a touch: they were decided in the dry run, and its reply depends on that. */
function unconditional(operation: TxnOperation): TxnOperation {
  if (operation.kind !== "touch") return operation;
  return { kind: "touch", key: operation.key, expiry: operation.expiry };
}

export interface NetChangesOptions {
  /** What keys held before. */
  before(key: Key): RecordView | undefined;
  /** What they hold now. */
  readonly overlay: Overlay;
  /** The edits that commands made in the key's long value since the last call. */
  takeEdits(key: Key): Uint8Array;
  /** Whether documents are known to be stored as bytes. A splice of a long value fails. */
  readonly maySplice: boolean;
  readonly valueSizeBytesMax: number;
  /** Structures with longer documents become long values. */
  readonly documentSizeBytesMax: number;
}

export class NetChanges {
  readonly #options: NetChangesOptions;
  /** In their order, before all others. */
  readonly #first: TxnOperation[] = [];
  /** What has changed each key since those, in order. */
  readonly #changes = new Map<Key, TxnOperation[]>();
  /** What keys held right after a long value had left them, or come to them. */
  readonly #moved = new Map<Key, RecordView | undefined>();
  /**
   * The times to live that commands have set. They are committed as relative times, because the
   * overlay's deadlines come from this node's estimate of partition time.
   */
  readonly #ttlsMs = new Map<Key, number>();

  constructor(options: NetChangesOptions) {
    this.#options = options;
  }

  get keyCount(): number {
    return this.#changes.size + this.#moved.size;
  }

  /** Whether a command has written the key. */
  has(key: Key): boolean {
    return this.#changes.has(key) || this.#moved.has(key);
  }

  /** The keys that were changed. */
  keys(): Set<Key> {
    return new Set([...this.#changes.keys(), ...this.#moved.keys()]);
  }

  #of(key: Key): TxnOperation[] {
    let own = this.#changes.get(key);
    if (own === undefined) this.#changes.set(key, own = []);
    return own;
  }

  /** The items of the key's long value have changed. */
  noteEdited(key: Key): void {
    this.#of(key);
  }

  /** Call when the overlay has it. */
  note(operation: TxnOperation & { readonly key: Key }): void {
    this.#noteTtl(operation);
    if (operation.kind !== "move") return void this.#of(operation.key).push(operation);
    const { key, from } = operation;
    this.#first.push(operation);
    this.#changes.delete(key);
    this.#moved.set(from, undefined).set(key, this.#options.overlay.get(key));
  }

  #noteTtl(operation: TxnOperation & { readonly key: Key }): void {
    const { key } = operation;
    let ttlMs: number | undefined;
    if (operation.kind === "move") {
      ttlMs = this.#ttlsMs.get(operation.from);
      this.#ttlsMs.delete(operation.from);
    } else if (operation.kind !== "delete") {
      const expiry = "expiry" in operation ? operation.expiry : undefined;
      if (expiry === undefined ? operation.kind !== "put" : expiry.kind === "keep") return;
      if (expiry?.kind === "after") ttlMs = expiry.ttlMs;
    }
    if (ttlMs === undefined) this.#ttlsMs.delete(key);
    else this.#ttlsMs.set(key, ttlMs);
  }

  /** Returns the expiry that gives any key the lifetime that this record has now. */
  expiryOf({ key, expiresAtMs }: RecordView): Expiry {
    const ttlMs = this.#ttlsMs.get(key);
    if (ttlMs !== undefined) return { kind: "after", ttlMs };
    return expiresAtMs === undefined ? NO_EXPIRY : { kind: "at", timeMs: expiresAtMs };
  }

  /** Returns the expiry with which the record's own key is written. */
  #expiryChange(after: RecordView): Expiry {
    const expiry = this.expiryOf(after);
    const isKept = expiry.kind === "at" && expiry.timeMs === this.#before(after.key)?.expiresAtMs;
    return isKept ? KEEP_EXPIRY : expiry;
  }

  /** Call before the overlay moves a long value. */
  beginMove({ from }: MoveOperation): void {
    const own = this.#changes.get(from);
    const operation = own && this.#operationFor(from, own);
    if (operation !== undefined) this.#first.push(operation);
    this.#changes.delete(from);
  }

  /** What has given the key its long value, if that was made here. */
  madeBy(key: Key): EditOperation | undefined {
    return this.#changes.get(key)?.findLast((operation) => operation.kind === "edit");
  }

  /** To be committed if the keys still hold what they held before. */
  operations(): TxnOperation[] {
    const last = Array.from(this.#changes, ([key, own]) => this.#operationFor(key, own));
    return [...this.#first, ...last.filter((operation) => operation !== undefined)];
  }

  #before(key: Key): RecordView | undefined {
    return this.#moved.has(key) ? this.#moved.get(key) : this.#options.before(key);
  }

  #operationFor(key: Key, own: readonly TxnOperation[]): TxnOperation | undefined {
    const { overlay, documentSizeBytesMax, valueSizeBytesMax } = this.#options;
    const after = overlay.get(key);
    if (after !== undefined && isLong(after.value)) return this.#changingLong(after, own);
    const operation = own.length === 1 ? unconditional(own[0]) : this.#replacing(key, after);
    if (operation?.kind !== "put") return operation;
    const { contentType, value, expiry = NO_EXPIRY } = operation;
    if (value instanceof Uint8Array && value.length > documentSizeBytesMax && kindOf(contentType)) {
      const made = editsOfDocument(contentType, latin1FromBytes(value), true);
      if (made) return { kind: "edit", key, contentType, isNew: true, edits: made.edits, expiry };
    }
    if (!this.#options.maySplice) return operation;
    return partialWrite(operation, this.#before(key), after!, valueSizeBytesMax);
  }

  #replacing(key: Key, after: RecordView | undefined): TxnOperation | undefined {
    if (after === undefined) {
      return this.#before(key) === undefined ? undefined : { kind: "delete", key };
    }
    const { value, contentType } = after;
    const expiry = this.#expiryChange(after);
    return { kind: "put", key, value: commandValueOf(value), contentType, expiry };
  }

  /** What was done to items and time to live of a long value. */
  #changingLong(after: RecordView, own: readonly TxnOperation[]): TxnOperation | undefined {
    const { key, contentType } = after;
    const edits = this.#options.takeEdits(key);
    if (edits.length === 0 && own.length === 1) return unconditional(own[0]);
    const expiry = this.#expiryChange(after);
    const made = this.madeBy(key);
    if (made !== undefined) return { ...made, edits: concatBytes([made.edits, edits]), expiry };
    const isKept = expiry.kind === "keep" ||
      expiry.kind === "none" && this.#before(key)?.expiresAtMs === undefined;
    if (edits.length === 0) return isKept ? undefined : { kind: "touch", key, expiry };
    return { kind: "edit", key, contentType, isNew: false, edits, ...(isKept ? {} : { expiry }) };
  }
}
