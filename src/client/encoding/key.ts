// Lossless conversions of keys between their API, URL and JSON representations. A key is a byte
// sequence, and a string denotes its UTF-8 encoding. Internally a key is a Latin-1 string, with one
// character per byte.

import { isUint8Array } from "./bytes.ts";
import { base64UrlOfLatin1, bytesOfLatin1, latin1OfBase64Url, latin1OfBytes } from "./base64.ts";

/** A key of 1 to 4096 bytes: raw bytes, or a string without lone surrogates, encoded as UTF-8. */
export type Key = string | Uint8Array;

/** Maximum key size. */
export const KEY_SIZE_BYTES_MAX = 4096;

const ASCII = /^[\x20-\x7e]+$/;
const PLAIN_SEGMENT = /^[A-Za-z0-9\-_~!*'()]+$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns the UTF-8 bytes of a string as Latin-1. Throws `TypeError` for a lone surrogate. */
export function latin1OfText(text: string): string {
  if (ASCII.test(text)) return text;
  if (!text.isWellFormed()) {
    throw new TypeError(
      "Cannot encode a string with a lone surrogate as UTF-8: use bytes",
    );
  }
  return latin1OfBytes(encoder.encode(text));
}

/** Converts a key or a range bound, which may be empty, to Latin-1. Throws `TypeError`. */
export function latin1OfBound(key: Key): string {
  const latin1 = typeof key === "string" ? latin1OfText(key) : latin1OfBytes(checkedBytes(key));
  if (latin1.length > KEY_SIZE_BYTES_MAX) {
    throw new TypeError(
      `Cannot use a key of ${latin1.length} bytes: at most ${KEY_SIZE_BYTES_MAX} are allowed`,
    );
  }
  return latin1;
}

/** Converts a key to Latin-1. Throws `TypeError`. */
export function latin1OfKey(key: Key): string {
  const latin1 = latin1OfBound(key);
  if (latin1 === "") throw new TypeError("Cannot use an empty key: a key has 1 to 4096 bytes");
  return latin1;
}

function checkedBytes(key: Uint8Array): Uint8Array {
  if (isUint8Array(key)) return key;
  throw new TypeError(`Cannot use a key that is neither string nor Uint8Array: got ${typeof key}`);
}

/** Decodes a Latin-1 byte string as UTF-8. Returns undefined if it is not valid UTF-8. */
function textOfLatin1(latin1: string): string | undefined {
  if (ASCII.test(latin1)) return latin1;
  try {
    return decoder.decode(bytesOfLatin1(latin1));
  } catch {
    return undefined;
  }
}

/** Converts a key to its API form: a string if it is valid UTF-8, and bytes otherwise. */
export function keyOfLatin1(latin1: string): Key {
  return textOfLatin1(latin1) ?? bytesOfLatin1(latin1);
}

/** Returns the bytes of a key. Throws `TypeError`. */
export function keyBytes(key: Key): Uint8Array<ArrayBuffer> {
  return bytesOfLatin1(latin1OfKey(key));
}

/** Returns the path and query for a key. `suffix` is an additional path segment. */
export function keyTarget(latin1: string, suffix = ""): string {
  if (PLAIN_SEGMENT.test(latin1)) return `/key/${latin1}${suffix}`;
  const text = latin1 === "." || latin1 === ".." ? undefined : textOfLatin1(latin1);
  return text === undefined
    ? `/key${suffix}?key64=${base64UrlOfLatin1(latin1)}`
    : `/key/${encodeURIComponent(text)}${suffix}`;
}

/**
 * Moves a key that has percent escapes from the path of `target` to its query, for use in a request
 * line. A proxy may decode and normalize a path, which would turn the key `a//b/../c` into `a/c`.
 */
export function proxySafeTarget(target: string): string {
  const [, segment, suffix, query] = /^\/key\/([^/?]*%[^/?]*)([^?]*)(?:\?(.*))?$/.exec(target) ??
    [];
  if (segment === undefined) return target;
  const key64 = base64UrlOfLatin1(latin1OfText(decodeURIComponent(segment)));
  return `/key${suffix}?key64=${key64}${query === undefined ? "" : `&${query}`}`;
}

/** JSON fields of a key. Exactly one is set. */
export interface KeyFields {
  readonly key?: string;
  readonly key64?: string;
}

/** Encodes a key as JSON fields. */
export function encodeKeyFields(latin1: string): KeyFields {
  const text = textOfLatin1(latin1);
  return text === undefined ? { key64: base64UrlOfLatin1(latin1) } : { key: text };
}

/** Decodes a key from JSON fields to its API form. */
export function decodeKeyFields({ key, key64 }: KeyFields): Key {
  return key ?? bytesOfLatin1(latin1OfBase64Url(key64 ?? ""));
}

/** Decodes a key from JSON fields to Latin-1. */
export function latin1OfMembers({ key, key64 }: KeyFields): string {
  return key === undefined ? latin1OfBase64Url(key64 ?? "") : latin1OfText(key);
}

/** Query parameter. It is omitted if its value is undefined. */
export type Parameter = readonly [name: string, value: string | undefined];

/** Appends parameters to `target`, which may already have a query string. */
export function withQuery(target: string, parameters: readonly Parameter[]): string {
  let mark = target.includes("?") ? "&" : "?";
  for (const [name, value] of parameters) {
    if (value === undefined) continue;
    target += `${mark}${name}=${encodeURIComponent(value)}`;
    mark = "&";
  }
  return target;
}

/** Encodes a range bound as the parameter `name`, or as `name64` if it is not valid UTF-8. */
export function boundParameter(name: string, latin1: string): [name: string, value: string] {
  const text = textOfLatin1(latin1);
  return text === undefined ? [`${name}64`, base64UrlOfLatin1(latin1)] : [name, text];
}

/** Returns the latin1 key that determines the partition of a comparison or an operation. */
export function findRoutingKey(part: object): string {
  const fields = part as Readonly<Record<string, string | undefined>>;
  if ("key" in fields || "key64" in fields) return latin1OfMembers(fields);
  const key64 = fields.prefix64 ?? fields.start64;
  return latin1OfMembers(key64 === undefined ? { key: fields.prefix ?? fields.start } : { key64 });
}
