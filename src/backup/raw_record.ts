// A flyweight for a record with an uncompressed value, which points at the bytes of a page or a
// block. A dump copies and hashes most records in this form, because decoding a small record costs
// several times as much.

import { bytesFromLatin1 } from "../base/bytes.ts";

/** Number of cached content types at which the cache starts again. */
const TYPE_FIELDS_MAX = 256;

export class RawRecord {
  /** Memory that holds the key and the value. */
  view: DataView = new DataView(new ArrayBuffer(0));
  keyAt = 0;
  keyLength = 0;
  valueAt = 0;
  valueLength = 0;
  /** The content type with its length, as blocks and the content hash have it. */
  typeField: DataView = new DataView(new ArrayBuffer(1));
  /** The fields of the content types that have occurred, of which most partitions have few. */
  readonly #typeFields = new Map<string, DataView>();
  #contentType = "";

  setContentType(contentType: string): void {
    if (contentType === this.#contentType) return;
    this.#contentType = contentType;
    if (this.#typeFields.size >= TYPE_FIELDS_MAX) this.#typeFields.clear();
    this.typeField = this.#typeFields.getOrInsertComputed(contentType, encodeTypeField);
  }
}

function encodeTypeField(contentType: string): DataView {
  const length = String.fromCharCode(contentType.length);
  return new DataView(bytesFromLatin1(length + contentType).buffer);
}
