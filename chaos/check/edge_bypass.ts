// Detects a user's workload that goes around the proxies of `--edge`, whose faults then test nothing.
// Either of two proofs suffices:
//
// - A generated operation dialled a node. The setup and the final reads may do so.
// - Generated operations succeeded, and no proxy got a byte. This also finds a connection that the
//   setup has opened, and a process that the workload has started.

import type { EdgeUse } from "../workloads/types.ts";
import type { CoverageCheck } from "./coverage_checks.ts";

export const EDGE_BYPASS_CHECK = "the workload went through the edge proxy";

/**
 * Returns a failed check if there is such a proof.
 *
 * @param carriedBytes the traffic between the workloads and each proxy, if it was measured
 */
export function checkEdgeBypass(
  uses: readonly EdgeUse[],
  carriedBytes: readonly (number | undefined)[],
): CoverageCheck[] {
  const served = uses.reduce((sum, { servedCount }) => sum + servedCount, 0);
  const proof = uses.find(({ directCall }) => directCall !== undefined)?.directCall ??
    (served > 0 && carriedBytes.every((bytes) => bytes === 0)
      ? `${served} operations succeeded, and the proxy got no request`
      : undefined);
  return proof === undefined ? [] : [{
    name: EDGE_BYPASS_CHECK,
    passed: false,
    isSymptom: true,
    detail: `${proof}. Use the address that each operation gets, and keep none from the setup`,
  }];
}
