// Interprets the `lease` of a write, which should be the result of `kv.lease`.

import type { Revision, SetOptions } from "./types.ts";

/** Words the remedy for a `lease` that has no ID. */
export function adviseOnLease(lease: unknown): string {
  if (typeof Object(lease).then === "function") return "await the result of kv.lease";
  return typeof lease === "object"
    ? "pass the result of kv.lease"
    : "pass the result of kv.lease, as in { lease }, and not its id";
}

/**
 * Returns whether a write runs without its `lease`. Without `strict`, a value that has no ID is the
 * caller's own field, unless it is a lock, whose class is also called `Lease`.
 */
export function isLeaseIgnored(lease: unknown, strict: boolean | undefined): boolean {
  return typeof Object(lease).id !== "number" && strict !== true && !("guard" in Object(lease));
}

/** Returns the ID of the `lease` option. Throws `TypeError`. */
export function findLeaseId(
  { lease, strict }: Pick<SetOptions, "lease" | "strict">,
): Revision | undefined {
  if (lease === undefined || lease === null) return undefined;
  if (typeof lease.id === "number") return lease.id;
  if (isLeaseIgnored(lease, strict)) return undefined;
  throw new TypeError(`Cannot use this lease: ${adviseOnLease(lease)}`);
}
