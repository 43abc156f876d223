// Parser for EDN (github.com/edn-format/edn), the format of Jepsen and Knossos histories. Produces
// JSON values: keywords and symbols become strings without the colon, sets and lists become arrays,
// and maps become objects.

import { DEPTH_MAX } from "./nesting.ts";
import { exactNumber } from "./numbers.ts";
import { HistoryError, type Json } from "./types.ts";

/** A parsed value and the line on which it starts. */
export interface EdnForm {
  readonly value: Json;
  readonly line: number;
}

const WHITESPACE = /[\s,]/;
const DELIMITER = /[\s,;()[\]{}"]/;
const INTEGER = /^[+-]?\d+N?$/;
const FLOAT = /^[+-]?\d+(\.\d*)?([eE][+-]?\d+)?M?$/;
/** Clojure's other integer literals, such as `0x4b2bac3f` and `2r101`. */
const RADIX = /^([+-]?)(?:0x|([1-9]\d?)r)([0-9a-z]{1,1000}?)(N?)$/i;
const RATIO = /^([+-]?\d{1,1000})\/(\d{1,1000})$/;
/** JSON has no such numbers, so they stay text. */
const SYMBOLIC = /^#(Inf|-Inf|NaN)$/;
const NAMED_CHARACTERS: Readonly<Record<string, string>> = {
  newline: "\n",
  return: "\r",
  space: " ",
  tab: "\t",
  backspace: "\b",
  formfeed: "\f",
};
const ESCAPES: Readonly<Record<string, string>> = {
  n: "\n",
  t: "\t",
  r: "\r",
  b: "\b",
  f: "\f",
  '"': '"',
  "\\": "\\",
};

/** Recursive-descent parser over a complete EDN text. */
export class EdnReader {
  readonly #text: string;
  #at = 0;
  #line: number;

  constructor(text: string, firstLine = 1) {
    this.#text = text;
    this.#line = firstLine;
  }

  /** The position in the text after the last form. */
  get offset(): number {
    return this.#at;
  }

  /** Returns the next top-level form, or undefined at the end of the input. */
  next(): EdnForm | undefined {
    this.#skip();
    if (this.#at >= this.#text.length) return undefined;
    const line = this.#line;
    return { value: this.#read(0), line };
  }

  /**
   * Yields the events of a history: either the elements of a single top-level vector or list, or a
   * sequence of top-level maps (as in Jepsen's `history.edn`).
   */
  *forms(): Generator<EdnForm> {
    this.#skip();
    const open = this.#text[this.#at];
    if (open !== "[" && open !== "(") {
      for (let form = this.next(); form !== undefined; form = this.next()) yield form;
      return;
    }
    const close = open === "[" ? "]" : ")";
    const openLine = this.#line;
    this.#at++;
    for (;;) {
      this.#skip();
      if (this.#at >= this.#text.length) {
        throw new HistoryError(
          `the file ends before the "${close}" that closes line ${openLine}`,
          this.#line,
        );
      }
      if (this.#text[this.#at] === close) break;
      const line = this.#line;
      yield { value: this.#read(1), line };
    }
    this.#at++;
    this.#skip();
    if (this.#at < this.#text.length) {
      throw new HistoryError(`unexpected text after the history's closing "${close}"`, this.#line);
    }
  }

  #fail(message: string): never {
    throw new HistoryError(message, this.#line);
  }

  #skip(depth = 0): void {
    const text = this.#text;
    while (this.#at < text.length) {
      const c = text[this.#at]!;
      if (c === "\n") {
        this.#line++;
        this.#at++;
      } else if (WHITESPACE.test(c)) {
        this.#at++;
      } else if (c === ";") {
        while (this.#at < text.length && text[this.#at] !== "\n") this.#at++;
      } else if (c === "#" && text[this.#at + 1] === "_") {
        if (depth > DEPTH_MAX) this.#fail(`nested deeper than ${DEPTH_MAX}`);
        this.#at += 2;
        this.#skip(depth + 1);
        this.#read(depth + 1);
      } else {
        return;
      }
    }
  }

  #read(depth: number): Json {
    if (depth > DEPTH_MAX) this.#fail(`nested deeper than ${DEPTH_MAX}`);
    const c = this.#text[this.#at];
    switch (c) {
      case undefined:
        return this.#fail("the file ends inside a form");
      case "[":
        return this.#sequence("]", depth);
      case "(":
        return this.#sequence(")", depth);
      case "{":
        return this.#map(depth);
      case '"':
        return this.#string();
      case "\\":
        return this.#character();
      case "#":
        return this.#dispatch(depth);
      case "]":
      case ")":
      case "}":
        return this.#fail(`unexpected "${c}"`);
      default:
        return this.#atom();
    }
  }

  /** @param quoted receives the indexes of the items that are string literals */
  #sequence(close: string, depth: number, quoted?: number[]): Json[] {
    const openLine = this.#line;
    this.#at++;
    const items: Json[] = [];
    for (;;) {
      this.#skip(depth);
      if (this.#at >= this.#text.length) {
        this.#fail(`missing "${close}" for the bracket opened on line ${openLine}`);
      }
      if (this.#text[this.#at] === close) {
        this.#at++;
        return items;
      }
      if (this.#text[this.#at] === '"') quoted?.push(items.length);
      items.push(this.#read(depth + 1));
    }
  }

  #map(depth: number): Json {
    const quoted: number[] = [];
    const items = this.#sequence("}", depth, quoted);
    if (items.length % 2 !== 0) this.#fail("a map needs a value for every key");
    const map: Record<string, Json> = {};
    for (let i = 0; i < items.length; i += 2) {
      const key = items[i]!;
      const name = typeof key === "string" ? key : JSON.stringify(key);
      // `:f` and "f" are different keys, and the fields of an event are the keywords.
      if (Object.hasOwn(map, name) && quoted.includes(i)) continue;
      // A plain assignment to `__proto__` would set the prototype instead of creating a property.
      Object.defineProperty(map, name, {
        value: items[i + 1],
        enumerable: true,
        configurable: true,
        writable: true,
      });
    }
    return map;
  }

  #string(): string {
    const text = this.#text;
    const openLine = this.#line;
    let result = "";
    let from = ++this.#at;
    for (; this.#at < text.length; this.#at++) {
      const c = text[this.#at]!;
      if (c === '"') {
        result += text.slice(from, this.#at++);
        return result;
      }
      if (c === "\n") this.#line++;
      if (c !== "\\") continue;
      result += text.slice(from, this.#at);
      const escape = text[++this.#at];
      if (escape === "u") {
        const code = text.slice(this.#at + 1, this.#at + 5);
        if (!/^[0-9a-fA-F]{4}$/.test(code)) this.#fail(`bad escape "\\u${code}"`);
        result += String.fromCharCode(parseInt(code, 16));
        this.#at += 4;
      } else {
        const plain = escape === undefined ? undefined : ESCAPES[escape];
        if (plain === undefined) this.#fail(`bad escape "\\${escape ?? ""}"`);
        result += plain;
      }
      from = this.#at + 1;
    }
    return this.#fail(`unterminated string starting on line ${openLine}`);
  }

  #character(): string {
    const name = this.#token(this.#at + 1) || this.#text[this.#at + 1] || "";
    this.#at += 1 + name.length;
    if (name.length === 1) return name;
    if (/^u[0-9a-fA-F]{4}$/.test(name)) return String.fromCharCode(parseInt(name.slice(1), 16));
    return NAMED_CHARACTERS[name] ?? this.#fail(`unknown character "\\${name}"`);
  }

  #dispatch(depth: number): Json {
    if (this.#text[this.#at + 1] === "{") {
      this.#at++;
      return this.#sequence("}", depth);
    }
    if (this.#text[this.#at + 1] === '"') {
      // A regular expression has its own escapes, so its text is kept as it is.
      const from = this.#at += 2;
      while (this.#at < this.#text.length && this.#text[this.#at] !== '"') {
        if (this.#text[this.#at] === "\n") this.#line++;
        this.#at += this.#text[this.#at] === "\\" ? 2 : 1;
      }
      if (this.#at >= this.#text.length) this.#fail("unterminated regular expression");
      return this.#text.slice(from, this.#at++);
    }
    const tag = this.#token(this.#at + 1);
    if (tag === "") this.#fail('a "#" must open a set or a tag');
    this.#at += 1 + tag.length;
    if (SYMBOLIC.test(tag)) return `#${tag}`;
    // Clojure prints a var as `#'name`, which is no tag.
    if (tag.startsWith("'")) return tag.slice(1);
    // Ignore the tag (such as `#inst` or `#jepsen.history.Op`) and return the tagged value.
    this.#skip(depth);
    return this.#read(depth + 1);
  }

  #atom(): Json {
    const token = this.#token(this.#at);
    this.#at += token.length;
    if (token === "nil") return null;
    if (token === "true") return true;
    if (token === "false") return false;
    if (token.startsWith(":")) {
      if (token.length === 1) this.#fail('a keyword needs a name after ":"');
      return token.slice(1);
    }
    if (INTEGER.test(token) || FLOAT.test(token)) return exactNumber(token.replace(/[NM]$/, ""));
    if (!/^[+-]?\d/.test(token)) return token;
    return parseRadix(token) ?? parseRatio(token) ?? this.#fail(`"${token}" is not a valid number`);
  }

  #token(from: number): string {
    let end = from;
    while (end < this.#text.length && !DELIMITER.test(this.#text[end]!)) end++;
    return this.#text.slice(from, end);
  }
}

function parseRadix(token: string): Json | undefined {
  const [, sign, radix, digits, suffix] = RADIX.exec(token) ?? [];
  const base = Number(radix ?? 16);
  if (digits === undefined || base < 2 || base > 36) return undefined;
  let value = 0n;
  // With an explicit radix, a final N is a digit.
  for (const digit of radix === undefined ? digits : digits + suffix) {
    if (Number.isNaN(parseInt(digit, base))) return undefined;
    value = value * BigInt(base) + BigInt(parseInt(digit, base));
  }
  return exactNumber(`${sign}${value}`);
}

/** Parses a ratio to the nearest number, or to text in lowest terms if its terms are too large. */
function parseRatio(token: string): Json | undefined {
  const [, above, below] = RATIO.exec(token) ?? [];
  if (above === undefined || BigInt(below!) === 0n) return undefined;
  let [divisor, rest] = [BigInt(below!), BigInt(above.replace(/^[+-]/, ""))];
  while (rest !== 0n) [divisor, rest] = [rest, divisor % rest];
  const [numerator, denominator] = [BigInt(above) / divisor, BigInt(below!) / divisor];
  if (denominator === 1n) return exactNumber(String(numerator));
  // Distinct ratios are distinct doubles while the products of their terms fit in 52 bits.
  const isSmall = (term: bigint) => term > -(2n ** 26n) && term < 2n ** 26n;
  return isSmall(numerator) && isSmall(denominator)
    ? Number(numerator) / Number(denominator)
    : `${numerator}/${denominator}`;
}
