// Rebuilds versions of large collections, or only counts their items. A backup has the items as of
// a full copy, and only the edits after that. A collection may have had other keys, each of which
// takes another pass.

import {
  type Block,
  BlockType,
  decodeBegin,
  decodePieces,
  decodeRecords,
  lastWholeRevision,
  openChanges,
} from "../../backup/mod.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import { CollectionTable } from "../../store/collections/collection_table.ts";
import type { Lists } from "../../store/collections/edits.ts";
import type { WatchEvent } from "../../store/types.ts";
import { isCollectionMarker } from "../../store/value.ts";
import { isAfter, type WatchPosition, WHOLE_REVISION } from "../../store/watch_position.ts";
import { readEdits } from "./item_edits.ts";
import type { Scan } from "./scan.ts";
import { Selection } from "./selection.ts";
import type { Backup } from "./source.ts";
import type { Version } from "./version_queue.ts";

/** Number of keys above which decoding a block is faster than searching it for each key. */
const SEARCHES_MAX = 8;

/** The operations of a `CollectionTable` that a replay needs. */
interface Table<Result> {
  get(key: string): unknown;
  begin(key: string): void;
  edit(key: string, edits: Uint8Array): void;
  move(from: string, to: string): void;
  delete(key: string): void;
  freeze(key: string): Result;
}

/** Returns the items of the versions, except those of which the backups lack some items. */
export function rebuildCollections(
  scan: Scan,
  backups: readonly Backup[],
  versions: readonly Version[],
): Promise<Map<Version, Lists>> {
  return replayAll(scan, backups, versions, () => new CollectionTable());
}

/** Works like `rebuildCollections`, but keeps only the number of items. */
export function countItems(
  scan: Scan,
  backups: readonly Backup[],
  versions: readonly Version[],
): Promise<Map<Version, number>> {
  return replayAll(scan, backups, versions, () => new SizeTable());
}

/** Tracks the size of list 0, which holds the members, fields or entries of every type. */
class SizeTable extends Map<string, number> implements Table<number> {
  begin(key: string): void {
    this.set(key, 0);
  }

  edit(key: string, edits: Uint8Array): void {
    for (const { list, inserted, removed } of readEdits(edits)) {
      if (list === 0) this.set(key, this.freeze(key) + inserted - removed);
    }
  }

  move(from: string, to: string): void {
    this.set(to, this.freeze(from)).delete(from);
  }

  freeze(key: string): number {
    return this.get(key)!;
  }
}

/** Replays the backups, starting with the newest, until it has a result for each version. */
async function replayAll<Result>(
  scan: Scan,
  backups: readonly Backup[],
  versions: readonly Version[],
  createTable: () => Table<Result>,
): Promise<Map<Version, Result>> {
  const results = new Map<Version, Result>();
  const listMissing = () => versions.filter((version) => !results.has(version));
  for (const backup of backups.toReversed()) {
    const keys = new Set(listMissing().map(({ key }) => key));
    for (let keyCount = 0; keyCount < keys.size;) {
      keyCount = keys.size;
      const missing = Map.groupBy(listMissing(), ({ partition }) => partition);
      const replays = new Map<number, Replay<Result>>();
      for await (const block of scan.read(backup)) {
        if ("problem" in block) {
          for (const replay of replays.values()) replay.skipDamage();
          continue;
        }
        const { type, partition, payload } = block;
        const wanted = missing.get(partition);
        if (wanted === undefined) continue;
        if (type === BlockType.Begin) {
          const { applied } = decodeBegin(payload);
          replays.set(partition, new Replay(keys, wanted, applied, createTable(), results));
        } else replays.get(partition)?.take(block);
        if (replays.get(partition)?.isDone) missing.delete(partition);
        if (missing.size === 0) break;
      }
      for (const replay of replays.values()) for (const key of replay.neededKeys) keys.add(key);
    }
  }
  return results;
}

/** Applies one copy of a partition and its later changes to the collections of some keys. */
class Replay<Result> {
  /** The keys outside the selection from which wanted versions were renamed. */
  readonly neededKeys = new Set<string>();
  /** For a collection that was renamed from a key outside the selection, that key. */
  readonly #formerKeys = new Map<string, string>();
  readonly #keys: ReadonlySet<string>;
  readonly #selections: readonly Selection[];
  readonly #table: Table<Result>;
  readonly #results: Map<Version, Result>;
  /** The versions that have not been reached, the earliest last. */
  readonly #pending: Version[];
  /** The revision of each collection in the copy. */
  readonly #copied = new Map<string, number>();
  readonly #applied: number;
  #position: WatchPosition;
  /** The changes that were recorded during the copy, or undefined after the copy. */
  #early: WatchEvent[] | undefined = [];
  #isBroken = false;
  #hasMissed = false;

  constructor(
    keys: ReadonlySet<string>,
    versions: readonly Version[],
    applied: number,
    table: Table<Result>,
    results: Map<Version, Result>,
  ) {
    this.#keys = keys;
    this.#selections = (keys.size > SEARCHES_MAX ? [""] : [...keys])
      .map((key) => new Selection(key));
    this.#pending = versions.toSorted((a, b) => b.revision - a.revision);
    this.#applied = applied;
    this.#table = table;
    this.#results = results;
    this.#position = { revision: applied, subIndex: WHOLE_REVISION };
  }

  /** Whether a later copy of the partition has nothing to add. */
  get isDone(): boolean {
    return this.#pending.length === 0 && !this.#hasMissed;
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
        this.#copied.set(key, revision);
      }
    }
    if (!this.#isBroken && this.#early === undefined) {
      this.#reach(lastWholeRevision(this.#position));
    }
  }

  #takeChanges(payload: Uint8Array, isRelevant: boolean): void {
    const { from, to, events } = openChanges(payload);
    this.#isBroken ||= isAfter(from, this.#position);
    this.#position = to;
    for (const event of isRelevant && !this.#isBroken ? events : []) {
      if (!this.#keys.has(event.key) || this.#pending.length === 0) continue;
      if (this.#early === undefined) this.#apply(event);
      else this.#early.push(event);
    }
  }

  /** Records the results of the versions up to `revision`, which the table has reached. */
  #reach(revision: number): void {
    while ((this.#pending.at(-1)?.revision ?? Infinity) <= revision) {
      const version = this.#pending.pop()!;
      const { key } = version;
      const isHeld = version.revision > this.#applied || this.#copied.get(key) === version.revision;
      if (isHeld && this.#formerKeys.has(key)) this.neededKeys.add(this.#formerKeys.get(key)!);
      else if (!isHeld || this.#table.get(key) === undefined) this.#hasMissed = true;
      else this.#results.set(version, this.#table.freeze(key));
    }
  }

  #apply({ key, revision, value }: WatchEvent): void {
    this.#reach(revision - 1);
    if (!isCollectionMarker(value)) return this.#forget(key);
    const change = decodeListsChange(value);
    if (change === undefined) return;
    if (change.kind === "edit") return this.#edit(key, change.isNew, change.edits);
    const { from } = change;
    const formerKey = this.#keys.has(from) ? this.#formerKeys.get(from) : from;
    this.#forget(key);
    if (formerKey !== undefined) this.#formerKeys.set(key, formerKey);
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
    this.#formerKeys.delete(key);
  }
}
