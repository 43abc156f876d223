// WAL recovery scan: finds the valid batches and distinguishes corruption from a torn tail
// (invariant: torn-tail-or-corrupt). It is read-only, and `wal:inspect` uses the same code.
//
// A position is proven durable if the durable mark is past it, or if the "durable before" field of
// a later valid commit frame is past it. The scan classifies each part of the log as follows:
//
// - A valid batch that is proven durable is applied to the state.
// - A valid batch without such proof is pending. `open_log.ts` copies it to a new segment.
// - Invalid data that is proven durable is corruption, and acknowledged writes may be lost. The
//   groups listed in the batch's commit frame are marked as damaged, or all groups if that frame is
//   unreadable (invariant: damaged-replica-never-votes).
// - Invalid data without such proof is a torn tail and is discarded.

import { Level, READABLE_LEVEL } from "../base/levels.ts";
import type { NodeId, PartitionId } from "../base/ids.ts";
import type { Disk } from "../platform/ports.ts";
import {
  type BatchContent,
  frameBytes,
  SEGMENT_HEADER_BYTES,
  segmentName,
  segmentSequence,
} from "./format.ts";
import { LogState } from "./log_state.ts";
import { type MarkReading, newerVersion, readMark } from "./durable_mark.ts";
import { type BadBatch, type Batch, SegmentReader } from "./segment_reader.ts";
import {
  comparePositions,
  type Damage,
  type LogPosition,
  type TornTail,
  WalError,
} from "./types.ts";

/** A segment file found by the scan. */
interface ScannedSegment {
  readonly sequence: number;
  readonly path: string;
  readonly reader: SegmentReader;
  /**
   * "Durable before" position of the first readable commit frame, or undefined if there is none.
   */
  readonly statement: LogPosition | undefined;
  /**
   * Whether that frame belongs to the segment's first batch. If so, `statement` is where the
   * earlier segments' content ends.
   */
  readonly isLink: boolean;
  /** Offset at which that frame ends. */
  readonly statementEnd?: number;
}

/** A valid batch that is not proven durable. It may exist only in the page cache. */
export interface PendingBatch {
  readonly reader: SegmentReader;
  readonly segment: number;
  readonly batch: Batch;
}

export interface Scan {
  /** ID of the node, or undefined if no segment contains a batch and the log must be created. */
  readonly nodeId: NodeId | undefined;
  /** Highest feature level that an entry in the log may require. */
  readonly level: number;
  readonly segments: readonly ScannedSegment[];
  /** Highest segment sequence number that contains a batch, or 0. */
  readonly lastUsed: number;
  readonly mark: MarkReading;
  /** The log's content up to `durable`. */
  readonly state: LogState;
  /** Offset at which the content of each used segment ends, by sequence number. */
  readonly ends: ReadonlyMap<number, number>;
  /** Position up to which the log is proven durable, except for the ranges in `damages`. */
  readonly durable: LogPosition;
  readonly chain: number;
  readonly batchNumber: number;
  readonly pending: readonly PendingBatch[];
  readonly damages: readonly Damage[];
  readonly tail: TornTail;
  /** Reason that no valid batch follows the end of the last used segment. */
  readonly firstBad: BadBatch | undefined;
}

interface ScanObserver {
  /** Called for each valid batch while its frames are in the reader's window. */
  onBatch?(segment: number, reader: SegmentReader, batch: Batch): void;
}

/** Yields the sequence numbers of the segment files in `folder`. */
export function* listSequences(disk: Disk, folder: string): Generator<number> {
  for (const name of disk.list(folder)) {
    const sequence = segmentSequence(name);
    if (sequence !== undefined && sequence > 0) yield sequence;
  }
}

function findFirstCommit(
  reader: SegmentReader,
): Pick<Batch, "start" | "end" | "commit"> | undefined {
  const head = reader.batchAt(SEGMENT_HEADER_BYTES, reader.sizeBytes, undefined);
  return "commit" in head ? head : reader.findCommit(SEGMENT_HEADER_BYTES, reader.sizeBytes);
}

function openSegment(disk: Disk, folder: string, sequence: number): ScannedSegment {
  const path = `${folder}/${segmentName(sequence)}`;
  const reader = new SegmentReader(disk, path);
  if (reader.header.kind === "newer") {
    throw newerVersion(path, reader.header.version, READABLE_LEVEL);
  }
  const base = { sequence, path, reader };
  const isOwn = reader.header.kind === "ok" && reader.header.header.sequence === sequence;
  const found = isOwn ? findFirstCommit(reader) : undefined;
  // A log may have more segments than the process has descriptors.
  reader.release();
  if (found === undefined) return { ...base, statement: undefined, isLink: false };
  const { durableSegment, durableOffset } = found.commit;
  return {
    ...base,
    statement: { segment: durableSegment, offset: durableOffset },
    isLink: found.start === SEGMENT_HEADER_BYTES,
    statementEnd: found.end,
  };
}

class Scanner {
  readonly #segments: readonly ScannedSegment[];
  readonly #mark: MarkReading;
  readonly #observer: ScanObserver;
  readonly #state = new LogState();
  readonly #damages: Damage[] = [];
  #pending: PendingBatch[] = [];
  /** Position before which all data is known to have been synced. */
  #proven: LogPosition = { segment: 0, offset: 0 };
  #durable: LogPosition = { segment: 0, offset: 0 };
  #durableChain = 0;
  #durableNumber = 0;
  /** Chained checksum at the current position, or undefined at the start and after damage. */
  #chain: number | undefined;
  #end: LogPosition = { segment: 0, offset: 0 };
  readonly #ends = new Map<number, number>();
  #markMatched = false;
  #firstBad: BadBatch | undefined;

  constructor(segments: readonly ScannedSegment[], mark: MarkReading, observer: ScanObserver) {
    this.#segments = segments;
    this.#mark = mark;
    this.#observer = observer;
    if (mark.kind === "ok") this.#prove(mark.mark);
    for (const { statement } of segments) if (statement !== undefined) this.#prove(statement);
  }

  run(): Scan {
    const used = this.#segments.findLastIndex((segment) => segment.statement !== undefined);
    const open = new Set<SegmentReader>();
    for (let i = 0; i <= used; i++) {
      const previous = this.#segments[i - 1];
      const { sequence } = this.#segments[i];
      if (previous !== undefined && sequence !== previous.sequence + 1) {
        const from = { segment: previous.sequence + 1, offset: 0 };
        this.#damage(from, { segment: sequence, offset: 0 }, "segments are missing", null);
      }
      this.#walk(i, used);
      for (const reader of open) {
        if (this.#pending.some((pending) => pending.reader === reader)) continue;
        reader.release();
        open.delete(reader);
      }
      open.add(this.#segments[i].reader);
    }
    const lastUsed = used === -1 ? 0 : this.#segments[used].sequence;
    if (lastUsed > 0) this.#checkMark();
    else this.#checkNeverUsed();
    const torn = this.#firstBad !== undefined && !this.#firstBad.blank;
    return {
      nodeId: lastUsed === 0 ? undefined : verifyNodeId(this.#segments),
      level: findHighestLevel(this.#segments),
      segments: this.#segments,
      lastUsed,
      mark: this.#mark,
      state: this.#state,
      ends: this.#ends,
      durable: this.#durable,
      chain: this.#durableChain,
      batchNumber: this.#durableNumber,
      pending: this.#pending,
      damages: this.#damages,
      tail: { at: this.#end, torn },
      firstBad: this.#firstBad,
    };
  }

  /**
   * Returns the end of a segment's content as recorded by the next segment, or the file size if
   * there is no such record.
   */
  #limit(i: number): { readonly limit: number; readonly stated: boolean } {
    const { sequence, reader } = this.#segments[i];
    const next = this.#segments[i + 1];
    if (next?.statement === undefined || !next.isLink || next.statement.segment > sequence) {
      return { limit: reader.sizeBytes, stated: false };
    }
    const { segment, offset } = next.statement;
    // If the recorded end is in an earlier segment, a previous recovery copied this segment's
    // unproven batches, so ignore the entire segment.
    return { limit: segment === sequence ? offset : SEGMENT_HEADER_BYTES, stated: true };
  }

  #walk(i: number, lastUsed: number): void {
    const { sequence, reader } = this.#segments[i];
    const { limit, stated } = this.#limit(i);
    let offset = SEGMENT_HEADER_BYTES;
    while (offset < limit) {
      const batch = reader.batchAt(offset, limit, this.#chain);
      if ("commit" in batch) {
        this.#take(sequence, reader, batch);
        offset = batch.end;
        continue;
      }
      const here = { segment: sequence, offset };
      if ("commit" in reader.batchAt(offset, limit, undefined)) {
        this.#damage(here, here, "the log before is not the one this batch continues", null);
        continue;
      }
      const next = reader.findCommit(offset, limit);
      if (next === undefined || !this.#provenBehind(reader, here, limit)) {
        if (i === lastUsed) this.#firstBad = batch;
        break;
      }
      const words = `${batch.reason} at byte ${batch.badOffset} of segment ${sequence}`;
      if (next.start === offset) {
        this.#damage(here, { segment: sequence, offset: next.end }, words, next.commit.groups);
        this.#chain = next.commit.chainAfter;
        this.#setDurable(sequence, next);
        offset = next.end;
      } else {
        this.#damage(here, { segment: sequence, offset: next.start }, words, null);
        offset = next.start;
      }
    }
    this.#end = { segment: sequence, offset };
    this.#ends.set(sequence, offset);
    if (stated && offset < limit) {
      const to = { segment: sequence, offset: limit };
      this.#damage(this.#end, to, `segment ${sequence} breaks off at byte ${offset}`, null);
    }
  }

  #take(segment: number, reader: SegmentReader, batch: Batch): void {
    const { commit, end } = batch;
    this.#chain = commit.chainAfter;
    this.#prove({ segment: commit.durableSegment, offset: commit.durableOffset });
    this.#settle();
    this.#observer.onBatch?.(segment, reader, batch);
    this.#pending.push({ segment, reader, batch });
    this.#settle();
    if (this.#mark.kind !== "ok") return;
    const { mark } = this.#mark;
    if (mark.segment === segment && mark.offset === end && mark.chain === commit.chainAfter) {
      this.#markMatched = true;
    }
  }

  #prove(position: LogPosition): void {
    if (comparePositions(position, this.#proven) > 0) this.#proven = position;
  }

  /** Applies the pending batches that are now proven durable. */
  #settle(): void {
    let settled = 0;
    for (const pending of this.#pending) {
      const { segment, batch } = pending;
      if (comparePositions({ segment, offset: batch.end }, this.#proven) > 0) break;
      this.#apply(pending);
      settled++;
    }
    if (settled > 0) this.#pending = this.#pending.slice(settled);
  }

  #apply({ segment, reader, batch }: PendingBatch): void {
    reader.ensure(batch.start, batch.end - batch.start);
    for (let offset = batch.start; offset < batch.commitOffset;) {
      const at = reader.at(offset);
      this.#state.apply(reader.view, at, segment, offset);
      offset += frameBytes(reader.view, at);
    }
    this.#state.endBatch(batch.commit);
    this.#setDurable(segment, batch);
  }

  #setDurable(segment: number, batch: Batch): void {
    this.#durable = { segment, offset: batch.end };
    this.#durableChain = batch.commit.chainAfter;
    this.#durableNumber = batch.commit.batchNumber;
  }

  #provenBehind(reader: SegmentReader, here: LogPosition, limit: number): boolean {
    if (comparePositions(this.#proven, here) > 0) return true;
    for (let from = here.offset;;) {
      const found = reader.findCommit(from, limit);
      if (found === undefined) return false;
      const { durableSegment, durableOffset } = found.commit;
      const statement = { segment: durableSegment, offset: durableOffset };
      if (comparePositions(statement, here) > 0) return true;
      from = found.end;
    }
  }

  /**
   * Records that acknowledged data between `from` and `to` is lost. All earlier data is durable.
   */
  #damage(
    from: LogPosition,
    to: LogPosition,
    reason: string,
    contents: ReadonlyMap<PartitionId, BatchContent> | null,
  ): void {
    this.#prove(from);
    this.#settle();
    this.#chain = undefined;
    this.#state.recordDamage(contents, reason);
    this.#damages.push({
      from,
      to,
      reason,
      groups: contents === null ? null : [...contents.keys()],
    });
  }

  /**
   * Checks that a log without any batches is really new. Throws if the mark or a segment shows that
   * it has been used.
   */
  #checkNeverUsed(): void {
    const everDurable = comparePositions(this.#proven, { segment: 0, offset: 0 }) > 0;
    // The mark is synced before the first segment is created.
    const markLost = this.#mark.kind !== "ok" && this.#segments.length > 0;
    if (!everDurable && !markLost) return;
    throw new WalError(
      "identity-lost",
      "Cannot recover: the log has been used, but none of its segments is readable; move the data " +
        "directory away and let the node join as a new node",
    );
  }

  #checkMark(): void {
    if (this.#mark.kind !== "ok") {
      this.#damage(this.#end, this.#end, "the durable mark can't be read", null);
      return;
    }
    const { mark } = this.#mark;
    if (comparePositions(mark, this.#end) > 0) {
      const reason = `the log ends before byte ${mark.offset} of segment ${mark.segment}, ` +
        "up to where it had been durable";
      this.#damage(this.#end, mark, reason, null);
      return;
    }
    if (this.#markMatched || mark.segment < this.#segments[0].sequence) return;
    const within = this.#damages.some(({ from, to }) =>
      comparePositions(from, mark) <= 0 && comparePositions(mark, to) <= 0
    );
    if (!within) {
      this.#damage(mark, mark, "the log is not the one that the durable mark speaks of", null);
    }
  }
}

/** Returns the highest feature level of any segment in use. */
function findHighestLevel(segments: readonly ScannedSegment[]): number {
  const levels = segments.flatMap(({ reader, statement }) =>
    statement !== undefined && reader.header.kind === "ok" ? [reader.header.header.level] : []
  );
  return Math.max(Level.First, ...levels);
}

function verifyNodeId(segments: readonly ScannedSegment[]): NodeId {
  let nodeId: NodeId | undefined;
  for (const { reader, path, statement } of segments) {
    if (statement === undefined || reader.header.kind !== "ok") continue;
    const found = reader.header.header.nodeId;
    nodeId ??= found;
    if (nodeId !== found) {
      throw new WalError(
        "foreign-segment",
        `Cannot recover: ${path} belongs to node ${found}, but the other segments belong to node ${nodeId}. ` +
          "To put a WAL back, replace the whole folder",
      );
    }
  }
  return nodeId!;
}

/**
 * Scans the log in `folder`, or only the segments in `sequences`. The caller must close the
 * returned segment readers.
 *
 * @throws `WalError` if the log is unusable, or `DiskError`.
 */
export function scanLog(
  disk: Disk,
  folder: string,
  observer: ScanObserver = {},
  sequences: Iterable<number> = listSequences(disk, folder),
): Scan {
  const mark = readMark(disk, folder);
  const segments = [...sequences].sort((a, b) => a - b)
    .map((sequence) => openSegment(disk, folder, sequence));
  return new Scanner(segments, mark, observer).run();
}
