// Replaces a put of a JSON collection with a splice if only a suffix has changed. Appending to a
// stream or a list then adds a few bytes to the log and to replication, regardless of the
// collection's size.

import { bytesFromLatin1, codeAt } from "../../base/bytes.ts";
import { REDIS_SUFFIX_CHUNK_LENGTH, REDIS_SUFFIX_LENGTH_MIN } from "../../base/limits.ts";
import { expectInlineValue, isCollectionMarker, plainValue } from "../../store/mod.ts";
import type { PutOperation, RecordView, SpliceOperation } from "../../store/types.ts";
import { kindOf } from "../../redis_data/codec.ts";

/** Maximum trailing padding, as a fraction of the new value's length. */
const PADDING_MAX = 1 / 8;

/** Returns the length of the common prefix of two strings. */
function commonLength(a: string, b: string): number {
  const most = Math.min(a.length, b.length);
  let length = 0;
  const isSame = (end: number) => a.slice(length, end) === b.slice(length, end);
  while (length + REDIS_SUFFIX_CHUNK_LENGTH <= most && isSame(length + REDIS_SUFFIX_CHUNK_LENGTH)) {
    length += REDIS_SUFFIX_CHUNK_LENGTH;
  }
  while (length < most && codeAt(a, length) === codeAt(b, length)) length++;
  return length;
}

/**
 * Returns a splice that turns `before` into `after`, or `put` if a splice would not pay off. A
 * splice cannot shorten a value, so a value that shrinks slightly is padded with spaces, which JSON
 * allows.
 */
export function partialWrite(
  put: PutOperation,
  before: RecordView | undefined,
  after: RecordView,
  lengthMax: number,
): PutOperation | SpliceOperation {
  const { key, contentType, expiry } = put;
  const isDocument = kindOf(contentType) !== undefined && expiry !== undefined;
  if (!isDocument || before?.contentType !== contentType || isCollectionMarker(before.value)) {
    return put;
  }
  const [old, next] = [
    plainValue(expectInlineValue(before.value)),
    plainValue(expectInlineValue(after.value)),
  ];
  const padding = old.length - next.length;
  if (next.length < REDIS_SUFFIX_LENGTH_MIN || padding > next.length * PADDING_MAX) return put;
  // Write at least one byte, because an empty splice changes neither the expiry nor the revision.
  const offset = Math.min(commonLength(old, next), next.length - 1);
  if (offset < next.length / 2 || old.length > lengthMax) return put;
  const bytes = bytesFromLatin1(next.slice(offset).padEnd(old.length - offset));
  return { kind: "splice", key, offset, bytes, contentType, expiry };
}
