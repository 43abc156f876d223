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
    return this.#bytes.slice(this.#at, this.#at += length);
  }

  #double(): number {
    this.#take(8);
    return this.#view.getFloat64(this.#at - 8, true);
  }

  #bigint(): bigint {
    const head = this.#varint();
    let value = 0n;
    for (const byte of this.#take(head >>> 1).reverse()) value = value << 8n | BigInt(byte);
    return head & 1 ? -value : value;
  }

  #text(tag: string): string | undefined {
    if (tag === '"') return new TextDecoder("latin1").decode(this.#take(this.#varint()));
    if (tag === "S") return new TextDecoder().decode(this.#take(this.#varint()));
    return tag === "c" ? new TextDecoder("utf-16le").decode(this.#take(this.#varint())) : undefined;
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
      // Define the property instead of assigning it, so that `__proto__` is an ordinary name.
      Object.defineProperty(object, String(name), {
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

/** Formats a value on one line, in JavaScript-like syntax. */
export function formatValue(value: unknown, depth = 0): string {
  if (depth > DEPTH_MAX) return "…";
  const inner = (part: unknown) => formatValue(part, depth + 1);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "number") return Object.is(value, -0) ? "-0" : String(value);
  if (typeof value !== "object" || value === null) return String(value);
  if (value instanceof Date) {
    return Number.isNaN(value.getTime()) ? "Invalid Date" : `Date(${value.toISOString()})`;
  }
  if (value instanceof Uint8Array) {
    const hex = Array.from(value.subarray(0, 64), (byte) => byte.toString(16).padStart(2, "0"));
    return `bytes(${hex.join("")}${value.length > 64 ? "…" : ""})`;
  }
  if (value instanceof RegExp) return String(value);
  if (value instanceof Map) {
    return `Map{${[...value].map(([key, of]) => `${inner(key)} => ${inner(of)}`).join(", ")}}`;
  }
  if (value instanceof Set) return `Set{${[...value].map(inner).join(", ")}}`;
  if (Array.isArray(value)) return `[${Array.from(value, inner).join(",")}]`;
  const members = Object.entries(value).map(([name, of]) => `${JSON.stringify(name)}:${inner(of)}`);
  return `{${members.join(",")}}`;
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
