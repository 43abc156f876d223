// What the operations of one transaction work on, and how much of it: the overlay, and the bounds of what they may read,
// write and answer together.

import type { DocumentRenderer, LongVersion } from "../long/documents.ts";
import { plainRecord } from "../records/record_page.ts";
import type {
  ContentType,
  Expiry,
  Held,
  Key,
  OperationError,
  RecordView,
  TxnLimits,
  TxnOperationResult,
  TxnUsage,
} from "../types.ts";
import { isLong, storedLength, type StoredValue } from "../value.ts";
import type { Overlay } from "./overlay.ts";

/** Why the whole transaction fails, however it treats failing operations. */
export type Excess = "range-too-large" | "txn-too-large";

/** What an operation answers. */
export type Answer = TxnOperationResult | Excess;

/** What a record in an answer counts beside its value: its names may be escaped on the way. */
const RECORD_OVERHEAD_BYTES = 256;
const ESCAPED_CHARACTER_BYTES = 6;

export function failed(error: OperationError): TxnOperationResult {
  return { kind: "failed", error };
}

export class Work {
  readonly overlay: Overlay;
  readonly limits: TxnLimits;
  #rangeKeys = 0;
  #workBytes = 0;
  #answerBytes = 0;
  #documentsBytes = 0;
  /** Records of long values in the answer, with the version that each was read at. */
  readonly #longRecords: { record: { value: StoredValue } & RecordView; version: LongVersion }[] =
    [];

  constructor(overlay: Overlay, limits: TxnLimits) {
    this.overlay = overlay;
    this.limits = limits;
  }

  /** The bytes counted so far, including those that exceeded a limit. */
  get usage(): TxnUsage {
    const usage = { workSizeBytes: this.#workBytes, answerSizeBytes: this.#answerBytes };
    const documentsSizeBytes = this.#documentsBytes;
    return documentsSizeBytes === 0 ? usage : { ...usage, documentsSizeBytes };
  }

  /** Counts bytes that are read or written to compute something; false if there are too many. */
  count(bytes: number): boolean {
    this.#workBytes += bytes;
    return this.#workBytes <= this.limits.workSizeBytesMax;
  }

  /** What a key holds, as the answer has it; a string if the answer becomes too long. */
  held(live: RecordView | undefined): Held | Excess {
    if (live === undefined) return { revision: 0 };
    const names = live.key.length + live.contentType.length;
    this.#answerBytes += RECORD_OVERHEAD_BYTES + names * ESCAPED_CHARACTER_BYTES +
      storedLength(live.value);
    if (this.#answerBytes > this.limits.answerSizeBytesMax) return "txn-too-large";
    const record = plainRecord(live);
    if (!isLong(record.value)) return { revision: live.revision, record };
    const own = { ...record };
    this.#longRecords.push({ record: own, version: this.overlay.versionOf(live.key) });
    return { revision: live.revision, record: own };
  }

  /**
   * Replaces the marks of long values in the answer with their documents, as far as they fit. Call
   * it after the last operation, so that a document never makes the transaction fail.
   */
  showDocuments(renderer: DocumentRenderer): void {
    const { valueSizeBytesMax, answerSizeBytesMax } = this.limits;
    for (const { record, version } of this.#longRecords) {
      const roomBytes = Math.min(valueSizeBytesMax, answerSizeBytesMax - this.#answerBytes);
      const document = renderer.render(record.contentType, version, roomBytes);
      if (document === undefined) continue;
      record.value = document;
      this.#answerBytes += document.length;
      this.#documentsBytes += document.length;
    }
  }

  /** Live records of [start, end); undefined if ranges touch too many keys. */
  range(start: Key, end: Key): readonly RecordView[] | undefined {
    const found = this.overlay.range(start, end, this.limits.rangeKeysMax - this.#rangeKeys);
    this.#rangeKeys += found?.length ?? 0;
    return found;
  }

  /** Writes a computed value; an existing key keeps its content type. Returns its revision. */
  change(
    operation: {
      readonly key: Key;
      readonly contentType: ContentType;
      readonly expiry?: Expiry;
    },
    value: StoredValue,
    live: RecordView | undefined,
  ): number {
    const { key, contentType, expiry = { kind: "keep" } } = operation;
    return this.overlay.set(key, value, live?.contentType ?? contentType, expiry, live);
  }
}
