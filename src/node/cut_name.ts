// Formats and parses the name of a snapshot (a "moment"). The name ends in a tag for the principal
// that created the snapshot. Leaders look snapshots up by their whole name, so a client that edits
// the tag names another snapshot. Older nodes treat the name as opaque.

const OWNER_SUFFIX = /_([0-9a-f]{16})$/;

/** The number of bytes in an owner tag, which is written in hexadecimal. */
export const OWNER_TAG_BYTES = 8;

/** Appends the owner's tag to a unique id. `owner` is undefined if the node has no tokens. */
export function formatCutName(id: string, owner: string | undefined): string {
  return owner === undefined ? id : `${id}_${owner}`;
}

export function parseCutOwner(name: string): string | undefined {
  return OWNER_SUFFIX.exec(name)?.[1];
}
