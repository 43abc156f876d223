// Snapshot format: a partition's entire state as a series of chunks of complete items. Equal states
// produce equal bytes. The snapshot layer adds the surrounding file and its checksums.
//
// Each item starts with a type byte. Types appear in ascending order, except that the end item is
// last. Records and changes are strictly ascending, and other items must be unique. Numbers are
// encoded as in `envelope.ts` and values as in `value.ts`. A session ID takes 16 bytes.
//
//   1 header    feature level u8 | partition time | floor revision | floor sub-index
//   2 record    key | revision | create revision | expiry (0: none) | content type | value
//   3 session   ID | acknowledged through | last used, ms
//   4 result in a session           session ID | sequence | result
//   5 result of a sessionless key   u8 length, key | expiry, ms | result
//   6 purge     time | kind u8 (0 key, 1 session) | u8 length, key or session ID in hex
//   7 change    revision | sub-index u32 | kind u8 (0 put, 1 delete, 2 expire, 3 current) | key
//               | for a put: create revision | expiry | content type | value
//               ("current" is the put that wrote the key's record, whose value is not repeated)
//   8 end       one f64 count for each item type from 2 up that the feature level has
//   result:     fingerprint 16 | index | command result (`entries/result_codec.ts`)
//
// Level `Leases` appends the sum of the clock steps in ms and the last entry's term to the header,
// and adds:
//
//   9 lease            ID | TTL, ms | expiry in steady time | key
//   10 leased key      lease | revision of its record | key
//   11 range deletion  ID | next key | end | deleted count | retained until, ms (0: unfinished)
//
// Level `Transactions` adds:
//
//   12 prepared      feature level u8 | u32 length, log entry
//                    | veto (`txn/veto.ts`), if the entry has level `BindingVotes` or above
//                    | lost participants, if the state has level `RangeComparisons` or above
//   13 committed     attempt | participants (`txn/codec.ts`) | time, ms
//   14 abort marker  attempt
//
// Level `LargeCollections` adds:
//
//   15 collection items  key | u32 length, an edit that appends to one list (`collections/edits.ts`)
//
// At level `Owners` and above, items 3 to 6 and 9 have an owner (`owners.ts`) after their type.
//
// Level `RevisionFloor` appends the revision offset to the header, and level `Tiering` a u8 that is
// 1 if the partition is marked as tiered. Level `Reservations` appends the clock lag in ms and the
// latest expiry that it protects. Level `Unattended` appends the eviction fence, and level
// `Progress` the relation to the wall clock (`WALL_STATE` in `entries/bodies.ts`). Level
// `OneServer` appends the keys that the watch history has dropped (`dropped_keys.ts`).
//
// From `Feature.writeMarks`, item 5 has its write marks (`write_marks.ts`) after its expiry.
//
// From level `Events`, the kind of item 7 may have the bit 0x80. A u32 length and the change's
// keyspace events (`redis_data/events.ts`) then precede its key.
//
// The bytes do not depend on which records are cold. A checkpoint is local to a replica: it starts
// with the cold index (`cold/index_codec.ts`), and its record items are only the hot records.

import { Level } from "../base/levels.ts";
import type { Purge } from "./idempotency_table.ts";

export const SESSION_ID_SIZE_BYTES = 16;

export const enum Item {
  Header = 1,
  Record = 2,
  Session = 3,
  Place = 4,
  Key = 5,
  Purge = 6,
  Change = 7,
  End = 8,
  Lease = 9,
  LeasedKey = 10,
  Clearing = 11,
  Prepared = 12,
  Committed = 13,
  Promise = 14,
  Items = 15,
}

/**
 * Returns whether snapshots of `level` have this item type as a repeated item that `End` counts.
 */
export function isCounted(item: Item, level: number): boolean {
  if (item <= Item.Header || item === Item.End || item > Item.Items) return false;
  if (item < Item.End) return true;
  const needed = item < Item.Prepared
    ? Level.Leases
    : item < Item.Items
    ? Level.Transactions
    : Level.LargeCollections;
  return level >= needed;
}

/** Returns the item types that `End` counts at `level`. */
export function countedItems(level: number): Item[] {
  return Array.from({ length: Item.Items }, (_, i) => i + 1).filter((item) =>
    isCounted(item, level)
  );
}

export const CHANGE_KINDS = ["put", "delete", "expire", "current", "evict"] as const;
/** Bit of a change's kind that says that its keyspace events follow. */
export const WITH_EVENTS = 0x80;
export const PURGE_KINDS: readonly Purge["kind"][] = ["key", "session"];

/** The expiry field of a held range deletion. The expiry of a finished deletion is much later. */
export const HELD_DELETION = 1;
