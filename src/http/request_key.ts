// Parses keys and query parameters from a raw request URL. Decoding is strict: an invalid escape is
// an error and never yields a different key.

import { isUtf8, latin1FromBytes, utf8TextOrUndefined } from "../base/bytes.ts";
import type { PartitionId } from "../base/ids.ts";
import { KEY_SIZE_BYTES_MAX } from "../base/limits.ts";
import { decodeBase64Url } from "../base/base64url.ts";
import { RequestError } from "./problem.ts";

/** Characters that need no decoding in a path segment (RFC 3986 §3.3). */
const PLAIN_SEGMENT = /^[A-Za-z0-9\-._~!$&'()*+,;=:@]+$/;
/** Characters that need no decoding in a query value. */
const PLAIN_VALUE = /^[A-Za-z0-9\-._~!$'()*,;=:@/?]*$/;
const PERCENT = 0x25;

/** Splits a URL into its undecoded path and query. `query` excludes the "?". */
export function splitUrl(url: string): { path: string; query: string } {
  const start = url.indexOf("/", url.indexOf("//") + 2);
  if (start < 0) return { path: "/", query: "" };
  const mark = url.indexOf("?", start);
  return mark < 0
    ? { path: url.slice(start), query: "" }
    : { path: url.slice(start, mark), query: url.slice(mark + 1) };
}

/** Matches the partition ID in a path. Only the canonical decimal form is accepted. */
export const PARTITION_PATH = /^\/cluster\/partitions\/(0|[1-9]\d{0,3})(?=\/)/;

/** Returns the partition ID in `path`, if there is one. */
export function partitionIn(path: string): PartitionId | undefined {
  const found = PARTITION_PATH.exec(path);
  return found === null ? undefined : Number(found[1]);
}

function hexDigit(code: number): number {
  if (code >= 48 && code <= 57) return code - 48;
  if (code >= 65 && code <= 70) return code - 55;
  if (code >= 97 && code <= 102) return code - 87;
  return -1;
}

/** Percent-decodes to bytes. Returns undefined for a malformed escape or a non-ASCII character. */
function percentDecode(text: string): Uint8Array | undefined {
  const bytes = new Uint8Array(text.length);
  let length = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f) return undefined;
    if (code !== PERCENT) {
      bytes[length++] = code;
      continue;
    }
    const high = hexDigit(text.charCodeAt(i + 1));
    const low = hexDigit(text.charCodeAt(i + 2));
    if (high < 0 || low < 0) return undefined;
    bytes[length++] = high * 16 + low;
    i += 2;
  }
  return bytes.subarray(0, length);
}

/** Returns `key` if it is neither empty nor too long. Throws `RequestError` otherwise. */
export function checkedLength(key: string): string {
  if (key.length === 0) throw new RequestError("invalid-key", "The key is empty");
  if (key.length > KEY_SIZE_BYTES_MAX) {
    throw new RequestError(
      "key-too-long",
      `The key has ${key.length} bytes; the limit is ${KEY_SIZE_BYTES_MAX}`,
    );
  }
  return key;
}

/**
 * Matches empty and dot segments, which clients and proxies merge or remove even when they are
 * escaped (RFC 3986 §6.2.2).
 */
const UNSTABLE_SEGMENT = /^(?:\.|%2e){0,2}$/i;

/**
 * Decodes the key in `/key/SEGMENT` to one character per byte. Slashes need escaping only where a
 * proxy could normalize them. Throws `RequestError`.
 */
export function keyFromSegment(segment: string): string {
  const key = PLAIN_SEGMENT.test(segment) ? segment : decodedSegment(segment);
  if (key === "." || key === "..") {
    // Clients and proxies remove dot segments from a path, escaped or not (RFC 3986 §6.2.2).
    throw new RequestError(
      "invalid-key",
      `The key "${key}" cannot be used in a path; use /key?key64=BASE64URL`,
    );
  }
  return checkedLength(key);
}

function decodedSegment(segment: string): string {
  if (segment.includes("/") && segment.split("/").some((part) => UNSTABLE_SEGMENT.test(part))) {
    throw new RequestError(
      "invalid-key",
      "A slash must be written as %2F at either end of a key, next to another slash, or next to a dot segment",
    );
  }
  // Reject a segment without decoding it if even the shortest decoding would be too long.
  if (segment.length > KEY_SIZE_BYTES_MAX * 3) {
    throw new RequestError(
      "key-too-long",
      `The key exceeds the limit of ${KEY_SIZE_BYTES_MAX} bytes`,
    );
  }
  const bytes = percentDecode(segment);
  if (bytes === undefined) {
    throw new RequestError(
      "invalid-key",
      "The key has an invalid percent escape, or a character that must be escaped",
    );
  }
  if (!isUtf8(bytes)) {
    throw new RequestError(
      "invalid-key",
      "The key is not valid UTF-8; use /key?key64=BASE64URL for arbitrary bytes",
    );
  }
  return latin1FromBytes(bytes);
}

/** Decodes a `key64` value, which is base64url without padding. Throws `RequestError`. */
export function keyFromBase64Url(text: string): string {
  const key = decodeBase64Url(text);
  if (key === undefined) {
    throw new RequestError("invalid-key", "key64 is not base64url without padding");
  }
  return checkedLength(key);
}

/** Decodes a form-encoded value. Returns undefined if it is malformed or not UTF-8. */
function decodedValue(raw: string): string | undefined {
  const bytes = percentDecode(raw.replaceAll("+", "%20"));
  return bytes === undefined ? undefined : utf8TextOrUndefined(bytes);
}

/**
 * Parses a form-encoded query, in which "+" is a space. Throws `RequestError` for a parameter that
 * is repeated or not in `allowed`.
 */
export function parseQuery(query: string, allowed: readonly string[]): Map<string, string> {
  const parameters = new Map<string, string>();
  for (const part of query.split("&")) {
    if (part === "") continue;
    const equals = part.indexOf("=");
    const name = equals < 0 ? part : part.slice(0, equals);
    const raw = equals < 0 ? "" : part.slice(equals + 1);
    if (!allowed.includes(name)) {
      const known = allowed.length === 0
        ? "this route takes no parameters"
        : `known: ${allowed.join(", ")}`;
      throw new RequestError("invalid-parameter", `Unknown parameter "${name}"; ${known}`);
    }
    if (parameters.has(name)) {
      throw new RequestError("invalid-parameter", `Parameter "${name}" is given twice`);
    }
    const value = PLAIN_VALUE.test(raw) ? raw : decodedValue(raw);
    if (value === undefined) {
      throw new RequestError(
        "invalid-parameter",
        `Parameter "${name}" has an invalid percent escape or is not UTF-8`,
      );
    }
    parameters.set(name, value);
  }
  return parameters;
}
