// A disk-backed queue between the recording of a generation and its uploads, so that a slow object
// store does not delay the polling of changes. The files have no name, so a killed process leaves
// nothing behind.

import { assert } from "../../base/assert.ts";
import { NO_BYTES } from "../../base/bytes.ts";
import { REPOSITORY_OBJECT_SIZE_BYTES } from "../../base/limits.ts";
import { osErrorMessage, OutputError } from "../io.ts";
import type { Bytes } from "./store.ts";

/** The blocks of one object. */
interface Chunk {
  readonly file: Deno.FsFile;
  sizeBytes: number;
}

function createChunk(): Chunk {
  const path = Deno.makeTempFileSync({ prefix: "kv-spool-" });
  try {
    return { file: Deno.openSync(path, { read: true, write: true }), sizeBytes: 0 };
  } finally {
    Deno.removeSync(path);
  }
}

/** `Summary` describes everything that has been written up to the end of an object. */
export class Spool<Summary> implements Disposable {
  /** Size of the blocks that have not been taken. */
  sizeBytes = 0;
  readonly #summarize: () => Summary;
  readonly #sealed: (Chunk & { readonly summary: Summary })[] = [];
  #open: Chunk | undefined;
  /** The first failure. No block may follow one that was lost. */
  #failure: Error | undefined;

  constructor(summarize: () => Summary) {
    this.#summarize = summarize;
  }

  /** Whether an object has reached its full size. */
  get hasFullObject(): boolean {
    return this.#sealed.length > 0 || this.sizeBytes >= REPOSITORY_OBJECT_SIZE_BYTES;
  }

  /** Appends one whole block. Throws `OutputError`. */
  write(block: Uint8Array): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#open && this.#open.sizeBytes + block.length > REPOSITORY_OBJECT_SIZE_BYTES) {
      this.#sealed.push({ ...this.#open, summary: this.#summarize() });
      this.#open = undefined;
    }
    try {
      const chunk = this.#open ??= createChunk();
      for (let at = 0; at < block.length;) at += chunk.file.writeSync(block.subarray(at));
      chunk.sizeBytes += block.length;
      this.sizeBytes += block.length;
    } catch (error) {
      throw this.#failure = new OutputError(
        `Cannot write to the temporary directory: ${osErrorMessage(error)}`,
      );
    }
  }

  /** Removes the oldest object, which may be incomplete or empty. */
  take(): { readonly bytes: Bytes; readonly summary: Summary } {
    const sealed = this.#sealed.shift();
    const summary = sealed?.summary ?? this.#summarize();
    const chunk = sealed ?? this.#open;
    if (sealed === undefined) this.#open = undefined;
    if (chunk === undefined) return { bytes: NO_BYTES, summary };
    using file = chunk.file;
    this.sizeBytes -= chunk.sizeBytes;
    const bytes = new Uint8Array(chunk.sizeBytes);
    file.seekSync(0, Deno.SeekMode.Start);
    for (let at = 0; at < bytes.length;) {
      const count = file.readSync(bytes.subarray(at));
      assert(count !== null, "a spool file has all bytes that were written");
      at += count;
    }
    return { bytes, summary };
  }

  /** Discards all blocks, and rejects further ones. */
  [Symbol.dispose](): void {
    this.#failure ??= new OutputError("The upload has ended");
    for (const chunk of [...this.#sealed.splice(0), this.#open]) chunk?.file.close();
    this.#open = undefined;
    this.sizeBytes = 0;
  }
}
