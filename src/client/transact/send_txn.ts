// Sends one request of an interactive transaction. Nodes of earlier releases reject newer requests
// as malformed, which is reported as the missing feature level that it is.

import { Level } from "../../base/levels.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { PontoonError } from "../error.ts";
import { TRANSACT_ITEMS_MAX_RELEASED } from "../limits.ts";
import { runTxn } from "../run_txn.ts";
import type { TxnDocument, TxnResult } from "../txn.ts";
import type { CallOptions } from "../types.ts";

/** Pause between two checks of a range that is full of expired keys. */
const EXPIRY_BACKLOG_PAUSE_MS = 50;

/** Describes the part of a request that earlier releases do not accept, if there is one. */
function findNewFeature({ if: compares = [], then = [] }: TxnDocument): string | undefined {
  if (compares.some((compare) => "others" in compare)) return "list keys";
  if (compares.some((compare) => "lease" in compare)) return "use a lease as a guard";
  if (Math.max(compares.length, then.length) <= TRANSACT_ITEMS_MAX_RELEASED) return undefined;
  return `read or write more than ${TRANSACT_ITEMS_MAX_RELEASED} keys`;
}

export function isTooLarge(error: unknown): boolean {
  return error instanceof PontoonError && error.outcome === "none" &&
    (error.code === "txn-too-large" || error.code === "read-too-large");
}

/**
 * Sends a request, and returns JSON values as text. `remaining` returns the options of an attempt,
 * and throws at the deadline.
 *
 * A range comparison is too large while the range holds many expired keys that are not removed yet.
 * The comparisons alone have no other reason to be too large, so they tell when to try again.
 */
export async function sendTxn(
  caller: CallExecutor,
  document: TxnDocument,
  remaining: () => CallOptions,
): Promise<TxnResult> {
  const { if: compares = [], then = [], reservation } = document;
  for (let mayRetry = compares.some((compare) => "others" in compare);;) {
    try {
      return await sendOnce(caller, document, remaining());
    } catch (error) {
      if (!mayRetry || !isTooLarge(error)) throw error;
    }
    // Without a backlog, a second failure is the request's own.
    for (mayRetry = false;; mayRetry = true) {
      try {
        const checked = await sendOnce(caller, { if: compares, reservation }, remaining());
        if (!checked.succeeded || then.length === 0) return checked;
        break;
      } catch (error) {
        if (!isTooLarge(error)) throw error;
      }
      await caller.sleep(EXPIRY_BACKLOG_PAUSE_MS);
    }
  }
}

async function sendOnce(
  caller: CallExecutor,
  document: TxnDocument,
  given: CallOptions,
): Promise<TxnResult> {
  const options = { ...given, json: "text" } as const;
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
