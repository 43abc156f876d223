// A disk-backed queue between the recording of a generation and its uploads, so that a slow object
// store does not delay the polling of changes.

import { NO_BYTES } from "../../base/bytes.ts";
import { REPOSITORY_OBJECT_SIZE_BYTES } from "../../base/limits.ts";
import { OutputError } from "../io.ts";
import { TemporaryFile } from "../transfer/temporary_file.ts";
import type { Bytes } from "./store.ts";

/** `Summary` describes everything that has been written up to the end of an object. */
export class Spool<Summary> implements Disposable {
  /** Size of the blocks that have not been taken. */
  sizeBytes = 0;
  readonly #summarize: () => Summary;
  readonly #sealed: { readonly file: TemporaryFile; readonly summary: Summary }[] = [];
  #open: TemporaryFile | undefined;
  /** The first failure. No block may follow one that was lost. */
  #failure: unknown;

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
      this.#sealed.push({ file: this.#open, summary: this.#summarize() });
      this.#open = undefined;
    }
    try {
      (this.#open ??= new TemporaryFile()).append(block);
    } catch (error) {
      throw this.#failure = error;
    }
    this.sizeBytes += block.length;
  }

  /** Removes the oldest object, which may be incomplete or empty. */
  take(): { readonly bytes: Bytes; readonly summary: Summary } {
    const sealed = this.#sealed.shift();
    const summary = sealed?.summary ?? this.#summarize();
    using file = sealed?.file ?? this.#open;
    if (sealed === undefined) this.#open = undefined;
    if (file === undefined) return { bytes: NO_BYTES, summary };
    this.sizeBytes -= file.sizeBytes;
    return { bytes: file.read(file.sizeBytes), summary };
  }

  /** Discards all blocks, and rejects further ones. */
  [Symbol.dispose](): void {
    this.#failure ??= new OutputError("The upload has ended");
    for (const { file } of this.#sealed.splice(0)) file[Symbol.dispose]();
    this.#open?.[Symbol.dispose]();
    this.#open = undefined;
    this.sizeBytes = 0;
  }
}
