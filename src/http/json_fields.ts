// Parses the key and value fields of JSON request bodies: `key` or `key64`, and `value` (text, or
// base64 with `encoding`) or `json`. Invalid input throws `RequestError`.

import { bytesFromLatin1, latin1FromBytes } from "../base/bytes.ts";
import { Slab } from "../base/codec.ts";
import type { Key } from "../store/types.ts";
import { RequestError } from "./problem.ts";
import { checkedLength, keyFromBase64Url } from "./request_key.ts";
import { keyText, storedContentType } from "./value_format.ts";

/** Allocator for request values. They are short-lived, because the store copies them. */
const slab = new Slab();

const ASCII = /^\p{ASCII}*$/u;

/** Encodes `text` as UTF-8. Rejects unpaired surrogates, which encoding would silently replace. */
function textBytes(text: string, what: string): Uint8Array<ArrayBuffer> {
  if (!text.isWellFormed()) {
    throw new RequestError("invalid-body", `${what} contains an unpaired surrogate`);
  }
  return slab.utf8(text);
}

/** Parses a key from the field `name` or `name64`. Exactly one must be present. */
export function parseKey(text: string | undefined, base64: string | undefined, name: string): Key {
  if ((text === undefined) === (base64 === undefined)) {
    throw new RequestError("invalid-body", `Exactly one of ${name} and ${name}64 is required`);
  }
  if (text === undefined) return keyFromBase64Url(base64!);
  return checkedLength(ASCII.test(text) ? text : latin1FromBytes(textBytes(text, name)));
}

/** The fields that specify a value. */
interface ValueMembers {
  readonly value?: string;
  readonly encoding?: "base64";
  readonly json?: unknown;
}

/** Returns the bytes of the value. */
export function parseValue(members: ValueMembers): Uint8Array<ArrayBuffer> {
  const { value, encoding, json } = members;
  if ((value === undefined) === (json === undefined)) {
    throw new RequestError("invalid-body", "Exactly one of value and json is required");
  }
  if (value === undefined) {
    if (encoding !== undefined) {
      throw new RequestError("invalid-body", "encoding can be used with value, but not with json");
    }
    return textBytes(JSON.stringify(json), "json");
  }
  if (encoding === undefined) return textBytes(value, "value");
  try {
    return bytesFromLatin1(atob(value));
  } catch {
    throw new RequestError("invalid-body", "value is not base64");
  }
}

/** Throws `RequestError` if a key's value is too large. */
export function checkValueSize(key: Key, value: Uint8Array, valueSizeBytesMax: number): void {
  if (value.length <= valueSizeBytesMax) return;
  throw new RequestError(
    "value-too-large",
    `The value of ${keyText(key)} exceeds the limit of ${valueSizeBytesMax} bytes`,
  );
}

/** Returns the value and content type to store, after checking the size limit. */
export function parseStoredValue(
  members: ValueMembers & { readonly contentType?: string },
  key: Key,
  valueSizeBytesMax: number,
): { value: Uint8Array<ArrayBuffer>; contentType: string } {
  const value = parseValue(members);
  checkValueSize(key, value, valueSizeBytesMax);
  const given = members.contentType ?? (members.json === undefined ? null : "application/json");
  return { value, contentType: storedContentType(given, value, members.json !== undefined) };
}
