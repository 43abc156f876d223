// Detects a workload whose writes avoid the clients' proxy. A fault on the clients' links may still
// have an effect, on a health check or on the discovery of a primary, without ever reaching a write.
//
// Reads prove nothing, because they may come from a cache. Nor does a write whose reply the fault
// lets pass.

import type { Fault } from "../types.ts";
import type { CoverageCheck } from "./coverage_checks.ts";

export const CLIENT_BYPASS_CHECK = "the workload's writes went through the clients' proxy";

/** Number of writes that must succeed while the proxy carries no byte at all. */
const UNCARRIED_WRITES_MIN = 10;
/**
 * Number of writes that must succeed in a row while the proxy drops replies. A third of the replies
 * to proxied writes are lost, so chance cannot explain that many.
 */
const UNHARMED_WRITES_MIN = 40;

function countServed(faults: readonly Fault[]): number {
  return faults.reduce((sum, { writes }) => sum + writes!.served, 0);
}

/** Returns a failed check if the faults on the clients' links prove such a bypass. */
export function checkClientBypass(faults: readonly Fault[]): CoverageCheck[] {
  const uncarried = countServed(faults.filter(({ writes }) => writes?.carriedBytes === 0));
  // The first faults may have delayed writes that waited for a connection.
  const dropping = faults.filter(({ writes }) => writes?.dropsReplies);
  const lastHit = dropping.findLastIndex(({ writes }) => writes!.disturbed > 0);
  const unharmed = countServed(dropping.slice(lastHit + 1));
  const proof = uncarried >= UNCARRIED_WRITES_MIN
    ? `${uncarried} writes succeeded while the proxy carried no traffic`
    : unharmed >= UNHARMED_WRITES_MIN
    ? `${unharmed} writes in a row succeeded while the proxy dropped replies`
    : undefined;
  return proof === undefined ? [] : [{
    name: CLIENT_BYPASS_CHECK,
    passed: false,
    detail: `${proof}. Let the application dial the addresses that the workload gets, and list ` +
      "the operations that change nothing in reads",
  }];
}
