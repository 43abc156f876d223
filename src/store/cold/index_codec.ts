// Codec of the cold index in a checkpoint. The index comes first, and a snapshot of everything else
// (`snapshot_format.ts`) follows in further chunks. Numbers are encoded as in `envelope.ts`.
//
//   first chunk   manifest: format u8 | number of hot records | number of cold records
//                 | u8 count, content types (u8 length, bytes)
//                 | u32 count, value files (number | live bytes), in ascending order
//   next chunks   leaves (u16 length, entries as in `leaf.ts`), until they hold all cold records

import { BytesReader, BytesWriter, CodecError } from "../../base/codec.ts";
import { STORE_SNAPSHOT_CHUNK_BYTES } from "../../base/limits.ts";
import { latin1FromRange } from "../../base/bytes.ts";
import { isMarked } from "../stored_expiry.ts";
import { type ColdIndex, type ColdManifest, measureFileEntry } from "./cold_index.ts";
import { COLD_KEY_SIZE_BYTES_MAX, EntryBody, HEAD_BYTES, readKey, skipEntry } from "./leaf.ts";
import { FILE_SPAN_BYTES } from "./value_log.ts";

const FORMAT = 1;
const NO_COLD_RECORDS: ColdManifest = { size: 0, types: [], liveBytes: new Map() };

/** Yields the chunks of a frozen index. `hotCount` is the number of records that follow. */
export function* encodeColdIndex(
  index: ColdIndex | undefined,
  hotCount: number,
): Generator<Uint8Array<ArrayBuffer>> {
  const { size, types, liveBytes } = index ?? NO_COLD_RECORDS;
  const writer = new BytesWriter();
  writer.u8(FORMAT).integer(hotCount).integer(size).u8(types.length);
  for (const type of types) writer.u8(type.length).latin1(type);
  writer.u32(liveBytes.size);
  for (const [file, sizeBytes] of [...liveBytes].sort(([a], [b]) => a - b)) {
    writer.integer(file).integer(sizeBytes);
  }
  yield writer.take();
  for (const leaf of index?.leafBytes() ?? []) {
    writer.u16(leaf.length).raw(leaf);
    if (writer.length >= STORE_SNAPSHOT_CHUNK_BYTES) yield writer.take();
  }
  if (writer.length > 0) yield writer.take();
}

function damaged(problem: string): CodecError {
  return new CodecError(`Cannot load the cold index: ${problem}`);
}

/** Streaming decoder that validates every entry, because the index trusts its leaves. */
export class ColdIndexDecoder {
  readonly #index: ColdIndex | undefined;
  manifest: ColdManifest | undefined;
  /** Number of hot records that the manifest announces. */
  hotCount = 0;
  /** Stored size of the largest value so far. */
  valueSizeBytesMax = 0;
  #count = 0;
  /** Live bytes of each file that no entry has accounted for yet. */
  readonly #unseen = new Map<number, { sizeBytes: number }>();
  readonly #body = new EntryBody();
  /** Key of the previous entry. Its length is -1 before the first entry. */
  readonly #key = new Uint8Array(COLD_KEY_SIZE_BYTES_MAX);
  #keyLength = -1;

  /** Restores into the empty `index`. Without one, only a checkpoint without cold records loads. */
  constructor(index: ColdIndex | undefined) {
    this.#index = index;
  }

  get isComplete(): boolean {
    return this.#count === this.manifest?.size;
  }

  /** Loads the next chunk. Throws `CodecError` on malformed or inconsistent input. */
  push(chunk: Uint8Array): void {
    const reader = new BytesReader(chunk);
    if (this.manifest === undefined) this.#readManifest(reader);
    else while (reader.remaining > 0) this.#readLeaf(new Uint8Array(reader.raw(reader.u16())));
    if (this.#count > this.manifest!.size) throw damaged("it has more keys than its manifest");
    if (this.isComplete && this.#unseen.values().some(({ sizeBytes }) => sizeBytes !== 0)) {
      throw damaged("its entries do not add up to the live bytes in its manifest");
    }
  }

  #readManifest(reader: BytesReader): void {
    const format = reader.u8();
    if (format !== FORMAT) throw damaged(`unknown format ${format}`);
    this.hotCount = reader.integer();
    const size = reader.integer();
    const types = Array.from({ length: reader.u8() }, () => reader.latin1(reader.u8()));
    const liveBytes = new Map<number, number>();
    for (let left = reader.u32(), last = -1; left > 0; left--) {
      const file = reader.integer();
      const sizeBytes = reader.integer();
      if (file <= last || sizeBytes === 0) throw damaged("its list of value files is malformed");
      liveBytes.set(last = file, sizeBytes);
      this.#unseen.set(file, { sizeBytes });
    }
    reader.end();
    if (size > 0 && this.#index === undefined) throw damaged("this replica has no value files");
    this.manifest = { size, types, liveBytes };
    this.#index?.restoreManifest(this.manifest);
  }

  #readLeaf(bytes: Uint8Array): void {
    if (bytes.length < HEAD_BYTES || bytes[0] !== 0) throw damaged("a leaf has no first key");
    const key = this.#key;
    const isFirst = this.#keyLength < 0;
    let shared = 0;
    const end = Math.min(this.#keyLength, bytes[1]);
    while (shared < end && key[shared] === bytes[HEAD_BYTES + shared]) shared++;
    let dueMs = Infinity;
    for (let at = 0; at < bytes.length; at = skipEntry(bytes, at)) {
      if (at + HEAD_BYTES > bytes.length || skipEntry(bytes, at) > bytes.length) {
        throw damaged("a leaf ends in the middle of an entry");
      }
      this.#readKey(bytes, at, at === 0 ? shared : bytes[at]);
      this.#readBody(bytes, at);
      dueMs = Math.min(dueMs, this.#body.expiresAtMs);
      this.#count++;
    }
    const fence = isFirst ? "" : latin1FromRange(bytes, HEAD_BYTES, HEAD_BYTES + shared + 1);
    this.#index!.restoreLeaf(fence, bytes, dueMs);
  }

  /** Reads a key, which must first differ from its predecessor at `shared`, and be greater. */
  #readKey(bytes: Uint8Array, at: number, shared: number): void {
    const before = this.#keyLength;
    const length = bytes[at] + bytes[at + 1];
    const next = bytes[at + HEAD_BYTES + shared - bytes[at]];
    const ascends = before < 0 ||
      shared < length && (shared === before || shared < before && next > this.#key[shared]);
    if (!ascends) throw damaged("keys are not in ascending order");
    if (length > COLD_KEY_SIZE_BYTES_MAX) throw damaged("a key is too long");
    this.#keyLength = readKey(bytes, at, this.#key);
  }

  #readBody(bytes: Uint8Array, at: number): void {
    const body = this.#body;
    const most = Number.MAX_SAFE_INTEGER;
    const isValid = body.read(bytes, at) === skipEntry(bytes, at) &&
      body.type < this.manifest!.types.length && body.revision <= most &&
      body.createRevision <= most &&
      (body.expiresAtMs === Infinity || isMarked(body.expiresAtMs) ||
        body.expiresAtMs > 0 && body.expiresAtMs <= most);
    if (!isValid) throw damaged("an entry is malformed");
    if (body.storedLength > this.valueSizeBytesMax) this.valueSizeBytesMax = body.storedLength;
    if (body.isInline) return;
    const number = Math.floor(body.address / FILE_SPAN_BYTES);
    const file = this.#unseen.get(number);
    const sizeBytes = measureFileEntry(this.#keyLength, body);
    if (file === undefined || body.address + sizeBytes > (number + 1) * FILE_SPAN_BYTES) {
      throw damaged("an address is outside the value files in its manifest");
    }
    file.sizeBytes -= sizeBytes;
  }
}
