// Range deletion. The cluster deletes the keys incrementally, and the call waits for completion,
// using one idempotency key for all attempts.

import type { CallExecutor } from "./calls/call_executor.ts";
import { TIMEOUT_MS_MAX } from "./calls/failures.ts";
import { toSelectedRange } from "./calls/key_access.ts";
import { isUint8Array } from "./encoding/bytes.ts";
import { type Key, withQuery } from "./encoding/key.ts";
import { selectorParameters } from "./list.ts";
import { randomId } from "./calls/session.ts";
import type { ListSelector, WriteOptions } from "./types.ts";

/** The keys to delete: a range, or every key. */
export type ClearSelector = ListSelector | { readonly all: true };

export interface ClearResult {
  /** Number of deleted keys. Undefined if the cluster no longer had the count when it responded. */
  readonly deletedCount: number | undefined;
}

interface ClearDocument {
  readonly deletedCount?: number;
  /** By partition, a log index at which the keys were gone. */
  readonly applied: Readonly<Record<string, number>>;
}

/** Returns the selected range. Throws `TypeError` for an empty bound, which is often a slip. */
function toRange(selector: ClearSelector | Key): ListSelector {
  const isPrefix = typeof selector === "string" || isUint8Array(selector);
  const range: ListSelector & { readonly all?: unknown } = isPrefix
    ? { prefix: selector }
    : selector ?? {};
  const { all } = range;
  const bounds = selectorParameters(range);
  if (all) {
    // Nodes of earlier releases know only this spelling. Ours accept it with the `Accept` below.
    if (all === true && bounds.length === 0) return { prefix: "" };
    throw new TypeError("Cannot clear: all must be true, and cannot be combined with a range");
  }
  const empty = bounds.find(([, bound]) => bound === "");
  if (bounds.length > 0 && empty === undefined) return range;
  const problem = empty ? `${empty[0]} is empty` : "specify prefix, start or end";
  throw new TypeError(`Cannot clear: ${problem}. To delete every key, pass { all: true }`);
}

/** Implements {@linkcode Kv.clear}. */
export async function clearRange(
  caller: CallExecutor,
  selector: ClearSelector | Key,
  options: WriteOptions,
): Promise<ClearResult> {
  const { signal, timeoutMs = TIMEOUT_MS_MAX, idempotencyKey } = options;
  const range = toRange(selector);
  const call: WriteOptions = { signal, timeoutMs, idempotencyKey };
  const response = await caller.call({
    method: "DELETE",
    route: "/keys",
    target: withQuery("/keys", selectorParameters(range)),
    headers: { "accept": "application/json; applied=true", "idempotency-key": randomId() },
    partition: undefined,
    kind: "keyed",
  }, call);
  const { deletedCount, applied = {} } = response.document as ClearDocument;
  caller.noteAllApplied(applied, () => [toSelectedRange(range)]);
  return { deletedCount };
}
