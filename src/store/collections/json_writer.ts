// Writes binary-safe JSON (`base/binary_safe_json.ts`) directly from stored bytes. Its output equals
// that of `writeByteJson`, but it creates no string per item.

import { isUtf8, latin1FromRange, writeLatin1 } from "../../base/bytes.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** Length of the longest escape, such as `\u0001`. */
const ESCAPE_LENGTH_MAX = 6;
/** The escape of each byte that may need one. High bytes need it only outside valid UTF-8. */
const ESCAPES = Array.from(
  { length: 256 },
  (_, byte) =>
    byte < 0x80
      ? JSON.stringify(String.fromCharCode(byte)).slice(1, -1)
      : `\\udc${byte.toString(16)}`,
);

export class JsonWriter {
  #bytes = new Uint8Array(1024);
  length = 0;
  readonly #lengthMax: number;

  constructor(lengthMax = Infinity) {
    this.#lengthMax = lengthMax;
  }

  /** Returns whether the JSON is within its limit, and would be with `more` further bytes. */
  fits(more = 0): boolean {
    return this.length + more <= this.#lengthMax;
  }

  #reserve(count: number): Uint8Array {
    if (this.length + count > this.#bytes.length) {
      const grown = new Uint8Array(2 * (this.length + count));
      grown.set(this.#bytes.subarray(0, this.length));
      this.#bytes = grown;
    }
    return this.#bytes;
  }

  /** Appends a latin1 string that is already JSON. */
  raw(json: string): this {
    writeLatin1(this.#reserve(json.length), this.length, json);
    this.length += json.length;
    return this;
  }

  /** Appends `from[start, end)` as a JSON string. */
  string(from: Uint8Array, start: number, end: number): this {
    let bytes = this.#reserve(end - start + 2);
    let at = this.length;
    let isText: boolean | undefined;
    bytes[at++] = QUOTE;
    for (let i = start; i < end; i++) {
      const byte = from[i];
      const isPlain = byte < 0x80
        ? byte >= 0x20 && byte !== QUOTE && byte !== BACKSLASH
        : isText ??= isUtf8(from.subarray(start, end));
      if (isPlain) {
        bytes[at++] = byte;
        continue;
      }
      this.length = at;
      bytes = this.#reserve(ESCAPE_LENGTH_MAX + end - i);
      const escape = ESCAPES[byte];
      for (let j = 0; j < escape.length; j++) bytes[at++] = escape.charCodeAt(j);
    }
    bytes[at++] = QUOTE;
    this.length = at;
    return this;
  }

  /** Returns the JSON as a latin1 string, and clears the writer. */
  take(): string {
    const json = latin1FromRange(this.#bytes, 0, this.length);
    this.length = 0;
    return json;
  }
}
