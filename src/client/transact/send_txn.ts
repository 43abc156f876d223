// Sends one request of an interactive transaction. Nodes of earlier releases reject newer requests
// as malformed, which is reported as the missing feature level that it is.

import { Level } from "../../base/levels.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { PontoonError } from "../error.ts";
import { TRANSACT_ITEMS_MAX_RELEASED } from "../limits.ts";
import { runTxn } from "../run_txn.ts";
import type { TxnDocument, TxnResult } from "../txn.ts";
import type { CallOptions } from "../types.ts";

/** Describes the part of a request that earlier releases do not accept, if there is one. */
function findNewFeature({ if: compares = [], then = [] }: TxnDocument): string | undefined {
  if (compares.some((compare) => "others" in compare)) return "list keys";
  if (compares.some((compare) => "lease" in compare)) return "use a lease as a guard";
  if (Math.max(compares.length, then.length) <= TRANSACT_ITEMS_MAX_RELEASED) return undefined;
  return `read or write more than ${TRANSACT_ITEMS_MAX_RELEASED} keys`;
}

export async function sendTxn(
  caller: CallExecutor,
  document: TxnDocument,
  options: CallOptions,
): Promise<TxnResult> {
  const unlogged = caller.routing.level >= Level.RangeComparisons &&
    (document.then ?? []).every(({ op }) => op === "get");
  try {
    return await runTxn(caller, unlogged ? { ...document, unlogged } : document, options);
  } catch (error) {
    const { level } = caller.routing;
    if (!(error instanceof PontoonError) || error.code !== "invalid-body") throw error;
    const feature = level < Level.RangeComparisons ? findNewFeature(document) : undefined;
    if (feature === undefined) throw error;
    throw new PontoonError(
      `Cannot ${feature} in a transaction: this needs feature level ${Level.RangeComparisons}, ` +
        `and the cluster is at ${level}. Upgrade every node`,
      { code: "feature-level", outcome: error.outcome, retryable: false, cause: error },
    );
  }
}
