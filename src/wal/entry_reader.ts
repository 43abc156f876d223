// Reads a group's committed entries back from live and retained WAL segments, without blocking.
//
// The WAL also holds entries that were later overwritten or voided by an installed snapshot. The
// reader therefore walks backwards from the durable end of the log, and each segment limits the
// entries that the segments before it may supply (invariant: catch-up-serves-committed-entries).
// The walk follows each segment's link to its predecessor, and stops at a gap or at damage.
//
// Requests run one at a time, which bounds the buffers and lets all groups share each scan.

import { registerGauges } from "../base/gauges.ts";
import type { LogIndex, PartitionId } from "../base/ids.ts";
import {
  WAL_EXTENT_READS_MAX,
  WAL_INDEX_EXTENTS_MAX,
  WAL_READ_WINDOW_BYTES,
} from "../base/limits.ts";
import type { Clock, DiskFile, Log } from "../platform/ports.ts";
import { FRAME_HEADER_BYTES, frameBytes, FrameType, readFrameType, viewOf } from "./format.ts";
import { visitEntries } from "./replay.ts";
import { type Extent, isFrameIntact, SegmentIndex } from "./segment_index.ts";
import type { Entry, EntryRequest, LogPosition } from "./types.ts";

/** Time without a request after which the indexes are freed. */
const IDLE_MS = 30_000;

interface EntryReaderDeps {
  readonly clock: Clock;
  readonly log: Log;
  /** Returns the end of the synced data. */
  readonly durable: () => LogPosition;
  /** Opens a live or retained segment. Returns undefined if it no longer exists. */
  readonly open: (segment: number) => DiskFile | undefined;
}

export class EntryReader {
  readonly #deps: EntryReaderDeps;
  /** Indexes by segment. The segment whose extents were least recently used comes first. */
  readonly #indexes = new Map<number, SegmentIndex>();
  /** Segments whose scan failed. They are not scanned again until the reader has been idle. */
  readonly #unreadable = new Set<number>();
  #queue: Promise<unknown> = Promise.resolve();
  #pending = 0;
  #usedMs = 0;
  #closed = false;

  constructor(deps: EntryReaderDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "reads of old entries": () => this.#pending });
  }

  /** See {@linkcode Wal.readEntries}. */
  read(group: PartitionId, request: EntryRequest): Promise<Entry[]> {
    this.#pending++;
    return this.#queue = this.#queue.then(() => this.#read(group, request)).catch((error) => {
      this.#deps.log.log("warn", "cannot read old log entries; sending a snapshot instead", {
        event: "wal.unreadable",
        partition: group,
        error: String(error),
      });
      return [];
    }).finally(() => {
      this.#pending--;
      this.#usedMs = this.#deps.clock.monotonicMs();
    });
  }

  /** Returns the group's last index in `segment`, if the segment has been scanned. */
  lastIndex(segment: number, group: PartitionId): LogIndex | undefined {
    const span = this.#indexes.get(segment)?.groups.get(group);
    return span === undefined || span.sizeBytes === 0 ? undefined : span.end - 1;
  }

  /** Frees the index of a deleted segment. */
  forget(segment: number): void {
    this.#indexes.delete(segment);
    this.#unreadable.delete(segment);
  }

  releaseIfIdle(): void {
    if (this.#pending > 0 || this.#deps.clock.monotonicMs() - this.#usedMs < IDLE_MS) return;
    this.#indexes.clear();
    this.#unreadable.clear();
  }

  /** Makes the queued requests return no entries. */
  close(): void {
    this.#closed = true;
  }

  async #read(group: PartitionId, request: EntryRequest): Promise<Entry[]> {
    const { from, backlogBytesMax } = request;
    let position = this.#deps.durable();
    let chain: number | undefined;
    // The entries at or after `limit` come from later segments, or were not requested.
    let limit = request.to;
    let backlogBytes = 0;
    for (;;) {
      const index = await this.#scan(position, false);
      if (index?.previous === undefined) return [];
      if (chain !== undefined && index.chain !== chain) return [];
      const span = index.groups.get(group);
      if (span !== undefined && span.first < limit) {
        if (span.end < limit) return [];
        const count = limit - Math.max(from, span.first);
        backlogBytes += span.sizeBytes * count / (span.end - span.first);
        if (backlogBytes > backlogBytesMax) return [];
        if (span.first <= from) return this.#readSegment(position, group, limit, request);
        limit = span.first;
      }
      if (span?.voidsEarlier) return [];
      ({ end: position, chain } = index.previous);
    }
  }

  /** Returns the index of a segment up to `end`, or undefined if the segment is unavailable. */
  async #scan(end: LogPosition, needsExtents: boolean): Promise<SegmentIndex | undefined> {
    const { segment, offset } = end;
    if (this.#closed || this.#unreadable.has(segment)) return undefined;
    let index = this.#indexes.get(segment);
    if (index === undefined || needsExtents && !index.hasExtents) index = new SegmentIndex(segment);
    if (index.scannedBytes !== offset) {
      const file = this.#deps.open(segment);
      if (file === undefined) return undefined;
      try {
        await index.scan(file, offset);
      } catch (error) {
        this.#indexes.delete(segment);
        this.#unreadable.add(segment);
        throw error;
      } finally {
        file.close();
      }
    } else if (!needsExtents) return index;
    if (needsExtents) this.#indexes.delete(segment);
    this.#indexes.set(segment, index);
    this.#evictExtents(index);
    return index;
  }

  #evictExtents(inUse: SegmentIndex): void {
    let count = this.#indexes.values().reduce((sum, index) => sum + index.extentCount, 0);
    for (const index of this.#indexes.values()) {
      if (count <= WAL_INDEX_EXTENTS_MAX) return;
      if (index === inUse || !index.hasExtents) continue;
      count -= index.extentCount;
      index.dropExtents();
    }
  }

  /** Reads the first of the entries `[from, limit)`, which the segment must contain. */
  async #readSegment(
    end: LogPosition,
    group: PartitionId,
    limit: LogIndex,
    { from, sizeBytesMax }: EntryRequest,
  ): Promise<Entry[]> {
    const index = await this.#scan(end, true);
    const file = index && this.#deps.open(end.segment);
    if (index === undefined || file === undefined) return [];
    const { extents } = index.groups.get(group)!;
    const reads: Promise<Entry[]>[] = [];
    let sizeBytes = 0;
    for (let i = findExtent(extents, from), next = from; next < limit; i++) {
      const to = Math.min(limit, extents[i + 1]?.first ?? limit);
      reads.push(readEntriesIn(file, index.seed, group, extents[i], next, to));
      next = to;
      sizeBytes += extents[i].end - extents[i].start;
      if (sizeBytes >= sizeBytesMax || reads.length >= WAL_EXTENT_READS_MAX) break;
    }
    await Promise.allSettled(reads);
    file.close();
    return (await Promise.all(reads)).flat();
  }
}

/** Returns the position of the last extent that starts at or before `index`. */
function findExtent(extents: readonly Extent[], index: LogIndex): number {
  let low = 0;
  let high = extents.length;
  while (high - low > 1) {
    const middle = (low + high) >>> 1;
    if (extents[middle].first <= index) low = middle;
    else high = middle;
  }
  return low;
}

/**
 * Reads the entries `[from, to)`, which must be in order within the bytes `[start, end)`. Checksums
 * are verified, because the disk may have changed since the range was indexed. Throws if any entry
 * is damaged.
 */
export async function readEntriesIn(
  file: DiskFile,
  seed: number,
  group: PartitionId,
  { start, end }: Pick<Extent, "start" | "end">,
  from: LogIndex,
  to: LogIndex,
): Promise<Entry[]> {
  const entries: Entry[] = [];
  let buffer = new Uint8Array(0);
  let neededBytes = FRAME_HEADER_BYTES;
  for (let offset = start; entries.length < to - from && offset + neededBytes <= end;) {
    const sizeBytes = Math.min(Math.max(neededBytes, WAL_READ_WINDOW_BYTES), end - offset);
    if (buffer.length < sizeBytes) buffer = new Uint8Array(sizeBytes);
    const bytes = buffer.subarray(0, await file.read(buffer.subarray(0, sizeBytes), offset));
    const view = viewOf(bytes);
    let at = 0;
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const type = readFrameType(view, at);
      const next = at + frameBytes(view, at);
      if (type === 0 || next <= at || next > bytes.length) break;
      if (type === FrameType.Append && view.getUint32(at + 12, true) === group) {
        if (!isFrameIntact(bytes, view, at, seed)) break;
        // The copy keeps the entries from retaining other groups' frames.
        visitEntries(viewOf(bytes.slice(at, next)), 0, from, to, (entry) => entries.push(entry));
      }
      at = next;
    }
    const hasHeader = at + FRAME_HEADER_BYTES <= bytes.length;
    neededBytes = hasHeader ? frameBytes(view, at) : FRAME_HEADER_BYTES;
    // A first frame that was read whole, and still not passed, is damaged.
    if (at === 0 && neededBytes <= sizeBytes) break;
    neededBytes = Math.max(neededBytes, FRAME_HEADER_BYTES);
    offset += at;
  }
  if (entries.length !== to - from || entries.some(({ index }, i) => index !== from + i)) {
    throw new Error(`Cannot read ${file.path}: damaged entries between bytes ${start} and ${end}`);
  }
  return entries;
}
