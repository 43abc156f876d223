// The keys that a scan or a watch asks for: prefixes and bounds, as text or in base64url, and the partitions that can
// hold such keys. Throws RequestError on an invalid range.

import { latin1FromBytes, prefixEnd, utf8Bytes } from "../base/bytes.ts";
import type { PartitionId } from "../base/ids.ts";
import { KEY_SIZE_BYTES_MAX } from "../base/limits.ts";
import { hashTag } from "../base/slot.ts";
import type { NodeService } from "../node/service.ts";
import type { Key } from "../store/types.ts";
import { decodeBase64Url } from "./base64url.ts";
import { RequestError } from "./problem.ts";

/** By which a request names a range. */
export const RANGE_PARAMETERS = ["prefix", "prefix64", "start", "start64", "end", "end64"];

/** Half-open; `end` undefined: no bound. */
export interface KeyRange {
  readonly start: Key;
  readonly end: Key | undefined;
}

/**
 * The bytes of `name` or of `name64`, one character each; undefined if neither is given. They may be
 * empty, and as long as a key. Throws RequestError.
 */
export function bytesParameter(
  parameters: ReadonlyMap<string, string>,
  name: string,
): string | undefined {
  const text = parameters.get(name);
  const base64 = parameters.get(`${name}64`);
  if (text !== undefined && base64 !== undefined) {
    throw new RequestError("invalid-parameter", `${name} and ${name}64 exclude each other`);
  }
  let bytes: string | undefined;
  if (text !== undefined) bytes = latin1FromBytes(utf8Bytes(text));
  else if (base64 !== undefined) {
    bytes = decodeBase64Url(base64);
    if (bytes === undefined) {
      throw new RequestError("invalid-parameter", `${name}64 is not base64url without padding`);
    }
  }
  if (bytes !== undefined && bytes.length > KEY_SIZE_BYTES_MAX) {
    throw new RequestError(
      "key-too-long",
      `${name} has ${bytes.length} bytes; ${KEY_SIZE_BYTES_MAX} are allowed`,
    );
  }
  return bytes;
}

/**
 * Returns the keys with `prefix` that are also in [start, end); undefined means no bound. The result
 * is never inverted: if no key can match, it is the empty range at the prefix or at `start`.
 */
export function rangeOf(
  prefix: string | undefined,
  start: Key | undefined,
  end: Key | undefined,
): KeyRange {
  const low = prefix ?? "";
  const high = prefix === undefined ? undefined : prefixEnd(prefix);
  const range = {
    start: start !== undefined && start > low ? start : low,
    end: high === undefined ? end : end !== undefined && end < high ? end : high,
  };
  if (range.end === undefined || range.start <= range.end) return range;
  const bound = prefix ?? range.start;
  return { start: bound, end: bound };
}

/** Partitions that may hold keys with `prefix`, ascending: one, if the prefix has a whole hash tag. */
export function partitionsOfPrefix(service: NodeService, prefix: string): readonly PartitionId[] {
  return hashTag(prefix) === undefined ? service.dataPartitions() : [service.partitionOf(prefix)];
}
