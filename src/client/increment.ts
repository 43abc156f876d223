// Options and results of increments. Integers are `bigint` in the API and decimal strings on the
// wire, so that no precision is lost.

import { ttlSeconds } from "./encoding/records.ts";
import type { Conflict, Revision, TouchOptions } from "./types.ts";
import type { CallResponse } from "./calls/retry_policy.ts";

/** Options for an increment. All numbers are signed 64-bit integers. */
export interface IncrementOptions extends TouchOptions {
  /** Starting value for a missing key. The default is 0. */
  readonly initial?: number | bigint | undefined;
  /** Inclusive bounds of the new value. */
  readonly min?: number | bigint | undefined;
  readonly max?: number | bigint | undefined;
  /**
   * Overflow behavior: fail with `out-of-range` (the default), clamp to the bound, or wrap around.
   */
  readonly beyond?: "fail" | "clamp" | "wrap" | undefined;
  /** New TTL, or null to remove the TTL. If omitted, the TTL is unchanged. */
  readonly ttlMs?: number | null | undefined;
}

/** Result of a successful increment. */
export interface IncrementResult {
  readonly ok: true;
  /** The new value. For `JSON.stringify`, convert it with `Number` or `String`. */
  readonly value: bigint;
  readonly revision: Revision;
}

/** Formats an integer in decimal. Throws `RangeError`. */
function formatInteger(number: number | bigint, name: string): string {
  if (typeof number === "bigint" || Number.isSafeInteger(number)) return String(number);
  throw new RangeError(`${name} must be a safe integer or a bigint: got ${number}`);
}

/** Encodes the amount and options of an increment as JSON fields. Throws `RangeError`. */
export function encodeIncrementFields(
  by: number | bigint,
  options: IncrementOptions,
): Readonly<Record<string, unknown>> {
  const { initial, min, max, beyond, ttlMs } = options;
  const members: Record<string, unknown> = { by: formatInteger(by, "by"), beyond };
  for (const [name, number] of Object.entries({ initial, min, max })) {
    if (number !== undefined) members[name] = formatInteger(number, name);
  }
  if (ttlMs !== undefined) members.ttl = ttlMs === null ? null : ttlSeconds(ttlMs);
  return members;
}

/** Decodes the response to an increment, which has status 200 or 412. */
export function decodeIncrementResult(
  { status, document }: CallResponse,
): IncrementResult | Conflict {
  const { value, revision = 0 } = document as { value: string; revision?: number };
  return status === 412 ? { ok: false, revision } : { ok: true, value: BigInt(value), revision };
}
