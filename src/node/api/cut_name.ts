// Formats and parses the name of a snapshot. The name ends in a tag for the principal
// that created the snapshot. The name of a snapshot that transactions share also has their number.
// Leaders look snapshots up by their whole name, so a client that edits either part names another
// snapshot.

import { utf8Bytes } from "../../base/bytes.ts";
import type { Digest } from "../../platform/ports.ts";

const OWNER_SUFFIX = /_([0-9a-f]{16})$/;
const HOLDERS_SUFFIX = /-x(\d+)(?:_[0-9a-f]{16})?$/;

/** Suffix of a name in a release on behalf of all holders. Clients cannot send it. */
export const ALL_HOLDERS = "!";

/** The number of bytes in an owner tag, which is written in hexadecimal. */
const OWNER_TAG_BYTES = 8;

/** Returns the tag that marks a principal's snapshots. It survives a rotation of the secret. */
export function ownerTag(principalName: string | undefined, digest: Digest): string | undefined {
  if (principalName === undefined) return undefined;
  const hash = digest.sha256(utf8Bytes(principalName)).subarray(0, OWNER_TAG_BYTES);
  return Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Builds a name from a unique id. `owner` is undefined if the node has no tokens. */
export function formatCutName(id: string, owner: string | undefined, holders?: number): string {
  return id + (holders === undefined ? "" : `-x${holders}`) +
    (owner === undefined ? "" : `_${owner}`);
}

export function parseCutOwner(name: string): string | undefined {
  return OWNER_SUFFIX.exec(name)?.[1];
}

/** Returns the number of transactions that share the snapshot, or undefined for that of a scan. */
export function parseCutHolders(name: string): number | undefined {
  const holders = HOLDERS_SUFFIX.exec(name)?.[1];
  return holders === undefined ? undefined : Number(holders);
}
