// Decorators that observe the keys a speculative command accesses. A speculative command runs
// speculatively on records that it shares with other clients' speculative commands, and may find
// more keys as it runs, so its declared keys are not enough to authorize it or to know what it
// wrote.

import type { Scope } from "../../auth/mod.ts";
import type { Revision } from "../../base/ids.ts";
import type { Failure } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import { failureReply } from "../errors.ts";
import type { Caller, SpeculativeCommand } from "./speculative_command.ts";
import { SpeculationError } from "./speculation_error.ts";

function enforce(denial: Failure | undefined): void {
  if (denial !== undefined) throw new SpeculationError(failureReply(denial));
}

/**
 * Returns a speculative command that fails without effect if it leaves `scope`, or runs after a
 * revocation.
 */
export function withScopeCheck(
  speculation: SpeculativeCommand,
  scope: Scope,
  caller: Caller,
): SpeculativeCommand {
  const { offload } = speculation;
  return {
    ...speculation,
    caller,
    // The leader receives the principal but not the token, so it cannot notice a revocation.
    offload: offload && { ...offload, isAllowed: () => !scope.isRevoked && offload.isAllowed() },
    execute: (txn) => {
      enforce(scope.checkRole("lookup"));
      txn.observe((key, writes) => enforce(scope.checkGranted(writes ? "write" : "lookup", key)));
      return speculation.execute(txn);
    },
  };
}

/**
 * Returns a speculative command that reports the keys it may have changed, once it has taken
 * effect.
 */
export function withWriteReports(
  speculation: SpeculativeCommand,
  report: (key: Key, revision: Revision) => void,
): SpeculativeCommand {
  return {
    ...speculation,
    execute: (txn) => {
      const written = new Set<Key>();
      txn.afterCommit((appliedIndex) => {
        const revision: number = appliedIndex; // (invariant: revision-offset)
        for (const key of written) report(key, revision);
      });
      txn.observe((key, writes) => void (writes && written.add(key)));
      return speculation.execute(txn);
    },
  };
}
