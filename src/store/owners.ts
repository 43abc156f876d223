// Owners: the principals under which a partition keeps idempotency keys, sessions and leases, and
// the rule by which they divide its bounded tables. Entries name owners from feature level `Owners`
// on. Everything else (older entries, nodes without tokens, a node's own sessions) is anonymous.

import { type BytesReader, type BytesWriter, CodecError } from "../base/codec.ts";
import type { Owner } from "./types.ts";

export const ANONYMOUS: Owner = "";
export const OWNER_SIZE_BYTES = 8;

/**
 * Reports whether an owner that holds `own` of the `total` in a table must be refused more.
 *
 * This is a dynamic threshold: the table has room for twice the `limit`, and an owner may grow only
 * while it holds less than is free. An owner that is alone gets exactly the limit, and each further
 * owner can still take half of what the others have left.
 */
export function exceedsShare(own: number, total: number, limit: number): boolean {
  return own >= 2 * limit - total;
}

/** Writes a length byte and the owner. */
export function writeOwner(writer: BytesWriter, owner: Owner): void {
  writer.u8(checked(owner).length).latin1(owner);
}

/** Inverse of {@linkcode writeOwner}. Throws CodecError. */
export function readOwner(reader: BytesReader): Owner {
  return checked(reader.latin1(reader.u8()));
}

function checked(owner: Owner): Owner {
  if (owner === ANONYMOUS || owner.length === OWNER_SIZE_BYTES) return owner;
  throw new CodecError(`Cannot use an owner of ${owner.length} bytes`);
}
