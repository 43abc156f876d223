// Binary-safe JSON: JSON whose strings may contain arbitrary bytes. The serialized JSON is itself a
// latin1 string, with one character per byte.
//
// A string that is valid UTF-8 is written as usual. In any other string, each byte above 0x7f is
// escaped as a lone surrogate from \udc80 to \udcff, which valid UTF-8 cannot produce. Python's
// `surrogateescape` uses the same mapping.

import {
  bytesFromLatin1,
  isAscii,
  isUtf8,
  latin1FromBytes,
  utf8Bytes,
  utf8TextOrUndefined,
} from "./bytes.ts";

export type Quote = (text: string) => string;

const HIGH_BYTES = /[\x80-\xff]/g;
/** Length of the slices that are escaped. `replace` holds a string for each match until it ends. */
const ESCAPED_AT_ONCE_MAX = 8192;
/** Base of the surrogate escapes: \udc80 encodes the byte 0x80. */
const ESCAPED_BYTES = 0xdc00;
/** Pattern for a Unicode escape that does not encode an ASCII character. */
const WIDE_ESCAPE = /\\u(?!00[0-7])/i;
const LONE_SURROGATES = /([\udc80-\udcff])/u;
/** The length of each ASCII character inside a JSON string. */
const ASCII_LENGTHS = Uint8Array.from(
  { length: 0x80 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - 2,
);
/** The memory of a parsed value, and what a field or a container takes in addition. */
const PARSED_BYTES = { value: 80, field: 240, container: 128 } as const;

/** Quotes a latin1 string as a JSON string, and escapes its high bytes unless it is valid UTF-8. */
function quoteBytes(text: string): string {
  const quoted = JSON.stringify(text);
  if (isUtf8(bytesFromLatin1(text))) return quoted;
  let escaped = "";
  for (let at = 0; at < quoted.length; at += ESCAPED_AT_ONCE_MAX) {
    escaped += quoted.slice(at, at + ESCAPED_AT_ONCE_MAX)
      .replace(HIGH_BYTES, (byte) => `\\udc${byte.charCodeAt(0).toString(16)}`);
  }
  return escaped;
}

/**
 * Returns the JSON that `write` builds with the given quoting function, as a latin1 string. `write`
 * is called a second time, with a check of each string, only if its first result is not valid
 * UTF-8.
 */
export function writeByteJson(write: (quote: Quote) => string): string {
  const document = write(JSON.stringify);
  return isAscii(document) || isUtf8(bytesFromLatin1(document)) ? document : write(quoteBytes);
}

/** Returns the length of a latin1 string as `writeByteJson` quotes it, without building that. */
export function measureQuoted(text: string): number {
  const highLength = isAscii(text) || isUtf8(bytesFromLatin1(text)) ? 1 : "\\udc80".length;
  let length = 2;
  for (let at = 0; at < text.length; at++) {
    const byte = text.charCodeAt(at);
    length += byte < 0x80 ? ASCII_LENGTHS[byte] : highLength;
  }
  return length;
}

/** Returns about how much memory it takes to parse a document and to build a collection from it. */
export function estimateParsedBytes(document: string): number {
  let sizeBytes = document.length;
  let isInString = false;
  for (let at = 0; at < document.length; at++) {
    const sign = document[at];
    if (sign === '"') isInString = !isInString;
    else if (sign === "\\") at++;
    else if (isInString) continue;
    else if (sign === ",") sizeBytes += PARSED_BYTES.value;
    else if (sign === ":") sizeBytes += PARSED_BYTES.field;
    else if (sign === "[" || sign === "{") sizeBytes += PARSED_BYTES.container;
  }
  return sizeBytes;
}

function unescapeBytes(text: string): string {
  if (isAscii(text)) return text;
  return text.split(LONE_SURROGATES).map((part, i) =>
    i % 2 === 1
      ? String.fromCharCode(part.charCodeAt(0) - ESCAPED_BYTES)
      : latin1FromBytes(utf8Bytes(part))
  ).join("");
}

function asIs(text: string): string {
  return text;
}

/**
 * Parses binary-safe JSON. Returns the value, and a function that converts its strings and field
 * names back to bytes. Throws `SyntaxError` on invalid input.
 */
export function parseByteJson(document: string): { value: unknown; bytesOf: Quote } {
  // Without non-ASCII escapes, `JSON.parse` passes the bytes of each string through unchanged.
  if (!WIDE_ESCAPE.test(document)) return { value: JSON.parse(document), bytesOf: asIs };
  const text = utf8TextOrUndefined(bytesFromLatin1(document));
  if (text === undefined) throw new SyntaxError("Cannot parse JSON: it is not valid UTF-8");
  return { value: JSON.parse(text), bytesOf: unescapeBytes };
}

// The remaining functions narrow parsed JSON values, and throw `TypeError` on any other type.

export function expectArray(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw new TypeError("expected a JSON array");
}

export function expectObject(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) {
    return value as Record<string, unknown>;
  }
  throw new TypeError("expected a JSON object");
}

/** Returns the bytes of a JSON string. Also accepts a number, which handwritten JSON often has. */
export function expectBytes(value: unknown, bytesOf: Quote): string {
  if (typeof value === "string") return bytesOf(value);
  if (typeof value === "number") return String(value);
  throw new TypeError("expected a JSON string or number");
}
