// Finds the last write of each key in a log by hybrid hash aggregation, in bounded memory.
//
// A table maps each key to the position of its last write, and a removal frees the entry, so keys
// that are long deleted cost nothing. Whenever the table outgrows its budget, it is partitioned by
// hash into temporary files, and each file is later reduced in the same way.

import { codeAt } from "../../base/bytes.ts";
import { BytesReader, BytesWriter } from "../../base/codec.ts";
import { BACKUP_READ_SIZE_BYTES, RESTORE_TABLE_BYTES_MAX } from "../../base/limits.ts";
import { TemporaryFile } from "../transfer/temporary_file.ts";

/** Estimated memory of a table entry, apart from the characters of its key. */
const ENTRY_OVERHEAD_BYTES = 100;
/** Number of files into which an overfull table is partitioned. */
const FANOUT = 64;
const PAGE_BITS = 1024;
/** Size of a `KeyFilter`, which is selective up to a few million keys. */
const FILTER_BITS = 2 ** 23;

/** The position of a write that removes its key. */
export const REMOVED = 0;

/** A key, and the positive position of its write in the log or `REMOVED`. */
export type Write = readonly [key: string, position: number];

/** Computes FNV-1a with a final mix. Different seeds give independent hashes. */
function hashKey(key: string, seed: number): number {
  let hash = 0x811c9dc5 + Math.imul(seed, 0x9e3779b9);
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ codeAt(key, i), 0x01000193);
  hash = Math.imul(hash ^ hash >>> 16, 0x85ebca6b);
  return (hash ^ hash >>> 13) >>> 0;
}

/** A sparse bitmap, which allocates only the pages that have members. */
export class Bitmap {
  readonly #pages = new Map<number, Uint8Array>();

  add(bit: number): void {
    const number = Math.floor(bit / PAGE_BITS);
    let page = this.#pages.get(number);
    if (page === undefined) this.#pages.set(number, page = new Uint8Array(PAGE_BITS / 8));
    page[bit % PAGE_BITS >> 3] |= 1 << bit % 8;
  }

  has(bit: number): boolean {
    const page = this.#pages.get(Math.floor(bit / PAGE_BITS));
    return page !== undefined && (page[bit % PAGE_BITS >> 3] & 1 << bit % 8) !== 0;
  }

  /** Returns false only if the range has no member. */
  mayIntersect(start: number, end: number): boolean {
    for (let number = Math.floor(start / PAGE_BITS); number * PAGE_BITS < end; number++) {
      if (this.#pages.has(number)) return true;
    }
    return false;
  }
}

/** A Bloom filter with one hash function. */
export class KeyFilter {
  readonly #bits = new Bitmap();

  add(key: string): void {
    this.#bits.add(hashKey(key, 0) % FILTER_BITS);
  }

  mayHave(key: string): boolean {
    return this.#bits.has(hashKey(key, 0) % FILTER_BITS);
  }
}

/** A part of a log in a temporary file. */
class SpilledLog implements Disposable {
  readonly #file = new TemporaryFile();
  readonly #buffer = new BytesWriter();
  readonly #chunkSizesBytes: number[] = [];

  add([key, position]: Write): void {
    this.#buffer.u16(key.length).latin1(key).f64(position);
    if (this.#buffer.length < BACKUP_READ_SIZE_BYTES / FANOUT) return;
    this.#file.append(this.#buffer.view());
    this.#chunkSizesBytes.push(this.#buffer.length);
    this.#buffer.clear();
  }

  *#readChunks(): Generator<Uint8Array> {
    for (const sizeBytes of this.#chunkSizesBytes) {
      const chunk = this.#file.read(sizeBytes);
      yield chunk;
      chunk.buffer.transfer(0);
    }
    yield this.#buffer.view();
  }

  *read(): Generator<Write> {
    for (const chunk of this.#readChunks()) {
      const reader = new BytesReader(chunk);
      while (reader.remaining > 0) yield [reader.latin1(reader.u16()), reader.f64()];
    }
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }
}

/**
 * Adds the position of each key's last write to `found`, unless that write removes the key. Throws
 * `OutputError` if the temporary directory has no room.
 */
export function findLastWrites(log: Iterable<Write>, found: Bitmap, depth = 1): void {
  using files = new DisposableStack();
  const table = new Map<string, number>();
  let sizeBytes = 0;
  const parts = Array.from({ length: FANOUT }, () => files.use(new SpilledLog()));
  let spilledKeys: KeyFilter | undefined;
  const spill = () => {
    for (const write of table) {
      parts[hashKey(write[0], depth) % FANOUT].add(write);
      (spilledKeys ??= new KeyFilter()).add(write[0]);
    }
    table.clear();
    sizeBytes = 0;
  };
  for (const [key, position] of log) {
    const countBefore = table.size;
    // A removal stays in the table if a file may have an earlier write of its key.
    if (position === REMOVED && !spilledKeys?.mayHave(key)) table.delete(key);
    else table.set(key, position);
    sizeBytes += (table.size - countBefore) * (ENTRY_OVERHEAD_BYTES + key.length);
    if (sizeBytes > RESTORE_TABLE_BYTES_MAX && table.size > 1) spill();
  }
  if (spilledKeys === undefined) return table.forEach((position) => found.add(position));
  spill();
  for (const part of parts) findLastWrites(part.read(), found, depth + 1);
}
