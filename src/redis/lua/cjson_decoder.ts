// Recursive-descent decoder for `cjson.decode`. Like cjson, it accepts more than JSON: hexadecimal
// numbers, `inf` and `nan`.

import { latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { type Interpreter, type LuaState, SMALL_VALUE_BYTES } from "./interpreter.ts";

/** Settings of one `cjson` instance. */
export interface JsonSettings {
  /**
   * An array whose highest index exceeds both `safe` and `ratio` times its element count is
   * excessively sparse. It is encoded as an object if `convert` is set, and rejected otherwise.
   */
  sparse: { convert: boolean; ratio: number; safe: number };
  encodeDepthMax: number;
  decodeDepthMax: number;
  encodeInvalidNumbers: "off" | "on" | "null";
  decodeInvalidNumbers: boolean;
  keepBuffer: boolean;
  precision: number;
}

/** Token types, named as in cjson's error messages. */
type Token =
  | "T_OBJ_BEGIN"
  | "T_OBJ_END"
  | "T_ARR_BEGIN"
  | "T_ARR_END"
  | "T_STRING"
  | "T_NUMBER"
  | "T_BOOLEAN"
  | "T_NULL"
  | "T_COLON"
  | "T_COMMA"
  | "T_END"
  | "T_ERROR";

const SIGNS: Readonly<Record<string, Token>> = {
  "{": "T_OBJ_BEGIN",
  "}": "T_OBJ_END",
  "[": "T_ARR_BEGIN",
  "]": "T_ARR_END",
  ":": "T_COLON",
  ",": "T_COMMA",
};
const WORDS: Readonly<Record<string, readonly [Token, unknown]>> = {
  true: ["T_BOOLEAN", true],
  false: ["T_BOOLEAN", false],
  null: ["T_NULL", null],
};
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  "\\": "\\",
  "/": "/",
  b: "\b",
  t: "\t",
  n: "\n",
  f: "\f",
  r: "\r",
};

const SPACES = /[ \t\n\r]*/y;
const WORD = /true|false|null/y;
/** Number syntax of C's `strtod`. */
const NUMBER =
  /[-+]?(?:0x[\da-f]+(?:\.[\da-f]*)?(?:p[-+]?\d+)?|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|inf(?:inity)?|nan)/iy;
/** Start of a number that is not valid JSON. */
const FOREIGN_NUMBER = /\+|-?(?:0[x\d]|inf|nan)/iy;
const PLAIN_TEXT = /[^"\\\0]*/y;
const UNIT = /\\u([\da-f]{4})/iy;

function parseNumber(text: string): number {
  const [sign, size] = text.startsWith("-")
    ? [-1, text.slice(1)]
    : [1, text.startsWith("+") ? text.slice(1) : text];
  if (/^inf/i.test(size)) return sign * Infinity;
  if (!/^0x/i.test(size)) return sign * Number(size);
  const [digits, exponent = "0"] = size.slice(2).toLowerCase().split("p");
  const [whole, fraction = ""] = digits.split(".");
  return sign * Number(`0x${whole}${fraction}`) * 2 ** (Number(exponent) - 4 * fraction.length);
}

class Reader {
  readonly #lua: Interpreter;
  readonly #state: LuaState;
  readonly #document: string;
  readonly #settings: JsonSettings;
  #at = 0;
  #token: Token = "T_END";
  /** Offset of the current token. */
  #position = 0;
  /** Value of the current token, or the description of an error token. */
  #value: unknown;

  constructor(lua: Interpreter, state: LuaState, document: string, settings: JsonSettings) {
    this.#lua = lua;
    this.#state = state;
    this.#document = document;
    this.#settings = settings;
  }

  read(): void {
    this.#next();
    this.#pushValue(1);
    this.#next();
    if (!this.#is("T_END")) this.#expected("the end");
  }

  #expected(what: string): never {
    const found = this.#is("T_ERROR") ? this.#value : this.#token;
    const text = `Expected ${what} but found ${found} at character ${this.#position + 1}`;
    return this.#lua.fail(this.#state, text);
  }

  #take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#document)?.[0];
    if (found !== undefined) this.#at += found.length;
    return found;
  }

  #isAt(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at;
    return pattern.test(this.#document);
  }

  #is(token: Token): boolean {
    return this.#token === token;
  }

  #set(token: Token, value?: unknown): void {
    this.#token = token;
    this.#value = value;
  }

  #fault(what: string): void {
    this.#position = this.#at;
    this.#set("T_ERROR", what);
  }

  #next(): void {
    this.#take(SPACES);
    this.#position = this.#at;
    const first = this.#document[this.#at] ?? "\0";
    if (first === "\0") return this.#set("T_END");
    const sign = SIGNS[first];
    if (sign !== undefined) {
      this.#at++;
      return this.#set(sign);
    }
    if (first === '"') return this.#text();
    const isForeign = this.#isAt(FOREIGN_NUMBER);
    const { decodeInvalidNumbers } = this.#settings;
    if (/[-\d]/.test(first)) {
      return isForeign && !decodeInvalidNumbers ? this.#fault("invalid number") : this.#number();
    }
    const word = this.#take(WORD);
    if (word !== undefined) return this.#set(...WORDS[word]);
    if (isForeign && decodeInvalidNumbers) return this.#number();
    this.#fault("invalid token");
  }

  #number(): void {
    const text = this.#take(NUMBER);
    if (text === undefined) return this.#fault("invalid number");
    this.#set("T_NUMBER", parseNumber(text));
  }

  #text(): void {
    let text = "";
    this.#at++;
    for (;;) {
      this.#lua.charge(1, SMALL_VALUE_BYTES);
      text += this.#take(PLAIN_TEXT);
      const sign = this.#document[this.#at] ?? "\0";
      if (sign === "\0") return this.#fault("unexpected end of string");
      if (sign === '"') break;
      const escape = this.#document[this.#at + 1];
      if (escape === "u") {
        const character = this.#character();
        if (character === undefined) return this.#fault("invalid unicode escape code");
        text += character;
      } else if (escape in ESCAPES) {
        text += ESCAPES[escape];
        this.#at += 2;
      } else return this.#fault("invalid escape code");
    }
    this.#at++;
    this.#set("T_STRING", text);
  }

  /**
   * Parses a `\u` escape or a surrogate pair into UTF-8 bytes. Returns undefined if it is invalid.
   */
  #character(): string | undefined {
    const start = this.#at;
    const units: number[] = [];
    do {
      const unit = this.#take(UNIT);
      if (unit === undefined) break;
      units.push(parseInt(unit.slice(2), 16));
    } while (units.length === 1 && units[0] >= 0xd800 && units[0] < 0xdc00);
    const character = String.fromCharCode(...units);
    if (units.length > 0 && character.isWellFormed()) return latin1FromBytes(utf8Bytes(character));
    this.#at = start;
    return undefined;
  }

  // -------------------------------------------------------------------------------------------
  // values

  #pushValue(depth: number): void {
    const [lua, state] = [this.#lua, this.#state];
    switch (this.#token) {
      case "T_STRING":
        return lua.pushString(state, this.#value as string);
      case "T_NUMBER":
        return lua.pushNumber(state, this.#value as number);
      case "T_BOOLEAN":
        return lua.pushBoolean(state, this.#value as boolean);
      case "T_NULL":
        return lua.pushNull(state);
      case "T_OBJ_BEGIN":
        return this.#pushObject(depth);
      case "T_ARR_BEGIN":
        return this.#pushList(depth);
      default:
        this.#expected("value");
    }
  }

  #descend(depth: number): void {
    if (depth > this.#settings.decodeDepthMax || !this.#lua.reserve(this.#state, 4)) {
      const text = `Found too many nested data structures (${depth}) at character ${this.#at}`;
      this.#lua.fail(this.#state, text);
    }
    this.#lua.pushTable(this.#state);
    this.#next();
  }

  #pushObject(depth: number): void {
    this.#descend(depth);
    if (this.#is("T_OBJ_END")) return;
    for (;;) {
      if (!this.#is("T_STRING")) this.#expected("object key string");
      this.#lua.pushString(this.#state, this.#value as string);
      this.#next();
      if (!this.#is("T_COLON")) this.#expected("colon");
      this.#next();
      this.#pushValue(depth + 1);
      this.#lua.setPair(this.#state, -3);
      if (!this.#skipComma("T_OBJ_END", "comma or object end")) return;
    }
  }

  #pushList(depth: number): void {
    this.#descend(depth);
    if (this.#is("T_ARR_END")) return;
    for (let index = 1;; index++) {
      this.#pushValue(depth + 1);
      this.#lua.setElement(this.#state, -2, index);
      if (!this.#skipComma("T_ARR_END", "comma or array end")) return;
    }
  }

  /** Consumes a comma and advances to the next token, or returns false at the closing token. */
  #skipComma(end: Token, expected: string): boolean {
    this.#next();
    if (this.#is(end)) return false;
    if (!this.#is("T_COMMA")) this.#expected(expected);
    this.#next();
    return true;
  }
}

/** Decodes JSON and pushes the value. The bytes of strings are not validated as UTF-8. */
export function readJson(
  lua: Interpreter,
  state: LuaState,
  document: string,
  settings: JsonSettings,
): void {
  if (document.length >= 2 && document.slice(0, 2).includes("\0")) {
    lua.fail(state, "JSON parser does not support UTF-16 or UTF-32");
  }
  new Reader(lua, state, document, settings).read();
}
