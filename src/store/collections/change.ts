// Encodes a change to a large collection's items, as the watch history and backups store it.
//
// The encoding is a latin1 string: "e" and the edits, "n" and the edits of a new collection, or "m"
// and the source key of a move. The empty string means that the items are unchanged.

import { bytesFromLatin1, latin1FromBytes } from "../../base/bytes.ts";
import type { Key } from "../types.ts";
import type { CollectionMarker } from "../value.ts";

export type ListsChange =
  /** With `isNew`, the edits apply to empty lists, whatever the key held before. */
  | { readonly kind: "edit"; readonly isNew: boolean; readonly edits: Uint8Array }
  | { readonly kind: "move"; readonly from: Key };

export function encodeListsChange(change: ListsChange): string {
  if (change.kind === "move") return `m${change.from}`;
  return (change.isNew ? "n" : "e") + latin1FromBytes(change.edits);
}

/** Decodes the change in a collection marker. Returns undefined if the items are unchanged. */
export function decodeListsChange({ long }: CollectionMarker): ListsChange | undefined {
  if (long === "") return undefined;
  const rest = long.slice(1);
  if (long[0] === "m") return { kind: "move", from: rest };
  return { kind: "edit", isNew: long[0] === "n", edits: bytesFromLatin1(rest) };
}
