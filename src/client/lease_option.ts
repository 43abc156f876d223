// Interprets the `lease` of a write, which must be the result of `kv.lease`.

import type { Revision, SetOptions } from "./types.ts";

/** Words the remedy for a `lease` that has no ID. */
function adviseOnLease(lease: unknown): string {
  if (typeof Object(lease).then === "function") return "await the result of kv.lease";
  return typeof lease === "object"
    ? "pass the result of kv.lease"
    : "pass the result of kv.lease, as in { lease }, and not its id";
}

/** Returns the ID of a lease, or undefined for a falsy value. Throws `TypeError`. */
export function findLeaseId(lease: SetOptions["lease"]): Revision | undefined {
  if (!lease) return undefined;
  if (typeof lease.id === "number") return lease.id;
  throw new TypeError(`Cannot use this lease: ${adviseOnLease(lease)}`);
}
