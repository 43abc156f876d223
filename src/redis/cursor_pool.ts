// A bounded table of scan positions, with max-min fair eviction. A full pool is trimmed in one pass:
//
// 1. Each token gets an equal share, and the shares that others do not need.
// 2. Within a token's share, the connections that hold the most lose their oldest cursors.
// 3. Once no connection holds more than `REDIS_CURSOR_SHARE_BYTES_MIN`, the oldest cursors go.
//
// Step 3 exists because cursors outlive their connections. Equal shares for thousands of closed
// connections would leave an open one nothing.

import type { PartitionId } from "../base/ids.ts";
import { REDIS_CURSOR_SHARE_BYTES_MIN } from "../base/limits.ts";
import type { Key } from "../store/types.ts";

/** Memory of an entry apart from its key. */
const ENTRY_OVERHEAD_BYTES = 200;
/** Part of its capacity to which a pool is trimmed, so that few insertions pay for a pass. */
const TRIMMED_FRACTION = 0.875;

/**
 * Position at which a scan resumes: after a key, or at the start of the partition. A scan of a
 * collection has partition 0, and resumes after a member.
 */
export interface ScanPosition {
  readonly partition: PartitionId;
  readonly after: Key | undefined;
  /** The partitions that a scan of the cluster port covers, which are fixed when it starts. */
  readonly share?: readonly PartitionId[] | undefined;
}

/** Sent as JSON: do not rename the properties. */
export interface CursorName {
  readonly cursor: string;
  /** The principal's name. A cursor can be guessed and names a key, so principals share none. */
  readonly owner: string | undefined;
}

/** Sent as JSON: do not rename the properties. */
export interface CursorEntry extends CursorName {
  readonly position: ScanPosition;
  /** ID of the connection whose share the entry uses. */
  readonly holder: number;
  /** The cursor of the request that returned this one. That request may be sent again. */
  readonly previous: string | undefined;
}

export function measureEntry({ position }: CursorEntry): number {
  return ENTRY_OVERHEAD_BYTES + (position.after?.length ?? 0) + 8 * (position.share?.length ?? 0);
}

function measureEntries(entries: readonly CursorEntry[]): number {
  return entries.reduce((sum, entry) => sum + measureEntry(entry), 0);
}

function toKey({ cursor, owner }: CursorName): string {
  return owner === undefined ? cursor : `${cursor} ${owner}`;
}

export class CursorPool {
  readonly #sizeBytesMax: number;
  /** The entries, oldest first. */
  readonly #entries = new Map<string, CursorEntry>();
  #sizeBytes = 0;

  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
  }

  get(name: CursorName): CursorEntry | undefined {
    return this.#entries.get(toKey(name));
  }

  values(): IteratorObject<CursorEntry> {
    return this.#entries.values();
  }

  add(entry: CursorEntry): void {
    this.take(entry);
    this.#entries.set(toKey(entry), entry);
    this.#sizeBytes += measureEntry(entry);
    if (this.#sizeBytes > this.#sizeBytesMax) this.#trim();
  }

  /** Removes an entry, and returns it. */
  take(name: CursorName): CursorEntry | undefined {
    const entry = this.get(name);
    if (entry === undefined) return undefined;
    this.#entries.delete(toKey(name));
    this.#sizeBytes -= measureEntry(entry);
    return entry;
  }

  #trim(): void {
    const tokens = Array.from(
      Map.groupBy(this.values(), ({ owner }) => owner).values(),
      (entries) => ({ entries, sizeBytes: measureEntries(entries) }),
    ).sort((a, b) => a.sizeBytes - b.sizeBytes);
    let leftBytes = this.#sizeBytesMax * TRIMMED_FRACTION;
    tokens.forEach(({ entries, sizeBytes }, at) => {
      const shareBytes = Math.min(sizeBytes, leftBytes / (tokens.length - at));
      if (shareBytes < sizeBytes) this.#trimToken(entries, sizeBytes - shareBytes);
      leftBytes -= shareBytes;
    });
  }

  /** Frees `excessBytes` of one token's entries, which are given oldest first. */
  #trimToken(entries: readonly CursorEntry[], excessBytes: number): void {
    const heldBytes = new Map<number, number>();
    // An entry's rank is the size of its connection's newer entries.
    const ranked = entries.toReversed().map((entry) => {
      const rank = heldBytes.get(entry.holder) ?? 0;
      heldBytes.set(entry.holder, rank + measureEntry(entry));
      return { entry, rank: Math.max(rank, REDIS_CURSOR_SHARE_BYTES_MIN) };
    });
    // The newest entry stays, however large it is. The sort is stable, so ties go oldest first.
    for (const { entry } of ranked.slice(1).reverse().sort((a, b) => b.rank - a.rank)) {
      if (excessBytes <= 0) return;
      this.take(entry);
      excessBytes -= measureEntry(entry);
    }
  }
}
