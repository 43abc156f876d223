// The content type of a value whose bytes were changed in place. Responses embed JSON values
// verbatim, so a value may keep a JSON type only while it is JSON (invariant: json-is-json).

import { bytesFromLatin1, isUtf8 } from "../../base/bytes.ts";
import { BYTES_TYPE, isJson, TEXT_TYPE } from "../../base/content_type.ts";
import { JsonFault, JsonScan } from "../../base/json_scan.ts";
import { JSON_DEPTH_MAX } from "../../base/limits.ts";
import type { ContentType } from "../types.ts";

function isWellFormed(bytes: Uint8Array): boolean {
  try {
    return new JsonScan(bytes, JSON_DEPTH_MAX).step(bytes.length);
  } catch (error) {
    if (error instanceof JsonFault) return false;
    throw error;
  }
}

/**
 * Returns the type of a value that had the type `kept`, after a write of bytes of the type `written`.
 * Only the Redis frontend writes parts under a JSON type, and those complete a collection that it
 * has encoded itself.
 */
export function findEditedType(
  kept: ContentType,
  written: ContentType,
  value: string,
): ContentType {
  if (kept === written || !isJson(kept)) return kept;
  const bytes = bytesFromLatin1(value);
  if (!isUtf8(bytes)) return BYTES_TYPE;
  return isWellFormed(bytes) ? kept : TEXT_TYPE;
}
