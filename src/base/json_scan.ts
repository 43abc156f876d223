// Incremental JSON (RFC 8259) validator that builds no values. `JSON.parse` blocks the event loop
// for 2 s on 8 MB of empty arrays.
//
// It accepts the same input as `JSON.parse`, up to a given depth. It does not validate UTF-8.

/** Thrown if the input is not JSON or is nested too deeply. */
export class JsonFault extends Error {
  override name = "JsonFault";
}

/** Byte offsets of an array that is a field of the top-level object. */
export interface ArrayOffsets {
  readonly start: number;
  end: number;
  /** Alternating start and end offsets of the elements. */
  readonly elements: number[];
  /** Largest number of fields in any element. */
  membersMax: number;
}

const enum Expect {
  Value,
  /** After an opening bracket. */
  ValueOrEnd,
  Name,
  NameOrEnd,
  Colon,
  CommaOrEnd,
  Nothing,
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const LIST = 0x5b;
const LIST_END = 0x5d;
const OBJECT = 0x7b;
const OBJECT_END = 0x7d;
const SIMPLE_ESCAPES: ReadonlySet<number> = new Set(
  Array.from('"\\/bfnrt', (character) => character.charCodeAt(0)),
);
const WORDS = new Map(
  ["true", "false", "null"].map((word) => [
    word.charCodeAt(0),
    Array.from(word, (character) => character.charCodeAt(0)),
  ]),
);

function isDigit(byte: number | undefined): boolean {
  return byte !== undefined && byte >= 0x30 && byte <= 0x39;
}

function isHexDigit(byte: number | undefined): boolean {
  return isDigit(byte) || (byte !== undefined && ((byte | 0x20) >= 0x61 && (byte | 0x20) <= 0x66));
}

export class JsonScan {
  readonly #bytes: Uint8Array;
  readonly #depthMax: number;
  /** Stack of unclosed opening brackets. */
  readonly #open: number[] = [];
  #at = 0;
  #expect = Expect.Value;
  /** Number of fields seen in the current array element. */
  #members = 0;
  /** The number of values so far, at any depth. */
  valueCount = 0;
  /** Arrays that are fields of the top-level object, in input order. */
  readonly lists: ArrayOffsets[] = [];

  constructor(bytes: Uint8Array, depthMax: number) {
    this.#bytes = bytes;
    this.#depthMax = depthMax;
  }

  /**
   * Scans about `lengthBytes` more bytes. Returns true at the end of the input. Throws `JsonFault`.
   */
  step(lengthBytes: number): boolean {
    const bytes = this.#bytes;
    const until = Math.min(bytes.length, this.#at + lengthBytes);
    while (this.#at < until) {
      const byte = bytes[this.#at]!;
      if (byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09) this.#at++;
      else this.#token(byte);
    }
    if (this.#at < bytes.length) return false;
    if (this.#expect !== Expect.Nothing) throw new JsonFault("unexpected end of input");
    return true;
  }

  #token(byte: number): void {
    switch (this.#expect) {
      case Expect.ValueOrEnd:
        if (byte === LIST_END) return this.#close();
        return this.#value(byte);
      case Expect.Value:
        return this.#value(byte);
      case Expect.NameOrEnd:
        if (byte === OBJECT_END) return this.#close();
        return this.#name(byte);
      case Expect.Name:
        return this.#name(byte);
      case Expect.Colon:
        if (byte !== COLON) throw this.#fault();
        this.#at++;
        this.#expect = Expect.Value;
        return;
      case Expect.CommaOrEnd: {
        const opened = this.#open.at(-1);
        if (byte === (opened === LIST ? LIST_END : OBJECT_END)) return this.#close();
        if (byte !== COMMA) throw this.#fault();
        this.#at++;
        this.#expect = opened === LIST ? Expect.Value : Expect.Name;
        return;
      }
      case Expect.Nothing:
        throw this.#fault();
    }
  }

  #fault(): JsonFault {
    const { length } = this.#bytes;
    return new JsonFault(
      this.#at < length ? `unexpected byte at offset ${this.#at}` : "unexpected end of input",
    );
  }

  #name(byte: number): void {
    if (byte !== QUOTE) throw this.#fault();
    if (this.#open.length === 3 && this.lists.length > 0) {
      const list = this.lists.at(-1)!;
      list.membersMax = Math.max(list.membersMax, ++this.#members);
    }
    this.#string();
    this.#expect = Expect.Colon;
  }

  #value(byte: number): void {
    this.valueCount++;
    if (this.#isElement) {
      this.lists.at(-1)!.elements.push(this.#at);
      this.#members = 0;
    }
    if (byte === LIST || byte === OBJECT) return this.#begin(byte);
    if (byte === QUOTE) this.#string();
    else if (byte === 0x2d || isDigit(byte)) this.#number();
    else this.#word(byte);
    this.#valueEnded();
  }

  /** Whether a value at the current position is an element of one of `lists`. */
  get #isElement(): boolean {
    return this.#open.length === 2 && this.#open[0] === OBJECT && this.#open[1] === LIST;
  }

  #begin(byte: number): void {
    if (this.#open.length >= this.#depthMax) {
      throw new JsonFault(`it is nested more than ${this.#depthMax} deep`);
    }
    this.#open.push(byte);
    if (this.#isElement) {
      this.lists.push({ start: this.#at, end: this.#at, elements: [], membersMax: 0 });
    }
    this.#at++;
    this.#expect = byte === LIST ? Expect.ValueOrEnd : Expect.NameOrEnd;
  }

  #close(): void {
    this.#at++;
    if (this.#isElement) this.lists.at(-1)!.end = this.#at;
    this.#open.pop();
    this.#valueEnded();
  }

  #valueEnded(): void {
    if (this.#isElement) this.lists.at(-1)!.elements.push(this.#at);
    this.#expect = this.#open.length === 0 ? Expect.Nothing : Expect.CommaOrEnd;
  }

  #string(): void {
    const bytes = this.#bytes;
    let at = this.#at + 1;
    for (;; at++) {
      const byte = bytes[at];
      if (byte === QUOTE) break;
      if (byte === undefined || byte < 0x20) {
        this.#at = at;
        throw this.#fault();
      }
      if (byte !== BACKSLASH) continue;
      const escape = bytes[++at] ?? 0;
      if (SIMPLE_ESCAPES.has(escape)) continue;
      const isUnicode = escape === 0x75 && isHexDigit(bytes[at + 1]) && isHexDigit(bytes[at + 2]) &&
        isHexDigit(bytes[at + 3]) && isHexDigit(bytes[at + 4]);
      if (!isUnicode) {
        this.#at = at;
        throw this.#fault();
      }
      at += 4;
    }
    this.#at = at + 1;
  }

  #number(): void {
    const bytes = this.#bytes;
    if (bytes[this.#at] === 0x2d) this.#at++;
    if (bytes[this.#at] === 0x30) this.#at++;
    else this.#digits();
    if (bytes[this.#at] === 0x2e) {
      this.#at++;
      this.#digits();
    }
    if (((bytes[this.#at] ?? 0) | 0x20) !== 0x65) return;
    this.#at++;
    const sign = bytes[this.#at];
    if (sign === 0x2b || sign === 0x2d) this.#at++;
    this.#digits();
  }

  /** Consumes one or more digits. */
  #digits(): void {
    if (!isDigit(this.#bytes[this.#at])) throw this.#fault();
    while (isDigit(this.#bytes[this.#at])) this.#at++;
  }

  #word(byte: number): void {
    const word = WORDS.get(byte);
    if (word === undefined) throw this.#fault();
    for (const expected of word) {
      if (this.#bytes[this.#at] !== expected) throw this.#fault();
      this.#at++;
    }
  }
}
