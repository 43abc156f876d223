// Owners and their fair-share quotas. An owner is the principal to which a partition attributes
// idempotency keys, sessions and leases.
//
// Entries name owners at feature level `Owners` and above. Older entries, writes on nodes without
// tokens, and a node's internal sessions are anonymous.

import { type BytesReader, type BytesWriter, CodecError } from "../base/codec.ts";
import type { Owner } from "./types.ts";

export const ANONYMOUS: Owner = "";
export const OWNER_SIZE_BYTES = 8;
/** The owner of the sessions under which nodes store receipts (`receipts.ts`). */
export const RECEIPT_OWNER: Owner = "receipts";

/**
 * Returns whether an owner that holds `own` of a table's `total` items has reached its quota.
 *
 * The quota is a dynamic threshold: the table's capacity is twice the `limit`, and an owner may
 * grow only while it holds less than the free capacity. A sole owner gets exactly the limit, and
 * each further owner can still take half of what the others have left.
 */
export function exceedsShare(own: number, total: number, limit: number): boolean {
  return own >= 2 * limit - total;
}

/** Writes a length byte and the owner. */
export function writeOwner(writer: BytesWriter, owner: Owner): void {
  writer.u8(checked(owner).length).latin1(owner);
}

/** Inverts {@linkcode writeOwner}. Throws `CodecError` on an invalid length. */
export function readOwner(reader: BytesReader): Owner {
  return checked(reader.latin1(reader.u8()));
}

function checked(owner: Owner): Owner {
  if (owner === ANONYMOUS || owner.length === OWNER_SIZE_BYTES) return owner;
  throw new CodecError(`Cannot use an owner of ${owner.length} bytes`);
}
