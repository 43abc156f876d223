// Parses the key range of a scan or watch (prefix and bounds, as text or base64url), and finds the
// partitions that can hold it. Invalid input throws `RequestError`.

import { latin1FromBytes, prefixEnd, utf8Bytes } from "../base/bytes.ts";
import type { PartitionId } from "../base/ids.ts";
import { KEY_SIZE_BYTES_MAX } from "../base/limits.ts";
import { hashTag } from "../base/slot.ts";
import type { Key } from "../store/types.ts";
import { decodeBase64Url } from "../base/base64url.ts";
import { RequestError } from "./problem.ts";
import type { KeyLayout } from "./read_sources.ts";

/** Query parameters that specify a range. */
export const RANGE_PARAMETERS = ["prefix", "prefix64", "start", "start64", "end", "end64"];

/** A half-open key range. An undefined `end` means no upper bound. */
export interface KeyRange {
  readonly start: Key;
  readonly end: Key | undefined;
}

/**
 * Returns the parameter `name` or `name64` with one character per byte, or undefined if neither is
 * present. The value may be empty and is limited to the maximum key size. Throws `RequestError`.
 */
export function bytesParameter(
  parameters: ReadonlyMap<string, string>,
  name: string,
): string | undefined {
  const text = parameters.get(name);
  const base64 = parameters.get(`${name}64`);
  if (text !== undefined && base64 !== undefined) {
    throw new RequestError("invalid-parameter", `${name} and ${name}64 are mutually exclusive`);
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
      `${name} has ${bytes.length} bytes; the limit is ${KEY_SIZE_BYTES_MAX}`,
    );
  }
  return bytes;
}

/**
 * Returns the keys with `prefix` that are also in [start, end); undefined means no bound. The
 * result is never inverted: if no key can match, it is the empty range at the prefix or at `start`.
 */
export function intersectRange(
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

/**
 * Returns the partitions that can hold keys with `prefix`, in ascending order. A prefix that
 * contains a complete hash tag maps to one partition.
 */
export function partitionsOfPrefix(
  service: Pick<KeyLayout, "dataPartitions" | "partitionOf">,
  prefix: string,
): readonly PartitionId[] {
  return hashTag(prefix) === undefined ? service.dataPartitions() : [service.partitionOf(prefix)];
}
