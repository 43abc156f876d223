// Rebuilds one version of a large collection. A backup has its items as of a full copy, and only
// the edits after that. The collection may have had other keys, each of which takes another pass.

import {
  type Block,
  BlockType,
  decodeBegin,
  decodePieces,
  decodeRecords,
  openChanges,
} from "../../backup/mod.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import { CollectionTable } from "../../store/collections/collection_table.ts";
import type { Lists } from "../../store/collections/edits.ts";
import type { WatchEvent } from "../../store/types.ts";
import { isCollectionMarker } from "../../store/value.ts";
import { isAfter, type WatchPosition, WHOLE_REVISION } from "../../store/watch_position.ts";
import { Selection } from "./selection.ts";
import type { Damage } from "./source.ts";
import type { Version } from "./version_queue.ts";

/** Returns the items of a version, or undefined if the backup that `read` yields lacks some. */
export async function rebuildCollection(
  read: () => AsyncIterable<Block | Damage>,
  version: Version,
): Promise<Lists | undefined> {
  for (const keys = new Set([version.key]);;) {
    let replay: Replay | undefined;
    for await (const block of read()) {
      if ("problem" in block) replay?.skipDamage();
      else if (block.partition !== version.partition) continue;
      else if (block.type !== BlockType.Begin) replay?.take(block);
      else replay = new Replay(keys, version, decodeBegin(block.payload).applied);
      if (replay?.isDone) break;
    }
    if (!replay?.isDone) return undefined;
    const formerKey = replay.formerKeys.get(version.key);
    if (formerKey === undefined) return replay.lists;
    keys.add(formerKey);
  }
}

/** Applies one copy of a partition and its later changes to the collections of some keys. */
class Replay {
  /** For a collection that was renamed from a key outside the selection, that key. */
  readonly formerKeys = new Map<string, string>();
  readonly #keys: ReadonlySet<string>;
  readonly #selections: readonly Selection[];
  readonly #version: Version;
  readonly #table = new CollectionTable();
  #position: WatchPosition;
  /** The changes that were recorded during the copy, or undefined after the copy. */
  #early: WatchEvent[] | undefined = [];
  #hasCopiedVersion = false;
  #isBroken = false;
  readonly #applied: number;

  constructor(keys: ReadonlySet<string>, version: Version, applied: number) {
    this.#keys = keys;
    this.#selections = [...keys].map((key) => new Selection(key));
    this.#version = version;
    this.#applied = applied;
    this.#position = { revision: applied, subIndex: WHOLE_REVISION };
  }

  get isDone(): boolean {
    const { revision } = this.#version;
    if (this.#isBroken || this.#early !== undefined) return false;
    if (revision <= this.#applied) return this.#hasCopiedVersion;
    return !isAfter({ revision, subIndex: WHOLE_REVISION }, this.#position);
  }

  get lists(): Lists | undefined {
    return this.#table.get(this.#version.key);
  }

  skipDamage(): void {
    // A loss of changes shows in the position of the next block.
    this.#isBroken ||= this.#early !== undefined;
  }

  take({ type, payload }: Block): void {
    if (this.#isBroken) return;
    const isRelevant = this.#selections.some((selection) => selection.mayOccurIn(payload));
    if (type === BlockType.Changes) this.#takeChanges(payload, isRelevant);
    else if (type === BlockType.End) {
      for (const event of this.#early ?? []) this.#apply(event);
      this.#early = undefined;
    } else if (isRelevant && type === BlockType.Items) {
      for (const { key, number, edits } of decodePieces(payload)) {
        if (this.#keys.has(key)) this.#edit(key, number === 0, edits);
      }
    } else if (isRelevant && type === BlockType.Records) {
      for (const { key, revision, value } of decodeRecords(payload)) {
        if (!this.#keys.has(key) || !isCollectionMarker(value)) continue;
        // A copy has no items of an empty collection.
        if (this.#table.get(key) === undefined) this.#table.begin(key);
        this.#hasCopiedVersion ||= key === this.#version.key && revision === this.#version.revision;
      }
    }
  }

  #takeChanges(payload: Uint8Array, isRelevant: boolean): void {
    const { from, to, events } = openChanges(payload);
    this.#isBroken ||= isAfter(from, this.#position);
    this.#position = to;
    for (const event of isRelevant && !this.#isBroken ? events : []) {
      if (!this.#keys.has(event.key) || event.revision > this.#version.revision) continue;
      if (this.#early === undefined) this.#apply(event);
      else this.#early.push(event);
    }
  }

  #apply({ key, value }: WatchEvent): void {
    if (!isCollectionMarker(value)) return this.#forget(key);
    const change = decodeListsChange(value);
    if (change === undefined) return;
    if (change.kind === "edit") return this.#edit(key, change.isNew, change.edits);
    const { from } = change;
    const formerKey = this.#keys.has(from) ? this.formerKeys.get(from) : from;
    this.#forget(key);
    if (formerKey !== undefined) this.formerKeys.set(key, formerKey);
    else if (this.#table.get(from) !== undefined) this.#table.move(from, key);
  }

  #edit(key: string, isNew: boolean, edits: Uint8Array): void {
    if (isNew) {
      this.#forget(key);
      this.#table.begin(key);
    }
    if (this.#table.get(key) !== undefined) this.#table.edit(key, edits);
  }

  #forget(key: string): void {
    this.#table.delete(key);
    this.formerKeys.delete(key);
  }
}
