// Inspects the edits of a large collection without applying them.

import { decodeListsChange } from "../../store/collections/change.ts";
import { EditCursor } from "../../store/collections/edits.ts";
import { findLayout } from "../../store/collections/layouts.ts";
import type { CollectionMarker } from "../../store/value.ts";

/** Returns whether a change alters the items that a reader sees, and not only a derived index. */
export function changesItems(marker: CollectionMarker, contentType: string): boolean {
  const change = decodeListsChange(marker);
  if (change === undefined) return false;
  const paged = findLayout(contentType)?.paged;
  if (change.kind === "move" || change.isNew || paged === undefined) return true;
  return readEdits(change.edits).some(({ list }) => paged.includes(list));
}

/** Yields the header of each edit. The cursor is reused. */
export function* readEdits(edits: Uint8Array): Generator<EditCursor, void> {
  const cursor = new EditCursor(edits);
  while (cursor.next()) {
    yield cursor;
    for (let i = 0; i < cursor.inserted; i++) if (!cursor.nextItem()) return;
  }
}
