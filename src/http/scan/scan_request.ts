// Parses the query and cursor of `GET /keys`. A scan cursor holds the last key returned, a hash of
// the scan's parameters, and the applied index at which the scan first read each partition.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import { latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { SCAN_JSON_LIMIT_DEFAULT, SCAN_LIMIT_MAX } from "../../base/limits.ts";
import type { Digest } from "../../platform/ports.ts";
import { type PageQuery, WHOLE_REVISION } from "../../store/mod.ts";
import type { Key } from "../../store/types.ts";
import { bytesParameter, intersectRange, type KeyRange, RANGE_PARAMETERS } from "../key_range.ts";
import { CursorWriter, type PartitionPosition, readCursor } from "../cursor_codec.ts";
import { RequestError } from "../problem.ts";
import { parseQuery } from "../request_key.ts";
import { parseFlag, parseInteger } from "../scalar_parameters.ts";
import { type Consistency, parseConsistency } from "../staleness.ts";

/** Names of the parameter that selects a snapshot. The SDKs of 0.9.0 and 0.10.0 send `moment`. */
export const SNAPSHOT_PARAMETERS = ["snapshot", "moment"];
export const SNAPSHOT_NAME = /^[\w-]{1,128}$/;
export const SCAN_PARAMETERS = [
  ...RANGE_PARAMETERS,
  ...[
    "limit",
    "cursor",
    "reverse",
    "keysOnly",
    "countOnly",
    "consistency",
    "maxStaleness",
    ...SNAPSHOT_PARAMETERS,
  ],
];
const SCAN_TAG = 2;
const PARAMETERS_HASH_BYTES = 8;

/** The applied index of each partition when the scan first read it. */
export type FirstApplied = ReadonlyMap<PartitionId, LogIndex>;

export interface ScanRequest {
  /** The remaining range, after the cursor. */
  readonly range: KeyRange;
  readonly prefix: string;
  readonly reverse: boolean;
  readonly want: PageQuery["want"];
  /** Maximum number of records, or `Infinity`. */
  readonly limit: number;
  /** ID of the snapshot to read, or `new` to create one. */
  readonly snapshotId: string | undefined;
  readonly consistency: Consistency;
  /** Indexes carried by the cursor. Empty on the first page. */
  readonly firstApplied: FirstApplied;
  /** Hash of the parameters that must stay the same across pages. */
  readonly parametersHash: string;
}

/** Parses the `snapshot` parameter or its alias `moment`. Throws `RequestError`. */
export function parseSnapshotParameter(
  parameters: ReadonlyMap<string, string>,
): string | undefined {
  if (parameters.has("snapshot") && parameters.has("moment")) {
    throw new RequestError("invalid-parameter", "Cannot use both snapshot and its alias moment");
  }
  const name = parameters.has("moment") ? "moment" : "snapshot";
  const snapshotId = parameters.get(name);
  if (snapshotId === undefined || SNAPSHOT_NAME.test(snapshotId)) return snapshotId;
  throw new RequestError("invalid-parameter", `${name} must be "new" or the ${name} of a response`);
}

/** Reports whether a scan's query asks for a new snapshot. The scan rejects an invalid query. */
export function createsSnapshot(query: string): boolean {
  try {
    return parseSnapshotParameter(parseQuery(query, SCAN_PARAMETERS)) === "new";
  } catch (error) {
    if (error instanceof RequestError) return false;
    throw error;
  }
}

const LIMIT = {
  name: "limit",
  min: 1,
  max: SCAN_LIMIT_MAX,
  rule: `must be 1 to ${SCAN_LIMIT_MAX}`,
};

function parseLimit(text: string | undefined): number | undefined {
  return text === undefined ? undefined : parseInteger(text, LIMIT);
}

/** Parses a scan request. `lines` is true if the client accepts NDJSON. Throws `RequestError`. */
export function parseScanRequest(
  parameters: ReadonlyMap<string, string>,
  lines: boolean,
  digest: Digest,
): ScanRequest {
  const prefix = bytesParameter(parameters, "prefix");
  const start = bytesParameter(parameters, "start");
  const end = bytesParameter(parameters, "end");
  const reverse = parseFlag(parameters, "reverse");
  const keysOnly = parseFlag(parameters, "keysOnly");
  const countOnly = parseFlag(parameters, "countOnly");
  const limit = parseLimit(parameters.get("limit"));
  const cursor = parameters.get("cursor");
  if (countOnly && (keysOnly || limit !== undefined || cursor !== undefined || lines)) {
    throw new RequestError(
      "invalid-parameter",
      "countOnly counts the entire range and cannot be combined with keysOnly, limit, cursor or NDJSON",
    );
  }
  const snapshotId = parseSnapshotParameter(parameters);
  if (snapshotId !== undefined && parameters.has("consistency")) {
    throw new RequestError(
      "invalid-parameter",
      "A snapshot is read from the leaders and cannot be combined with consistency",
    );
  }
  const range = intersectRange(prefix, start, end);
  const parametersHash = hashOf(digest, [range.start, range.end ?? null, reverse, keysOnly]);
  const resumed = cursor === undefined ? undefined : decodeScanCursor(cursor, parametersHash);
  return {
    range: resumed === undefined ? range : rangeAfter(range, resumed.lastKey, reverse),
    prefix: prefix ?? "",
    reverse,
    want: countOnly ? "count" : keysOnly ? "keys" : "records",
    limit: limit ?? (lines || countOnly ? Infinity : SCAN_JSON_LIMIT_DEFAULT),
    snapshotId,
    consistency: parseConsistency(parameters),
    firstApplied: resumed?.firstApplied ?? new Map(),
    parametersHash,
  };
}

function hashOf(digest: Digest, parts: readonly unknown[]): string {
  const hash = digest.sha256(utf8Bytes(JSON.stringify(parts)));
  return latin1FromBytes(hash.subarray(0, PARAMETERS_HASH_BYTES));
}

/**
 * Returns the part of `range` that follows `lastKey`. A client can edit a cursor, so a key outside
 * the range is rejected: a cursor may only narrow the range that was authorized.
 */
function rangeAfter(range: KeyRange, lastKey: Key, reverse: boolean): KeyRange {
  if (lastKey < range.start || (range.end !== undefined && lastKey >= range.end)) {
    // Reach: cursor-stays-in-its-range
    throw new RequestError("invalid-cursor", "The cursor points outside the range of this scan");
  }
  // The immediate successor of a key is that key followed by a zero byte.
  return reverse ? { ...range, end: lastKey } : { ...range, start: lastKey + "\0" };
}

/** Converts applied indexes to history positions, in ascending partition order. */
export function positionsAt(applied: FirstApplied): PartitionPosition[] {
  return [...applied].sort(([a], [b]) => a - b).map(([partition, index]) => {
    const revision: number = index; // (invariant: revision-offset)
    return { partition, position: { revision, subIndex: WHOLE_REVISION } };
  });
}

/** Encodes the cursor that continues a scan after `lastKey`. */
export function scanCursor(
  request: ScanRequest,
  lastKey: Key,
  firstApplied: FirstApplied,
): string {
  return new CursorWriter().number(SCAN_TAG).bytes(request.parametersHash).bytes(lastKey)
    .positions(positionsAt(firstApplied)).finish();
}

function decodeScanCursor(
  text: string,
  parametersHash: string,
): { lastKey: Key; firstApplied: FirstApplied } {
  const cursor = readCursor(text, (reader) => ({
    tag: reader.number(),
    hash: reader.bytes(),
    lastKey: reader.bytes(),
    positions: reader.positions(),
  }));
  if (cursor === undefined || cursor.tag !== SCAN_TAG) {
    throw new RequestError("invalid-cursor", "The cursor was not issued by GET /keys");
  }
  if (cursor.hash !== parametersHash) {
    throw new RequestError("invalid-cursor", "The cursor belongs to a scan with other parameters");
  }
  const firstApplied = new Map<PartitionId, LogIndex>();
  for (const { partition, position } of cursor.positions) {
    const index: number = position.revision;
    firstApplied.set(partition, index);
  }
  return { lastKey: cursor.lastKey, firstApplied };
}
