// Availability check for `--availability`: a minimum fraction of requests must succeed.

import type { RecordedCall, Violation } from "../workloads/types.ts";

const PLACES_MAX = 10;

/** Returns a violation if the fraction of successful calls is below `least`. */
export function unavailability(calls: readonly RecordedCall[], least: number): Violation[] {
  const failed = calls.filter(({ outcome }) => outcome?.type !== "ok");
  const share = calls.length === 0 ? 1 : 1 - failed.length / calls.length;
  if (share >= least) return [];
  const percent = (part: number) => `${(100 * part).toFixed(1)} %`;
  const [first] = failed;
  const why = first?.outcome === undefined || first.outcome.type === "ok"
    ? "no response"
    : first.outcome.error;
  return [{
    anomaly: "unavailability",
    message: `${percent(share)} of the requests succeeded, expected at least ${percent(least)}; ` +
      `first failure: ${first!.kind} on ${first!.node} (${why})`,
    calls: failed.slice(0, PLACES_MAX).map(({ call }) => call),
  }];
}
