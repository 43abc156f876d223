// Range deletion. The cluster deletes the keys incrementally, and the call waits for completion,
// using one idempotency key for all attempts.

import type { CallExecutor } from "./calls/call_executor.ts";
import { TIMEOUT_MS_MAX } from "./calls/failures.ts";
import { toSelectedRange } from "./calls/key_access.ts";
import { normalizeSelector } from "./validate_options.ts";
import { type Key, withQuery } from "./encoding/key.ts";
import { selectorParameters } from "./list.ts";
import { randomId } from "./calls/session.ts";
import type { ListSelector, WriteOptions } from "./types.ts";

export interface ClearResult {
  /** Number of deleted keys. Undefined if the cluster no longer had the count when it responded. */
  readonly deletedCount: number | undefined;
}

interface ClearDocument {
  readonly deletedCount?: number;
  /** By partition, a log index at which the keys were gone. */
  readonly applied: Readonly<Record<string, number>>;
}

/** Implements {@linkcode Kv.clear}. */
export async function clearRange(
  caller: CallExecutor,
  selector: ListSelector | Key,
  options: WriteOptions,
): Promise<ClearResult> {
  const { signal, timeoutMs = TIMEOUT_MS_MAX, idempotencyKey } = options;
  const range = normalizeSelector(selector);
  const bounds = selectorParameters(range);
  if (bounds.length === 0) {
    throw new TypeError('Cannot clear: specify prefix, start or end (prefix "" selects all keys)');
  }
  const call: WriteOptions = { signal, timeoutMs, idempotencyKey };
  const response = await caller.call({
    method: "DELETE",
    route: "/keys",
    target: withQuery("/keys", bounds),
    headers: { "accept": "application/json; applied=true", "idempotency-key": randomId() },
    partition: undefined,
    kind: "keyed",
  }, call);
  const { deletedCount, applied = {} } = response.document as ClearDocument;
  caller.noteAllApplied(applied, () => [toSelectedRange(range)]);
  return { deletedCount };
}
