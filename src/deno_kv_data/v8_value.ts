// Decodes Deno KV values from V8's serialization format (structured clone). The CLI and the
// dashboard display them, and the Deno KV frontend computes sums. The input is untrusted and is
// never executed. See `v8/src/objects/value-serializer.cc`, format versions 13 to 16.

const VERSION_TAG = 0xff;
const VERSIONS = [13, 16] as const;
/** First format version in which `ArrayBuffer` views have flags. */
const VERSION_OF_VIEW_FLAGS = 14;
const REGEXP_FLAGS = "gimyuslvd";
/** Maximum nesting depth, which bounds the recursion. */
const DEPTH_MAX = 100;
/**
 * Length at which a formatted value is cut off. References to shared parts let a few bytes stand
 * for any length. Without them, Deno KV's largest value of 64 KiB stays below this limit.
 */
export const FORMATTED_LENGTH_MAX = 1_000_000;

/** Error for malformed input or an unsupported type. */
export class V8ValueError extends Error {}

/** Deserializes a value. Throws `V8ValueError`. */
export function deserializeV8(bytes: Uint8Array): unknown {
  const reader = new Reader(bytes);
  return reader.readRoot();
}

class Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;
  #version = 0;
  #depth = 0;
  /** Objects by ID, in order of first appearance, for resolving back-references. */
  readonly #objects: unknown[] = [];

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  readRoot(): unknown {
    if (this.#byte() !== VERSION_TAG) throw new V8ValueError("missing V8 version tag");
    this.#version = this.#varint();
    if (this.#version < VERSIONS[0] || this.#version > VERSIONS[1]) {
      throw new V8ValueError(`unsupported V8 format version ${this.#version}`);
    }
    return this.#value();
  }

  #byte(): number {
    if (this.#at >= this.#bytes.length) throw new V8ValueError("unexpected end of input");
    return this.#bytes[this.#at++];
  }

  #tag(): string {
    let byte = this.#byte();
    while (byte === 0) byte = this.#byte();
    return String.fromCharCode(byte);
  }

  #varint(): number {
    let value = 0;
    for (let factor = 1;; factor *= 128) {
      const byte = this.#byte();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  }

  #take(length: number): Uint8Array<ArrayBuffer> {
    if (length > this.#bytes.length - this.#at) throw new V8ValueError("unexpected end of input");
    return new Uint8Array(this.#bytes.subarray(this.#at, this.#at += length));
  }

  #double(): number {
    this.#take(8);
    return this.#view.getFloat64(this.#at - 8, true);
  }

  #bigint(): bigint {
    const head = this.#varint();
    const value = BigInt(`0x0${formatHex(this.#take(head >>> 1).reverse())}`);
    return head & 1 ? -value : value;
  }

  #text(tag: string): string | undefined {
    if (tag === '"') return joinCodeUnits(this.#take(this.#varint()));
    if (tag === "c") {
      const bytes = this.#take(this.#varint());
      if (bytes.length % 2 === 1) throw new V8ValueError("UTF-16 string has an odd size");
      return joinCodeUnits(new Uint16Array(bytes.buffer));
    }
    if (tag !== "S") return undefined;
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(this.#take(this.#varint()));
  }

  #value(tag = this.#tag()): unknown {
    if (++this.#depth > DEPTH_MAX) throw new V8ValueError("value is nested too deeply");
    const value = this.#readTagged(tag);
    this.#depth--;
    return value;
  }

  /** Registers an object before its contents are read, since they may refer back to it. */
  #register<T>(object: T): T {
    this.#objects.push(object);
    return object;
  }

  #readTagged(tag: string): unknown {
    const text = this.#text(tag);
    if (text !== undefined) return text;
    switch (tag) {
      case "_":
      case "-":
        return undefined;
      case "0":
        return null;
      case "T":
        return true;
      case "F":
        return false;
      case "I": {
        const zigzag = this.#varint();
        return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
      }
      case "U":
        return this.#varint();
      case "N":
        return this.#double();
      case "Z":
        return this.#bigint();
      case "D":
        return this.#register(new Date(this.#double()));
      case "R":
        return this.#regexp();
      case "^":
        return this.#objects[this.#varint()];
      case "o":
        return this.#members(this.#register({}), "{", 1);
      case "A": {
        const length = this.#varint();
        if (length > this.#bytes.length) {
          throw new V8ValueError("array length exceeds the input size");
        }
        const array: unknown[] = this.#register([]);
        for (let i = 0; i < length; i++) array.push(this.#value());
        return this.#members(array, "$", 2);
      }
      case "a":
        this.#varint();
        return this.#members(this.#register([]), "@", 2);
      case ";":
        return this.#map();
      case "'":
        return this.#set();
      case "B":
        return this.#buffer();
      default:
        throw new V8ValueError(
          `unsupported value tag ${JSON.stringify(tag)}`,
        );
    }
  }

  /** Reads properties up to the `end` tag, and then skips `counts` trailing varints. */
  #members<T extends object>(object: T, end: string, counts: number): T {
    for (let tag = this.#tag(); tag !== end; tag = this.#tag()) {
      const name = this.#value(tag);
      // Converting an object to a name would visit its shared parts once per path.
      const isName = typeof name === "string" || typeof name === "number";
      if (!isName || name === "length" && Array.isArray(object)) {
        throw new V8ValueError("invalid property name");
      }
      // Define the property instead of assigning it, so that `__proto__` is an ordinary name.
      Object.defineProperty(object, name, {
        value: this.#value(),
        enumerable: true,
        configurable: true,
        writable: true,
      });
    }
    for (let i = 0; i < counts; i++) this.#varint();
    return object;
  }

  #regexp(): unknown {
    const source = this.#text(this.#tag()) ?? "";
    const bits = this.#varint();
    const flags = [...REGEXP_FLAGS].filter((_, i) => bits >> i & 1).join("");
    return this.#register(new RegExp(source, flags));
  }

  #map(): Map<unknown, unknown> {
    const map = this.#register(new Map());
    for (let tag = this.#tag(); tag !== ":"; tag = this.#tag()) {
      const key = this.#value(tag);
      map.set(key, this.#value());
    }
    this.#varint();
    return map;
  }

  #set(): Set<unknown> {
    const set = this.#register(new Set());
    for (let tag = this.#tag(); tag !== ","; tag = this.#tag()) set.add(this.#value(tag));
    this.#varint();
    return set;
  }

  /** Reads an `ArrayBuffer`. If a view follows, returns only the view's bytes. */
  #buffer(): Uint8Array {
    const bytes = this.#register(this.#take(this.#varint()));
    if (this.#bytes[this.#at] !== "V".charCodeAt(0)) return bytes;
    this.#at++;
    this.#byte();
    const offset = this.#varint();
    const length = this.#varint();
    if (this.#version >= VERSION_OF_VIEW_FLAGS) this.#varint();
    return this.#register(bytes.subarray(offset, offset + length));
  }
}

/** `TextDecoder` would take Latin-1 for Windows-1252, and replace UTF-16's lone surrogates. */
function joinCodeUnits(units: Iterable<number>): string {
  return Array.from(units, (unit) => String.fromCharCode(unit)).join("");
}

function formatHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Formats a value that contains no other values. Returns undefined for any other value. */
function formatScalar(value: unknown): string | undefined {
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "number") return Object.is(value, -0) ? "-0" : String(value);
  if (typeof value !== "object" || value === null || value instanceof RegExp) return String(value);
  if (value instanceof Date) {
    return Number.isNaN(value.getTime()) ? "Invalid Date" : `Date(${value.toISOString()})`;
  }
  if (!(value instanceof Uint8Array)) return undefined;
  return `bytes(${formatHex(value.subarray(0, 64))}${value.length > 64 ? "…" : ""})`;
}

/**
 * Formats a value on one line, in JavaScript-like syntax. A circular reference becomes "…", and so
 * does everything beyond `FORMATTED_LENGTH_MAX`. Each step adds text, so that bounds the work too.
 */
export function formatValue(root: unknown): string {
  let text = "";
  const ancestors = new Set<unknown>();
  const appendAll = <T>(
    [open, separator, close]: readonly [string, string, string],
    items: Iterable<T>,
    appendItem: (item: T) => void,
  ) => {
    text += open;
    let isFirst = true;
    for (const item of items) {
      if (text.length > FORMATTED_LENGTH_MAX) return;
      if (!isFirst) text += separator;
      isFirst = false;
      appendItem(item);
    }
    text += close;
  };
  const appendPair = (sign: string) => ([key, value]: readonly [unknown, unknown]) => {
    append(key);
    text += sign;
    append(value);
  };
  const append = (value: unknown): void => {
    if (text.length > FORMATTED_LENGTH_MAX) return;
    const leaf = ancestors.has(value) || ancestors.size > DEPTH_MAX ? "…" : formatScalar(value);
    if (leaf !== undefined) return void (text += leaf);
    ancestors.add(value);
    if (value instanceof Map) appendAll(["Map{", ", ", "}"], value, appendPair(" => "));
    else if (value instanceof Set) appendAll(["Set{", ", ", "}"], value, append);
    else if (Array.isArray(value)) appendAll(["[", ",", "]"], value, append);
    else appendAll(["{", ",", "}"], Object.entries(value as object), appendPair(":"));
    ancestors.delete(value);
  };
  append(root);
  return text.length > FORMATTED_LENGTH_MAX ? `${text.slice(0, FORMATTED_LENGTH_MAX)}…` : text;
}

/**
 * Formats a stored Deno KV value on one line. Returns undefined for other content types or invalid
 * data.
 */
export function formatDenoKvValue(contentType: string, bytes: Uint8Array): string | undefined {
  if (contentType === "application/vnd.deno.kv.u64" && bytes.length === 8) {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    return `KvU64(${view.getBigUint64(0, true)})`;
  }
  if (contentType !== "application/vnd.deno.kv.v8") return undefined;
  try {
    return formatValue(deserializeV8(bytes));
  } catch (error) {
    if (error instanceof V8ValueError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}
