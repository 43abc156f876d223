// Sample values and assertions for the tests of the peer codecs.

import { assertThrows } from "@std/assert";
import { BytesReader, CodecError } from "../../../src/base/codec.ts";

export const FAILURE = { ok: false, code: "overloaded", outcome: "none", detail: "too many" };

export const READ_AT = { partition: 3, appliedIndex: 40, timeMs: 5000 };

export function createRecord(key, changes = {}) {
  const metadata = { revision: 9, createRevision: 4, expiresAtMs: undefined };
  return { key, value: `value of ${key}`, contentType: "text/plain", ...metadata, ...changes };
}

export function createWritten(result, replayed = false) {
  return { ok: true, partition: 3, applied: { result, appliedIndex: 40, replayed }, timeMs: 5000 };
}

/** Returns a reader of a request's body. The kind and the partition take five bytes. */
export function openBody(request, headerBytes = 5) {
  return new BytesReader(request.subarray(headerBytes));
}

/** Asserts that `decode` accepts `bytes`, but not with one byte more or less. */
export function assertExactLength(decode, bytes) {
  decode(bytes);
  assertThrows(() => decode(Uint8Array.of(...bytes, 0)), CodecError);
  assertThrows(() => decode(bytes.slice(0, -1)), CodecError);
}
