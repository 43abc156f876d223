// Parses the consistency level of a read: linearizable, or stale within optional bounds.

import type { PartitionId } from "../base/ids.ts";
import { STALENESS_MS_MAX } from "../base/limits.ts";
import type { StaleBounds, Staleness } from "../node/service.ts";
import { invalidParameter, RequestError } from "./problem.ts";
import { type NumberField, parseDuration, parseInteger } from "./scalar_parameters.ts";

/** Bounds of a stale read, or undefined for a linearizable read. */
export type Consistency = StaleBounds | undefined;

const NO_BOUNDS: StaleBounds = {};

const MAX_STALENESS: NumberField = {
  name: "maxStaleness",
  max: STALENESS_MS_MAX,
  rule: `must be 0 to ${STALENESS_MS_MAX} (milliseconds)`,
};
const MIN_APPLIED: NumberField = {
  name: "Pontoon-Min-Applied",
  isHeader: true,
  rule: "must be a log index, as in Pontoon-Applied",
};

/**
 * Parses `consistency`, `maxStaleness` and the `Pontoon-Min-Applied` header. Throws `RequestError`.
 */
export function parseConsistency(
  parameters: ReadonlyMap<string, string>,
  minAppliedHeader: string | null = null,
): Consistency {
  const consistency = parameters.get("consistency");
  const maxStaleness = parameters.get("maxStaleness");
  if (consistency !== undefined && consistency !== "linearizable" && consistency !== "stale") {
    throw invalidParameter("consistency", consistency, 'must be "linearizable" or "stale"');
  }
  const minApplied = minAppliedHeader === null ? undefined : parseMinApplied(minAppliedHeader);
  if (consistency !== "stale") {
    if (maxStaleness === undefined) return undefined;
    throw new RequestError("invalid-parameter", "maxStaleness requires consistency=stale");
  }
  if (maxStaleness === undefined && minApplied === undefined) return NO_BOUNDS;
  return {
    ...(maxStaleness === undefined ? {} : { maxStalenessMs: parseMaxStaleness(maxStaleness) }),
    ...(minApplied === undefined ? {} : { minApplied }),
  };
}

/** Adds `Pontoon-Staleness-Ms` if the staleness is known. It is 0 if the read was linearizable. */
export function appendStaleness(headers: Headers, stale: Staleness | undefined): void {
  const ageMs = stale === undefined ? 0 : stale.ageMs;
  if (ageMs !== undefined) headers.append("pontoon-staleness-ms", String(Math.ceil(ageMs)));
}

/** Rounds down, so that a read is never staler than asked. */
function parseMaxStaleness(text: string): number {
  return Math.floor(parseDuration(text, "ms", MAX_STALENESS));
}

/**
 * Parses the `Pontoon-Min-Applied` header of a scan: `PARTITION:INDEX` pairs, separated by commas,
 * or only an index if the scan has one partition. Throws `RequestError`.
 */
export function parseMinAppliedList(
  header: string,
  partitions: readonly PartitionId[],
): [PartitionId, number][] {
  if (!header.includes(":")) {
    return partitions.length === 1 ? [[partitions[0], parseMinApplied(header)]] : [];
  }
  return header.split(",").map((pair) => {
    const [partition, index = ""] = pair.trim().split(":");
    return [parseMinApplied(partition), parseMinApplied(index)];
  });
}

function parseMinApplied(text: string): number {
  return parseInteger(text, MIN_APPLIED);
}
