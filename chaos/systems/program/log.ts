// Size-limited log file that keeps the head and the tail of a program's output. It always accepts
// more output, so that the program never blocks on a full pipe.

import { closeSync, openSync, writeSync } from "node:fs";
import { choosePrivateMode } from "../../../src/platform/private_files.ts";
import { isDiskFull } from "../../base/lines.ts";

export const HEAD_BYTES_MAX = 8 * 1024 * 1024;
export const TAIL_BYTES_MAX = 256 * 1024;

function writeAll(file: number, bytes: Uint8Array): void {
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(file, bytes, at, bytes.length - at);
  } catch (cause) {
    // A full disk costs the log some lines. It must not end a run that may have found a violation.
    if (!isDiskFull(cause)) throw cause;
  }
}

export class BoundedLog {
  readonly #file: number;
  #written = 0;
  #total = 0;
  /** The most recent chunks, whether or not they were written to the file. */
  #recent: Uint8Array[] = [];
  #recentBytes = 0;
  #isClosed = false;

  constructor(path: string) {
    this.#file = openSync(path, "a", choosePrivateMode(path));
  }

  /**
   * Appends output. Chunks that arrive after `close`, from a pipe that is still draining, are
   * dropped.
   */
  write(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    this.#total += chunk.length;
    const fits = chunk.subarray(0, HEAD_BYTES_MAX - this.#written);
    writeAll(this.#file, fits);
    this.#written += fits.length;
    this.#recent.push(chunk);
    this.#recentBytes += chunk.length;
    while (this.#recentBytes - this.#recent[0]!.length >= TAIL_BYTES_MAX) {
      this.#recentBytes -= this.#recent.shift()!.length;
    }
  }

  /** The last non-empty line, or "" if there is none. */
  get lastLine(): string {
    const lines = new TextDecoder().decode(this.#latest(TAIL_BYTES_MAX)).split("\n");
    return lines.findLast((line) => line.trim() !== "")?.trim() ?? "";
  }

  #latest(bytes: number): Uint8Array {
    const whole = new Uint8Array(this.#recentBytes);
    let at = 0;
    for (const part of this.#recent) {
      whole.set(part, at);
      at += part.length;
    }
    return whole.subarray(Math.max(0, whole.length - bytes));
  }

  /** Appends the tail of any output that exceeded the limit, and closes the file. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const missing = this.#total - this.#written;
    if (missing > 0) {
      const end = this.#latest(Math.min(missing, TAIL_BYTES_MAX));
      const leftOut = missing - end.length;
      if (leftOut > 0) {
        writeAll(this.#file, new TextEncoder().encode(`\n… ${leftOut} bytes omitted …\n`));
      }
      writeAll(this.#file, end);
    }
    closeSync(this.#file);
  }
}
