// A first-in, first-out file in the temporary directory. It has no name, so a killed process leaves
// nothing behind.

import { assert } from "../../base/assert.ts";
import { osErrorMessage, OutputError } from "../io.ts";

function openUnnamed(): Deno.FsFile {
  const path = Deno.makeTempFileSync({ prefix: "kv-spool-" });
  try {
    return Deno.openSync(path, { read: true, write: true });
  } finally {
    Deno.removeSync(path);
  }
}

export class TemporaryFile implements Disposable {
  sizeBytes = 0;
  #file: Deno.FsFile | undefined;
  #readBytes = 0;

  /** Appends bytes, which must precede the first read. Throws `OutputError`. */
  append(bytes: Uint8Array): void {
    try {
      this.#file ??= openUnnamed();
      for (let at = 0; at < bytes.length;) at += this.#file.writeSync(bytes.subarray(at));
    } catch (error) {
      throw new OutputError(`Cannot write to the temporary directory: ${osErrorMessage(error)}`);
    }
    this.sizeBytes += bytes.length;
  }

  /** Returns the next `sizeBytes` that have not been read. */
  read(sizeBytes: number): Uint8Array<ArrayBuffer> {
    const bytes = new Uint8Array(sizeBytes);
    this.#file?.seekSync(this.#readBytes, Deno.SeekMode.Start);
    for (let at = 0; at < sizeBytes;) {
      const count = this.#file?.readSync(bytes.subarray(at));
      assert(typeof count === "number", "a temporary file has all bytes that were written");
      at += count;
    }
    this.#readBytes += sizeBytes;
    return bytes;
  }

  [Symbol.dispose](): void {
    this.#file?.close();
  }
}
