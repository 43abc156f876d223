// Converts between JavaScript values and stored values, which are bytes with a content type. The
// content type lets a string, a byte array or a JSON value be read back as the same type.

import { viewBytes } from "./bytes.ts";
import { encodeJson } from "./strict_json.ts";
import { base64OfBytes, bytesOfBase64 } from "./base64.ts";

/** A JSON-serializable value. */
export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [name: string]: Json | undefined };

/**
 * A value that can be stored. A string is stored as `text/plain`, binary data (a `Uint8Array`,
 * `DataView`, `ArrayBuffer` or `Blob`) as `application/octet-stream`, and anything else as
 * `application/json`.
 */
export type Value = string | Uint8Array | Json | object;

export const TEXT_TYPE = "text/plain; charset=utf-8";
/** Headers of a request with a plain-text body and no other options. */
export const TEXT_HEADERS = { "content-type": TEXT_TYPE } as const;
export const BYTES_TYPE = "application/octet-stream";
export const JSON_TYPE = "application/json";

/** Returns whether the type is `application/json` or has the `+json` suffix. */
export function isJsonType(contentType: string): boolean {
  return contentType === JSON_TYPE || contentType !== TEXT_TYPE &&
      /^application\/(?:json|[^;]+\+json) *(?:;|$)/i.test(contentType);
}

/** A value encoded as a request body. */
export interface EncodedValue {
  readonly body: string | Uint8Array<ArrayBuffer>;
  readonly contentType: string;
}

/**
 * Encodes a value, using `contentType` instead of the default if it is given. Throws `TypeError`
 * for a value whose content would be lost. A `Blob` must be read first.
 */
export function encodeValue(
  value: unknown,
  { contentType, strict }: { readonly contentType?: string; readonly strict?: boolean } = {},
): EncodedValue {
  if (typeof value === "string") {
    if (!value.isWellFormed()) {
      throw new TypeError("Cannot store a string with a lone surrogate: it has no UTF-8 encoding");
    }
    return { body: value, contentType: contentType ?? TEXT_TYPE };
  }
  // By default, an array of numbers is stored as JSON. These options rule that out.
  const bytes = viewBytes(value, contentType === undefined ? strict : !isJsonType(contentType));
  if (bytes !== undefined) return { body: bytes, contentType: contentType ?? BYTES_TYPE };
  const json = encodeJson(value, strict);
  if (contentType !== undefined && !isJsonType(contentType)) {
    throw new TypeError(`Cannot store an object as ${contentType}: pass a string or bytes`);
  }
  return { body: json, contentType: contentType ?? JSON_TYPE };
}

/** JSON fields of a value in `POST /txn` or `POST /batch`. */
export interface ValueFields {
  readonly value: string;
  readonly encoding?: "base64" | undefined;
  readonly contentType: string;
}

/** Encodes a value as JSON fields. */
export function encodeValueFields({ body, contentType }: EncodedValue): ValueFields {
  return typeof body === "string"
    ? { value: body, contentType }
    : { value: base64OfBytes(body), encoding: "base64", contentType };
}

/** Returns a record's value, decoding it to bytes if it is base64. */
export function decodeValue(record: { value?: unknown; encoding?: string }): unknown {
  const { value, encoding } = record;
  return encoding === "base64" ? bytesOfBase64(value as string) : value;
}
