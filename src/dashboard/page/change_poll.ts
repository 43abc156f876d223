/// <reference lib="dom" />
// Polls for the names of the keys that have changed. A streamed watch would send every value, at
// the writers' pace.

import type { KeyFields } from "../../client/encoding/key.ts";
import { EventParser } from "../../client/watches/sse.ts";
import { ApiError, call } from "./client.ts";

/** Size of a poll's response, about 2,000 changes. Any further ones are skipped. */
const POLL_BYTES_MAX = 200_000;

export interface KeyChange extends KeyFields {
  readonly event: "put" | "delete" | "expire";
  readonly partition: number;
  readonly revision: number;
  readonly created?: true;
  readonly evicted?: true;
}

export interface Poll {
  readonly changes: readonly KeyChange[];
  readonly cursor: string;
  /** Whether changes before the cursor were left out. */
  readonly hasGap: boolean;
  /** Number of partitions that were read. The node skips a partition that has no leader. */
  readonly partitionCount: number;
}

/**
 * Returns the changes after a cursor. It skips to the present if they are too many or too old, or
 * if there is no cursor yet.
 */
export async function pollChanges(
  keys: { prefix: string } | { key64: string },
  after: string | undefined,
  signal: AbortSignal,
): Promise<Poll> {
  const fetchPoll = async (start: { after?: string }): Promise<Poll> => {
    const query = new URLSearchParams({ ...keys, until: "now", keysOnly: "true", ...start });
    const headers = { accept: `text/event-stream; max-bytes=${POLL_BYTES_MAX}` };
    const { text } = await call(`/watch?${query}`, { headers, signal });
    const events = new EventParser().push(text);
    const end = events.pop();
    if (end?.event !== "end") throw new ApiError(0, JSON.parse(end?.data ?? "{}"));
    const { applied, partial } = JSON.parse(end.data);
    return {
      changes: events.map(({ event, data }) => ({ ...JSON.parse(data), event })),
      cursor: end.id!,
      hasGap: partial !== undefined,
      partitionCount: Object.keys(applied).length,
    };
  };
  const found = after === undefined ? undefined : await fetchPoll({ after }).catch((error) => {
    // A cluster that was replaced behind the same address rejects the cursor too.
    if (error instanceof ApiError && (error.status === 410 || error.code === "invalid-cursor")) {
      return undefined;
    }
    throw error;
  });
  if (found !== undefined && !found.hasGap) return found;
  return { ...await fetchPoll({}), changes: found?.changes ?? [], hasGap: true };
}
