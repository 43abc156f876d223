// Reconstructs the large collections of a backup at a restore point.
//
// Item edits are replayed in memory, and only the result is sent to the cluster. Edits are not
// idempotent, so sending them again in a resumed restore would duplicate items (invariant:
// restore-replays-locally).
//
// A collection can move to another key, so it is identified by the order of its creation. A first
// pass finds the collections that exist at the restore point, and a second replays the wanted ones.

import {
  addHash,
  BlockType,
  decodePieces,
  type Hash128,
  pieceHash,
  recordHash,
} from "../../backup/mod.ts";
import { assert } from "../../base/assert.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import { encodeItemChunks, type Lists } from "../../store/collections/edits.ts";
import { CollectionTable } from "../../store/collections/collection_table.ts";
import { COLLECTION_MARKER, isCollectionMarker } from "../../store/value.ts";
import {
  AS_RECORDED,
  chooseExpiry,
  computeTtlMs,
  type ExpiryPolicy,
  type RestoredExpiry,
} from "./restored_expiry.ts";
import { readCurrentBlocks, readWrites, type TargetState } from "./target_state.ts";

export interface RestoredKey extends RestoredExpiry {
  /** The key, one character per byte. */
  readonly key: string;
  readonly contentType: string;
}

export interface FoundCollection extends RestoredKey {
  readonly id: string;
}

export interface LongValue extends RestoredKey {
  readonly lists: Lists;
}

/**
 * Returns the large collections that are to be restored. `onEdit` gets every edit, and `passed` the
 * keys that have expired since the restore point.
 */
export function findCollections(
  targetState: TargetState,
  policy: ExpiryPolicy,
  onEdit?: (id: string, edits: Uint8Array) => void,
  passed?: Set<string>,
): FoundCollection[] {
  const ids = new Map<string, string>();
  const found = new Map<string, FoundCollection>();
  let count = 0;
  const edit = (key: string, isNew: boolean, edits: Uint8Array) => {
    if (isNew) ids.set(key, String(count++));
    assert(ids.has(key), "an edit must follow the creation of its collection");
    onEdit?.(ids.get(key)!, edits);
  };
  const passes = [[BlockType.Items, BlockType.Records], [BlockType.Changes]];
  for (const types of targetState.state.hasLong ? passes : []) {
    for (const block of readCurrentBlocks(targetState, ...types)) {
      const { type, payload, restorePoint } = block;
      if (type === BlockType.Items) {
        for (const { key, number, edits } of decodePieces(payload)) edit(key, number === 0, edits);
        continue;
      }
      for (const write of readWrites(block)) {
        const { key, value, contentType = "" } = write;
        found.delete(key);
        passed?.delete(key);
        if (!isCollectionMarker(value)) {
          ids.delete(key);
          continue;
        }
        const change = decodeListsChange(value);
        if (change?.kind === "move") ids.set(key, ids.get(change.from)!);
        else if (change !== undefined) edit(key, change.isNew, change.edits);
        // A dump has no chunks of an empty collection.
        else if (type === BlockType.Records && !ids.has(key)) ids.set(key, String(count++));
        const expiry = chooseExpiry(write, restorePoint, policy);
        if (expiry !== undefined) {
          found.set(key, { id: ids.get(key)!, key, contentType, ...expiry });
        } else if (computeTtlMs(write, restorePoint)! > 0) passed?.add(key);
      }
    }
  }
  return [...found.values()];
}

/** Adds their items to some results of `findCollections`. No other items are kept in memory. */
export function replayCollections(
  targetState: TargetState,
  wanted: readonly FoundCollection[],
): LongValue[] {
  if (wanted.length === 0) return [];
  const table = new CollectionTable();
  for (const { id } of wanted) {
    assert(id !== undefined, "a large collection must have been created");
    table.begin(id);
  }
  findCollections(targetState, AS_RECORDED, (id, edits) => table.get(id) && table.edit(id, edits));
  return wanted.map((collection) => ({ ...collection, lists: table.get(collection.id)! }));
}

/** Computes a large collection's contribution to the content hash. */
export function hashCollection({ key, contentType, lists }: LongValue): Hash128 {
  const hash = recordHash({ key, contentType, value: COLLECTION_MARKER });
  let number = 0;
  for (const edits of encodeItemChunks(lists)) {
    addHash(hash, pieceHash({ key, number: number++, edits }));
  }
  return hash;
}
