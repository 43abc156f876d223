// The records of one prefix at an applied index of each partition. The records are in a
// copy-on-write tree: changes go to a fork, and published contents never change, so a reader has a
// snapshot.

import type { PartitionId } from "../../base/ids.ts";
import { hashSlot, SLOT_COUNT } from "../../base/slot.ts";
import type { Timestamp } from "../../client/cache/cache_state.ts";
import {
  isCollectionMarker,
  plainLength,
  type WatchPosition,
  WHOLE_REVISION,
} from "../../store/mod.ts";
import { newTree, type Tree } from "../../store/tree.ts";
import type { Key, RecordView, WatchEvent } from "../../store/types.ts";

/** Memory of a record beside its key and value. */
const RECORD_OVERHEAD_BYTES = 160;

/** The part of a cluster's map that a proxy needs. It is stored as JSON: rename no property. */
export interface HomeMap {
  readonly clusterId: string;
  readonly level: number;
  readonly routing: readonly {
    readonly partition: PartitionId;
    readonly slots: readonly (readonly [start: number, end: number])[];
  }[];
}

/** An event of home. Its deadline is in the proxy's wall-clock time, as is that of a record. */
export interface Change extends WatchEvent {
  readonly partition: PartitionId;
  /** Set if home has dropped earlier changes of the key, which the proxy therefore lacks. */
  readonly followsGap?: true;
}

export function measureRecord({ key, value = "" }: Pick<WatchEvent, "key" | "value">): number {
  return RECORD_OVERHEAD_BYTES + key.length + plainLength(value);
}

/** Returns the record that a change stores, or undefined if it removes its key. */
export function toRecord(change: WatchEvent): RecordView | undefined {
  const { kind, key, value = "", contentType = "", revision, createRevision = 0, expiresAtMs } =
    change;
  return kind === "put"
    ? { key, value, contentType, revision, createRevision, expiresAtMs }
    : undefined;
}

export class Contents {
  readonly home: HomeMap;
  readonly records: Tree<RecordView>;
  readonly applied: Map<PartitionId, number>;
  /** For each partition, a position after which no key of the prefix has changed. */
  readonly lastChange: Map<PartitionId, WatchPosition>;
  /** For each partition, a time up to which it has every write. A restart forgets these times. */
  readonly confirmed: Map<PartitionId, Timestamp>;
  /**
   * For each partition, how far its time is ahead of the clock of the deadlines. A fork shares the
   * map until an offset changes (`clock_offsets.ts`).
   */
  clockOffsetsMs: ReadonlyMap<PartitionId, number>;
  sizeBytes: number;
  /** Number of records with a deadline. */
  expiringCount: number;
  /** The collections that are too large to copy. Their records have no value. */
  readonly uncopied: Set<Key>;
  readonly #partitionOfSlot: Uint16Array;

  /** Creates empty contents, or a fork of `base`. */
  constructor(home: HomeMap, base?: Contents) {
    this.home = home;
    this.records = base?.records.clone() ?? newTree();
    this.applied = new Map(base?.applied);
    this.lastChange = new Map(base?.lastChange);
    this.confirmed = new Map(base?.confirmed);
    this.clockOffsetsMs = base?.clockOffsetsMs ?? new Map();
    this.sizeBytes = base?.sizeBytes ?? 0;
    this.expiringCount = base?.expiringCount ?? 0;
    this.uncopied = new Set(base?.uncopied);
    this.#partitionOfSlot = base === undefined ? mapSlots(home) : base.#partitionOfSlot;
  }

  partitionOf(key: Key): PartitionId {
    return this.#partitionOfSlot[hashSlot(key)];
  }

  /** Stores a key's record, or removes the key. */
  set(key: Key, record: RecordView | undefined): void {
    this.#count(this.records.get(key), -1);
    this.#count(record, 1);
    if (record === undefined) this.records.delete(key);
    else this.records.set(key, record);
  }

  apply(change: Change): void {
    const { key, partition, revision, subIndex } = change;
    this.set(key, toRecord(change));
    this.lastChange.set(partition, { revision, subIndex });
  }

  /** Returns the position after everything that a partition has applied. */
  findHead(partition: PartitionId): WatchPosition {
    return { revision: this.applied.get(partition)!, subIndex: WHOLE_REVISION };
  }

  #count(record: RecordView | undefined, sign: 1 | -1): void {
    if (record === undefined) return;
    this.sizeBytes += sign * measureRecord(record);
    if (record.expiresAtMs !== undefined) this.expiringCount += sign;
    if (isCollectionMarker(record.value)) this.uncopied[sign > 0 ? "add" : "delete"](record.key);
  }
}

function mapSlots({ routing }: HomeMap): Uint16Array {
  const partitionOfSlot = new Uint16Array(SLOT_COUNT);
  for (const { partition, slots } of routing) {
    for (const [start, end] of slots) partitionOfSlot.fill(partition, start, end);
  }
  return partitionOfSlot;
}
