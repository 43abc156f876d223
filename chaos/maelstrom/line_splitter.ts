// Splits a byte stream into lines of bounded length.

const LINE_BYTES_MAX = 32 * 1024 * 1024;
const NEWLINE = 10;

export class LineSplitter {
  readonly #onLine: (line: string) => void;
  readonly #decoder = new TextDecoder();
  #rest: Uint8Array[] = [];
  #restBytes = 0;

  constructor(onLine: (line: string) => void) {
    this.#onLine = onLine;
  }

  /** Size of the buffered, unterminated line. */
  get restBytes(): number {
    return this.#restBytes;
  }

  /**
   * Emits the lines that `chunk` completes. Throws if an unterminated line exceeds
   * `LINE_BYTES_MAX`.
   */
  push(chunk: Uint8Array): void {
    let from = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, from)) {
      const line = chunk.subarray(from, end);
      from = end + 1;
      this.#onLine(this.#whole(line));
    }
    const rest = chunk.subarray(from);
    if (rest.length === 0) return;
    this.#restBytes += rest.length;
    if (this.#restBytes > LINE_BYTES_MAX) {
      throw new Error(`a line is longer than ${LINE_BYTES_MAX} bytes`);
    }
    this.#rest.push(rest);
  }

  #whole(end: Uint8Array): string {
    if (this.#rest.length === 0) return this.#decoder.decode(end);
    const bytes = new Uint8Array(this.#restBytes + end.length);
    let at = 0;
    for (const part of [...this.#rest, end]) {
      bytes.set(part, at);
      at += part.length;
    }
    this.#rest = [];
    this.#restBytes = 0;
    return this.#decoder.decode(bytes);
  }
}
