// Execution context of one extended transaction: its overlay, and the accounting of its work, range
// keys and response size against its limits.

import { isRedisType, toPublicType } from "../../base/content_type.ts";
import { Feature, Level } from "../../base/levels.ts";
import type { CollectionRenderer, CollectionVersion } from "../collections/documents.ts";
import { plainRecord } from "../records/record_page.ts";
import type {
  ContentType,
  Expiry,
  Key,
  KeyState,
  OperationError,
  RecordView,
  TxnLimits,
  TxnOperationResult,
  TxnUsage,
} from "../types.ts";
import { isCollectionMarker, storedLength, type StoredValue } from "../value.ts";
import type { LimitError, Overlay } from "./overlay.ts";

/** Return value of an operation. */
export type OperationReturn = TxnOperationResult | LimitError;

/**
 * Fixed cost of a record in a response. Its key and content type also count as if fully escaped.
 */
const RECORD_OVERHEAD_BYTES = 256;
const ESCAPED_CHARACTER_BYTES = 6;
/**
 * Work counted for each record that a range deletion removes, and for each that it passes over, such
 * as an expired one. A node may commit all parts of a transaction in one turn, so the work limit
 * allows about 32,000 keys in all. Logs replay with these values, so they must not change.
 */
const DELETED_RECORD_WORK_BYTES = 1024;
const SKIPPED_RECORD_WORK_BYTES = 128;

export function failed(error: OperationError): TxnOperationResult {
  return { kind: "failed", error };
}

export class TxnContext {
  readonly overlay: Overlay;
  readonly limits: TxnLimits;
  #rangeKeys = 0;
  #workBytes = 0;
  #responseBytes = 0;
  #documentsBytes = 0;
  /** Large collections in the response, with the version at which each was read. */
  readonly #longRecords: {
    record: { value: StoredValue } & RecordView;
    version: CollectionVersion;
  }[] = [];

  constructor(overlay: Overlay, limits: TxnLimits) {
    this.overlay = overlay;
    this.limits = limits;
  }

  /** Bytes counted so far, including bytes that exceeded a limit. */
  get usage(): TxnUsage {
    const usage = { workSizeBytes: this.#workBytes, answerSizeBytes: this.#responseBytes };
    const documentsSizeBytes = this.#documentsBytes;
    return documentsSizeBytes === 0 ? usage : { ...usage, documentsSizeBytes };
  }

  /**
   * Counts bytes read or written for a computation. Returns false if the work limit is exceeded.
   */
  count(bytes: number): boolean {
    this.#workBytes += bytes;
    // Reach: TXN_WORK_SIZE_BYTES_MAX
    return this.#workBytes <= this.limits.workSizeBytesMax;
  }

  /**
   * Returns a key's state for the response, or "txn-too-large" if the response limit is exceeded.
   */
  addToResponse(live: RecordView | undefined): KeyState | LimitError {
    if (live === undefined) return { revision: 0 };
    const names = live.key.length + live.contentType.length;
    this.#responseBytes += RECORD_OVERHEAD_BYTES + names * ESCAPED_CHARACTER_BYTES +
      storedLength(live.value);
    // Reach: TXN_RESPONSE_SIZE_BYTES_MAX
    if (this.#responseBytes > this.limits.answerSizeBytesMax) return "txn-too-large";
    const record = plainRecord(this.overlay.withFinalExpiry(live));
    if (!isCollectionMarker(record.value)) return { revision: live.revision, record };
    const own = { ...record };
    this.#longRecords.push({ record: own, version: this.overlay.getVersion(live.key) });
    return { revision: live.revision, record: own };
  }

  /**
   * Replaces the collection markers in the response with JSON values, as far as they fit. Call it
   * after the last operation, so that a rendered value never makes the transaction fail.
   */
  renderCollections(renderer: CollectionRenderer): void {
    const { valueSizeBytesMax, answerSizeBytesMax } = this.limits;
    for (const { record, version } of this.#longRecords) {
      const roomBytes = Math.min(valueSizeBytesMax, answerSizeBytesMax - this.#responseBytes);
      const document = renderer.render(record.contentType, version, roomBytes);
      if (document === undefined) continue;
      record.value = document;
      this.#responseBytes += document.length;
      this.#documentsBytes += document.length;
    }
  }

  /** Returns the records that a deletion of [start, end) removes, or the exceeded limit. */
  range(start: Key, end: Key): readonly RecordView[] | LimitError {
    const { overlay, limits } = this;
    const count = (bytes: number) => overlay.level < Feature.anyKeys || this.count(bytes);
    const maySkip = () => count(SKIPPED_RECORD_WORK_BYTES);
    const found = overlay.range(start, end, limits.rangeKeysMax - this.#rangeKeys, maySkip);
    if (typeof found === "string") return found;
    // Reach: TXN_RANGE_KEYS_MAX
    this.#rangeKeys += found.length;
    return count(found.length * DELETED_RECORD_WORK_BYTES) ? found : "txn-too-large";
  }

  /**
   * Writes a computed value and returns its revision. An existing key keeps its content type unless
   * `newType` is given. It keeps the mark of Redis clients only if the operation has that mark too
   * (invariant: redis-mark).
   */
  change(
    operation: {
      readonly key: Key;
      readonly contentType: ContentType;
      readonly expiry?: Expiry;
    },
    value: StoredValue,
    live: RecordView | undefined,
    newType?: ContentType,
  ): number {
    const { key, contentType, expiry = { kind: "keep" } } = operation;
    const kept = newType ?? live?.contentType ?? contentType;
    const losesMark = this.overlay.level >= Level.Unattended && !isRedisType(contentType);
    return this.overlay.set(key, value, losesMark ? toPublicType(kept) : kept, expiry, live);
  }
}
