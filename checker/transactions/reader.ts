// Streaming parser for transactional histories in EDN or JSON, as a sequence of maps or one list of
// maps.
//
// A history may hold a million reads of lists with hundreds of elements each, so a fast path
// converts ordinary events directly from bytes to integers without allocating objects. Any other
// event falls back to the general EDN or JSON parser.

import { HistoryDecoder } from "../history/decoder.ts";
import { EdnReader } from "../history/edn.ts";
import { parseEventJson } from "../history/ndjson.ts";
import { HistoryError, type Json } from "../history/types.ts";
import { Column } from "./columns.ts";
import { RecordBuilder } from "./events.ts";
import {
  type ColumnarHistory,
  type EventKind,
  INLINE_MAX,
  NIL,
  READ,
  stepKindOf,
  WRITE,
} from "./columnar_history.ts";
import type { TransactionInput, TransactionModel } from "./types.ts";

/**
 * Sentinels that the fast path returns instead of an offset: more input is needed, or the general
 * parser must handle the event.
 */
const INCOMPLETE = -1;
const UNUSUAL = -2;

const NEWLINE = 10;
const SPACE = 32;
const QUOTE = 34;
const HASH = 35;
const OPEN_ROUND = 40;
const CLOSE_ROUND = 41;
const COMMA = 44;
const COLON = 58;
const SEMICOLON = 59;
const OPEN_SQUARE = 91;
const BACKSLASH = 92;
const CLOSE_SQUARE = 93;
const UNDERSCORE = 95;
const OPEN_CURLY = 123;
const CLOSE_CURLY = 125;
const ZERO = 48;

/**
 * Byte classes. 3 is whitespace (including the comma, in both notations), 2 ends a token, and 0 is
 * other.
 */
const CLASS = new Uint8Array(256);
for (const blank of [9, NEWLINE, 13, SPACE, COMMA]) CLASS[blank] = 3;
for (
  const end of [
    QUOTE,
    OPEN_ROUND,
    CLOSE_ROUND,
    SEMICOLON,
    OPEN_SQUARE,
    CLOSE_SQUARE,
    OPEN_CURLY,
    CLOSE_CURLY,
  ]
) CLASS[end] = 2;

/** Fields of the alternative event and operation formats, which the fast path does not handle. */
const SLOW_PATH_FIELDS: ReadonlySet<string> = new Set(["call", "return", "input", "output"]);
const EVENT_KINDS: ReadonlySet<string> = new Set(["invoke", "ok", "fail", "info"]);

/**
 * Accepts bytes in arbitrary chunks through `push`. `end` returns the record. Both methods throw a
 * `HistoryError` with the line number for malformed input.
 */
export class TransactionReader {
  readonly #builder: RecordBuilder;
  readonly #record: ColumnarHistory;
  readonly #steps = new Column();
  readonly #decoder = new HistoryDecoder();
  #bytes: Uint8Array = new Uint8Array();
  #line = 1;
  /** Whether the input is JSON or EDN. Undefined until the first map starts. */
  #isJson: boolean | undefined;
  /** Byte that closes the enclosing list, 0 if there is no such list, or -1 once it is closed. */
  #close = 0;
  #isEmpty = true;
  /** Output registers of `#scalar` and `#word`. */
  #number = 0;
  #text = "";

  constructor(model: TransactionModel) {
    this.#builder = new RecordBuilder(model);
    this.#record = this.#builder.record;
  }

  push(bytes: Uint8Array): void {
    const rest = this.#bytes;
    if (rest.length === 0) this.#bytes = bytes;
    else {
      this.#bytes = new Uint8Array(rest.length + bytes.length);
      this.#bytes.set(rest);
      this.#bytes.set(bytes, rest.length);
    }
    // Copy the remainder, because the caller may reuse its buffer.
    this.#bytes = this.#bytes.slice(this.#read(false));
  }

  end(): ColumnarHistory {
    this.#read(true);
    if (this.#isEmpty) throw new HistoryError("the history is empty: it contains no events");
    if (this.#close > 0) {
      throw new HistoryError(
        `the file ends before the "${String.fromCharCode(this.#close)}" that closes the history`,
        this.#line,
      );
    }
    return this.#builder.finish();
  }

  /** Parses all complete maps and returns the offset of the first unconsumed byte. */
  #read(isLast: boolean): number {
    const bytes = this.#bytes;
    let at = 0;
    if (this.#isEmpty && bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf) at = 3;
    for (;;) {
      while (at < bytes.length && CLASS[bytes[at]!] === 3) {
        if (bytes[at++] === NEWLINE) this.#line++;
      }
      if (at === bytes.length) return at;
      const c = bytes[at]!;
      if (c === SEMICOLON) {
        const end = bytes.indexOf(NEWLINE, at);
        if (end < 0) return isLast ? bytes.length : at;
        at = end;
      } else if (this.#close > 0 && c === this.#close) {
        this.#close = -1;
        at++;
      } else if (this.#close === 0 && this.#isEmpty && (c === OPEN_SQUARE || c === OPEN_ROUND)) {
        this.#close = c === OPEN_SQUARE ? CLOSE_SQUARE : CLOSE_ROUND;
        at++;
      } else if (this.#close < 0) {
        throw new HistoryError("unexpected text after the end of the history's list", this.#line);
      } else if (c === OPEN_CURLY || c === HASH) {
        const next = this.#map(at, isLast);
        if (next === INCOMPLETE) return at;
        at = next;
      } else {
        throw new HistoryError(
          `expected an event map: got ${JSON.stringify(this.#snippet(at))}`,
          this.#line,
        );
      }
    }
  }

  #snippet(at: number): string {
    return new TextDecoder().decode(this.#bytes.subarray(at, at + 40)).split("\n")[0]!;
  }

  /** Parses the map at `at`. Returns its end offset, or `INCOMPLETE`. */
  #map(at: number, isLast: boolean): number {
    if (this.#isJson === undefined) {
      let inside = at + 1;
      while (CLASS[this.#bytes[inside] ?? 0] === 3) inside++;
      if (inside >= this.#bytes.length && !isLast) return INCOMPLETE;
      this.#isJson = this.#bytes[at] === OPEN_CURLY && this.#bytes[inside] === QUOTE;
    }
    const fast = this.#event(at);
    if (fast >= 0) {
      this.#isEmpty = false;
      return fast;
    }
    const end = this.#formEnd(at);
    if (end === INCOMPLETE) {
      if (!isLast) return INCOMPLETE;
      throw new HistoryError("the file ends inside an event", this.#line);
    }
    const text = this.#decoder.decode(this.#bytes.subarray(at, end));
    const value = this.#isJson ? parseEventJson(text, this.#line) : this.#edn(text);
    if (value !== undefined) {
      this.#decoder.requireIntact([Object(value).process, Object(value).value], this.#line);
      if (value === null || typeof value !== "object" || Array.isArray(value)) {
        throw new HistoryError("an event must be a map", this.#line);
      }
      this.#isEmpty = false;
      this.#builder.push({ ...value, line: this.#line } as unknown as TransactionInput);
    }
    for (let i = at; i < end; i++) if (this.#bytes[i] === NEWLINE) this.#line++;
    return end;
  }

  /** Parses one EDN form. Returns undefined if the form is discarded with `#_`. */
  #edn(text: string): Json | undefined {
    return new EdnReader(text, this.#line).next()?.value;
  }

  /** Returns the end offset of the form at `at`, including any tagged value, or `INCOMPLETE`. */
  #formEnd(at: number): number {
    const bytes = this.#bytes;
    let depth = 0;
    for (let i = at; i < bytes.length; i++) {
      switch (bytes[i]) {
        case BACKSLASH:
          i++;
          break;
        case QUOTE:
          for (i++; i < bytes.length && bytes[i] !== QUOTE; i++) if (bytes[i] === BACKSLASH) i++;
          break;
        case SEMICOLON:
          if (!this.#isJson) { while (i + 1 < bytes.length && bytes[i + 1] !== NEWLINE) i++; }
          break;
        case OPEN_CURLY:
        case OPEN_SQUARE:
        case OPEN_ROUND:
          depth++;
          break;
        case CLOSE_CURLY:
        case CLOSE_SQUARE:
        case CLOSE_ROUND:
          if (--depth === 0) return i + 1;
          break;
      }
    }
    return INCOMPLETE;
  }

  /**
   * Parses an event with simple fields on the fast path. Returns its end offset, or `INCOMPLETE` or
   * `UNUSUAL` without recording the event.
   */
  #event(start: number): number {
    const bytes = this.#bytes;
    const isJson = this.#isJson!;
    if (bytes[start] !== OPEN_CURLY) {
      // Skip a record tag such as `#jepsen.history.Op{…}`, but not a set `#{…}` or a discard
      // `#_{…}`.
      if (bytes[start + 1] === UNDERSCORE) return UNUSUAL;
      while (CLASS[bytes[start]!] === 0) start++;
      if (start >= bytes.length) return INCOMPLETE;
      if (bytes[start] !== OPEN_CURLY || bytes[start - 1] === HASH) return UNUSUAL;
    }
    let type = "";
    let process = NIL;
    let index = -1;
    let hasSteps = false;
    let newlines = 0;
    let at = start + 1;
    for (;;) {
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) newlines++;
      if (at >= bytes.length) return INCOMPLETE;
      if (bytes[at] === CLOSE_CURLY) break;
      at = this.#word(at);
      if (at < 0) return at;
      const field = this.#text;
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) newlines++;
      if (isJson) {
        if (bytes[at++] !== COLON) return UNUSUAL;
        while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) newlines++;
      }
      switch (field) {
        case "type":
          at = this.#word(at);
          type = this.#text;
          break;
        case "process":
          at = this.#scalar(at);
          process = this.#number;
          if (process < 0 && process !== NIL) return UNUSUAL;
          break;
        case "f":
          at = this.#word(at);
          if (this.#text !== "txn") return UNUSUAL;
          break;
        case "index":
          at = this.#scalar(at);
          index = this.#number;
          if (index < 0) return UNUSUAL;
          break;
        case "time":
          while (bytes[at]! >= ZERO && bytes[at]! < ZERO + 10) at++;
          break;
        case "value":
          if (bytes[at] !== OPEN_SQUARE) return at >= bytes.length ? INCOMPLETE : UNUSUAL;
          at = this.#readSteps(at + 1);
          hasSteps = true;
          break;
        default:
          if (SLOW_PATH_FIELDS.has(field)) return UNUSUAL;
          at = this.#scalar(at);
      }
      if (at < 0) return at;
      if (at >= bytes.length) return INCOMPLETE;
      if (CLASS[bytes[at]!] === 0) return UNUSUAL;
    }
    if (!EVENT_KINDS.has(type)) return UNUSUAL;
    this.#record.push(
      type as EventKind,
      process,
      index,
      this.#line,
      hasSteps ? this.#steps : undefined,
    );
    this.#line += newlines;
    return at + 1;
  }

  /** Parses the list of steps through its closing bracket, which must be on the same line. */
  #readSteps(at: number): number {
    const bytes = this.#bytes;
    const { model, versions } = this.#record;
    const isList = model === "list-append";
    const steps = this.#steps;
    steps.length = 0;
    for (;;) {
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) return UNUSUAL;
      if (at >= bytes.length) return INCOMPLETE;
      if (bytes[at] === CLOSE_SQUARE) return at + 1;
      if (bytes[at] !== OPEN_SQUARE) return UNUSUAL;
      at++;
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) return UNUSUAL;
      at = this.#word(at);
      if (at < 0) return at;
      const kind = stepKindOf(model, this.#text);
      if (kind === undefined) return UNUSUAL;
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) return UNUSUAL;
      at = this.#scalar(at);
      if (at < 0) return at;
      const key = this.#record.keyNumberOf(this.#number);
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) return UNUSUAL;
      if (at >= bytes.length) return INCOMPLETE;
      let value = kind === READ && isList ? versions.root.items[key]! : NIL;
      if (bytes[at] === OPEN_SQUARE) {
        if (kind === WRITE || !isList) return UNUSUAL;
        at++;
        at = this.#readList(at, value);
        if (at < 0) return at;
        value = this.#number;
      } else if (bytes[at] !== CLOSE_SQUARE) {
        at = this.#scalar(at);
        if (at < 0) return at;
        if (kind === WRITE || !isList) value = this.#number;
        else if (this.#number !== NIL) return UNUSUAL;
      }
      while (CLASS[bytes[at]!] === 3) if (bytes[at++] === NEWLINE) return UNUSUAL;
      if (at >= bytes.length) return INCOMPLETE;
      if (bytes[at++] !== CLOSE_SQUARE) return UNUSUAL;
      steps.push(kind);
      steps.push(key);
      steps.push(value);
    }
  }

  /**
   * Parses list elements through the closing bracket, descending the version tree, and stores the
   * final version in `#number`. This is the hot loop for most histories.
   */
  #readList(at: number, version: number): number {
    const bytes = this.#bytes;
    const { versions } = this.#record;
    for (;;) {
      let c = bytes[at]!;
      while (CLASS[c] === 3) {
        if (c === NEWLINE) return UNUSUAL;
        c = bytes[++at]!;
      }
      if (c === CLOSE_SQUARE) break;
      let element = c - ZERO;
      if (element >= 0 && element < 10) {
        c = bytes[++at]!;
        while (c >= ZERO && c < ZERO + 10) {
          element = element * 10 + c - ZERO;
          if (element >= INLINE_MAX) return UNUSUAL;
          c = bytes[++at]!;
        }
        if (at >= bytes.length) return INCOMPLETE;
        if (CLASS[c] === 0) return UNUSUAL;
      } else {
        at = this.#scalar(at);
        if (at < 0) return at;
        element = this.#number;
      }
      version = versions.append(version, element);
    }
    this.#number = version;
    return at + 1;
  }

  /** Parses a small integer, null or word, and stores its value ID in `#number`. */
  #scalar(at: number): number {
    const bytes = this.#bytes;
    let c = bytes[at]!;
    if (c >= ZERO && c < ZERO + 10) {
      let number = c - ZERO;
      for (c = bytes[++at]!; c >= ZERO && c < ZERO + 10; c = bytes[++at]!) {
        number = number * 10 + c - ZERO;
        if (number >= INLINE_MAX) return UNUSUAL;
      }
      if (at >= bytes.length) return INCOMPLETE;
      this.#number = number;
      return CLASS[c] === 0 ? UNUSUAL : at;
    }
    if (c === 110 /* n */) {
      const word = this.#isJson ? "null" : "nil";
      if (at + word.length >= bytes.length) return INCOMPLETE;
      for (let i = 1; i < word.length; i++) {
        if (bytes[at + i] !== word.charCodeAt(i)) return UNUSUAL;
      }
      at += word.length;
      this.#number = NIL;
      return CLASS[bytes[at]!] === 0 ? UNUSUAL : at;
    }
    at = this.#word(at);
    if (at >= 0) this.#number = this.#record.names.numberOf(this.#text);
    return at;
  }

  /** Parses a keyword or an unescaped ASCII string into `#text`. */
  #word(at: number): number {
    const bytes = this.#bytes;
    const isString = bytes[at] === QUOTE;
    if (!isString && (this.#isJson || bytes[at] !== COLON)) {
      return at >= bytes.length ? INCOMPLETE : UNUSUAL;
    }
    const from = ++at;
    for (;; at++) {
      if (at >= bytes.length) return INCOMPLETE;
      const c = bytes[at]!;
      if (isString ? c === QUOTE : CLASS[c] !== 0) break;
      if (c < SPACE || c > 126 || c === BACKSLASH) return UNUSUAL;
    }
    this.#text = decodeWord(bytes, from, at);
    return isString ? at + 1 : at;
  }
}

/** Frequent words, which are matched without allocating a string. */
const COMMON = [
  "type",
  "process",
  "f",
  "value",
  "index",
  "time",
  "txn",
  "invoke",
  "ok",
  "append",
  "r",
  "w",
];
const COMMON_BY_LENGTH: readonly (readonly string[])[] = Array.from(
  { length: 8 },
  (_, length) => COMMON.filter((word) => word.length === length),
);

function decodeWord(bytes: Uint8Array, from: number, to: number): string {
  const common = COMMON_BY_LENGTH[to - from];
  if (common !== undefined) {
    for (const word of common) {
      let i = 0;
      while (i < word.length && bytes[from + i] === word.charCodeAt(i)) i++;
      if (i === word.length) return word;
    }
  }
  let word = "";
  for (let i = from; i < to; i++) word += String.fromCharCode(bytes[i]!);
  return word;
}
