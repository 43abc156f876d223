// A cursor that validates and hashes the records of a `Records` payload (`records.ts`), without
// decoding their values.

import { BytesReader, CodecError } from "../base/codec.ts";
import { readContentType } from "../store/entries/fields.ts";
import { ReceivedRecord } from "../store/records/record_page.ts";
import { isCollectionMarker, PLAIN, readStoredBytes } from "../store/value.ts";
import { createHash, type Hash128, hashRawRecord, recordHash } from "./content_hash.ts";
import { RawRecord } from "./raw_record.ts";
import { readRecordKey } from "./records.ts";

export class RecordHasher {
  /** The current record's fields and hash. Each call of `advance` overwrites them. */
  key = "";
  expires = false;
  isCollection = false;
  readonly hash: Hash128 = createHash();
  readonly #payload: Uint8Array;
  readonly #reader: BytesReader;
  readonly #raw = new RawRecord();

  constructor(payload: Uint8Array) {
    this.#payload = payload;
    this.#reader = new BytesReader(payload);
    this.#raw.view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  }

  /** Moves to the next record, and returns false at the end. Throws `CodecError`. */
  advance(): boolean {
    const reader = this.#reader;
    const raw = this.#raw;
    if (reader.remaining === 0) return false;
    const key = this.key = readRecordKey(reader);
    raw.keyAt = reader.offset - key.length;
    raw.keyLength = key.length;
    const revision = reader.integer();
    const createRevision = reader.integer();
    this.expires = reader.integer() !== 0;
    const contentType = readContentType(reader);
    if (this.#payload[reader.offset] === PLAIN) {
      reader.skip(1);
      raw.valueLength = reader.u32();
      raw.valueAt = reader.skip(raw.valueLength);
      raw.setContentType(contentType);
      this.isCollection = false;
      hashRawRecord(raw, this.hash);
    } else {
      const value = readStoredBytes(reader);
      this.isCollection = isCollectionMarker(value);
      const head = { key, contentType, revision, createRevision, expiresAtMs: undefined };
      try {
        recordHash(new ReceivedRecord(head, value), this.hash);
      } catch (cause) {
        throw new CodecError("Cannot read a record: its compressed value is damaged", { cause });
      }
    }
    return true;
  }
}
