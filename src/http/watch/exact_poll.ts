// Encodes and parses what an edge proxy asks of a poll (`docs/internals/private-api.md`). These are
// parameters of `Accept`, because older nodes ignore them there.

import type { PartitionId } from "../../base/ids.ts";
import { readWatchCursor, watchCursor } from "../cursor_codec.ts";
import { invalidHeader } from "../problem.ts";
import { positionsAt } from "../scan/scan_request.ts";

/** A poll from which an exact copy can be kept. */
export interface ExactPoll {
  /** Whether events are dropped if their keys change again by the poll's end. */
  readonly isLatest: boolean;
  /** The only partitions to read, with their ends, if an earlier page has fixed those. */
  readonly ends?: ReadonlyMap<PartitionId, number> | undefined;
  /** Whether the response has the partitions' times even if none of its events has a TTL. */
  readonly wantsTimes: boolean;
}

export function formatExactPoll({ isLatest, ends, wantsTimes }: ExactPoll): string {
  const latest = isLatest ? `;latest=${ends ? watchCursor(positionsAt(ends)) : "now"}` : "";
  return `exact=true${latest}${wantsTimes ? ";times=true" : ""}`;
}

/** Returns undefined for an ordinary poll. Throws `RequestError`. */
export function parseExactPoll(accept: string): ExactPoll | undefined {
  if (!/;\s*exact=true/.test(accept)) return undefined;
  const wantsTimes = /;\s*times=true/.test(accept);
  const latest = /;\s*latest=([^;,\s]*)/.exec(accept)?.[1];
  if (latest === undefined || latest === "now") return { isLatest: latest === "now", wantsTimes };
  const positions = readWatchCursor(latest);
  if (!positions?.length) throw invalidHeader("Accept", accept, "latest must be now or a cursor");
  const ends = new Map(positions.map(({ partition, position }) => [partition, position.revision]));
  return { isLatest: true, ends, wantsTimes };
}
