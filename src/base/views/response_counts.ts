// Counts of client requests by how they ended, as nodes report them to the dashboard.

export interface ResponseCounts {
  /** Requests with any other response, including those for a missing key or a failed condition. */
  readonly served: number;
  /** Requests that got 503, and were not applied. */
  readonly rejected: number;
  /** Requests that got 504, and whose outcome is unknown. */
  readonly unknown: number;
}

export function countResponses(
  statuses: Iterable<readonly [status: number, count: number]>,
): ResponseCounts {
  const counts = { served: 0, rejected: 0, unknown: 0 };
  for (const [status, count] of statuses) {
    counts[status === 503 ? "rejected" : status === 504 ? "unknown" : "served"] += count;
  }
  return counts;
}
