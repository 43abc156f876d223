// Writes binary-safe JSON (`base/binary_safe_json.ts`) directly from stored bytes. Its output
// equals that of `writeByteJson`, but it creates no string per item.

import { isUtf8, latin1FromRange, writeLatin1 } from "../../base/bytes.ts";

const ZERO = 0x30;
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

  /** Appends one ASCII character. */
  char(character: string): this {
    this.#reserve(1)[this.length++] = character.charCodeAt(0);
    return this;
  }

  /** Appends a number as `String` formats it. */
  number(value: number): this {
    if (!(Number.isSafeInteger(value) && value >= 0)) return this.raw(String(value));
    const high = Math.floor(value / 1e9);
    if (high > 0) this.#digits(high, 1);
    this.#digits(value - high * 1e9, high > 0 ? 9 : 1);
    return this;
  }

  /** Appends an integer below 10^9, padded with zeros to `count` digits. */
  #digits(value: number, count: number): void {
    let rest = value | 0;
    if (count === 1) { for (let bound = 10; rest >= bound; bound *= 10) count++; }
    const bytes = this.#reserve(count);
    for (let at = this.length + count - 1; at >= this.length; at--) {
      bytes[at] = ZERO + rest % 10;
      rest = rest / 10 | 0;
    }
    this.length += count;
  }

  /** Returns whether the JSON equals a latin1 string. */
  equals(json: string): boolean {
    if (json.length !== this.length) return false;
    for (let i = 0; i < json.length; i++) if (json.charCodeAt(i) !== this.#bytes[i]) return false;
    return true;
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
