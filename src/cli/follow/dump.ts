// Reads a partition's dump as whole records, and sums them into a checksum per hash slot. All
// clusters have the same slots, so these checksums are comparable for any partition counts.

import {
  addHash,
  BlockType,
  decodeBegin,
  decodePieces,
  decodeRecords,
  findWallOffsetMs,
  type Hash128,
  pieceHash,
  recordHash,
} from "../../backup/mod.ts";
import { isLocalKey } from "../../base/lock_keys.ts";
import { hashSlot, SLOT_COUNT } from "../../base/slot.ts";
import type { RecordView } from "../../store/types.ts";
import type { BackupSource } from "../backup/source.ts";
import { isSameDeadline, pickExpiry, type Timed, timedAt } from "./change_feed.ts";

export interface DumpedRecord extends RecordView, Timed {
  /** The item chunks of a large collection. Empty for any other value. */
  readonly chunks: readonly Uint8Array[];
}

/**
 * Yields a partition's records in key order, a block at a time, without those that
 * `isLocalKey` names. `onBegin` runs first, with the index of the dump.
 */
export async function* readDump(
  api: BackupSource,
  partition: number,
  onBegin?: (applied: number) => void,
  want: "records" | "leased" = "records",
): AsyncGenerator<DumpedRecord[], void> {
  let timed = timedAt(0, 0);
  const pending = new Map<string, Uint8Array[]>();
  for await (const { type, payload } of api.copy(partition, { want })) {
    if (type === BlockType.Begin) {
      const begin = decodeBegin(payload);
      timed = timedAt(begin.timeMs, begin.timeMs - findWallOffsetMs(begin));
      onBegin?.(begin.applied);
    } else if (type === BlockType.Items) {
      for (const { key, number, edits } of decodePieces(payload)) {
        if (number === 0) pending.set(key, []);
        pending.get(key)!.push(edits);
      }
    } else if (type === BlockType.Records) {
      yield decodeRecords(payload).flatMap((record) => {
        const chunks = pending.get(record.key) ?? [];
        pending.delete(record.key);
        return isLocalKey(record.key) ? [] : [Object.assign(timed(record), { chunks })];
      });
    }
  }
}

/** Returns the hash of a record with its items, as the content hash sums it. */
export function hashDumped(record: DumpedRecord): Hash128 {
  const { key, chunks } = record;
  const hash = recordHash(record);
  chunks.forEach((edits, number) => addHash(hash, pieceHash({ key, number, edits })));
  return hash;
}

/** An expiry. Only an absolute deadline takes the memory of an object. */
type PackedExpiry = Timed | Timed["deadlineMs"];

function pack(expiry: Timed): PackedExpiry {
  return expiry.wallDeadlineMs === undefined ? expiry.deadlineMs : pickExpiry(expiry);
}

function unpack(packed: PackedExpiry): Timed {
  return typeof packed === "object" ? packed : { deadlineMs: packed };
}

/**
 * The content hash (`backup/content_hash.ts`) of each slot. Cache entries are listed instead of
 * summed, because the target may lack any of them.
 */
export class SlotChecksums {
  readonly #isCacheEntry: (record: RecordView) => boolean;
  /** The deadline of each cache entry of a slot, by 53 bits of the entry's hash. */
  readonly #cacheEntries = new Array<Map<number, PackedExpiry> | undefined>(SLOT_COUNT);
  /** Sums of the keys without a TTL, followed by those of the keys with one. */
  readonly #sums = new Array<Hash128 | undefined>(2 * SLOT_COUNT);
  /**
   * The deadlines of each slot's keys with a TTL, in key order. They cannot be hashed, being
   * inexact.
   */
  readonly #deadlinesMs = new Array<PackedExpiry[] | undefined>(SLOT_COUNT);
  /** The last key of each slot, for messages. */
  readonly examples = new Map<number, string>();

  constructor(isCacheEntry: (record: RecordView) => boolean = () => false) {
    this.#isCacheEntry = isCacheEntry;
  }

  add(record: DumpedRecord): void {
    const { key, deadlineMs } = record;
    const slot = hashSlot(key);
    const hash = hashDumped(record);
    if (this.#isCacheEntry(record)) {
      (this.#cacheEntries[slot] ??= new Map()).set(
        hash[0] * 2 ** 21 + (hash[1] >>> 11),
        pack(record),
      );
      if (!this.examples.has(slot)) this.examples.set(slot, key);
      return;
    }
    if (deadlineMs !== undefined) (this.#deadlinesMs[slot] ??= []).push(pack(record));
    const at = deadlineMs === undefined ? slot : SLOT_COUNT + slot;
    addHash(this.#sums[at] ??= new Uint32Array(4), hash);
    this.examples.set(slot, key);
  }

  /**
   * Returns which keys of a slot differ in the target. "expiring" means that only keys with a TTL
   * or cache entries do. With `mayLackEntries`, a cache entry that the target lacks is no
   * difference.
   */
  compare(
    target: SlotChecksums,
    slot: number,
    mayLackEntries = false,
  ): "lasting" | "expiring" | undefined {
    const differs = (at: number) => this.#sums[at]?.join() !== target.#sums[at]?.join();
    if (differs(slot)) return "lasting";
    const [own, found] = [this.#cacheEntries[slot], target.#cacheEntries[slot]];
    const hasSameEntries = (mayLackEntries || own?.size === found?.size) &&
      (found?.entries().every(([hash, ms]) =>
        own?.has(hash) && isSameDeadline(unpack(own.get(hash)), unpack(ms))
      ) ??
        true);
    const isSame = hasSameEntries && !differs(SLOT_COUNT + slot) && (this.#deadlinesMs[slot] ?? [])
      .every((ms, i) => isSameDeadline(unpack(ms), unpack(target.#deadlinesMs[slot]![i])));
    return isSame ? undefined : "expiring";
  }
}
