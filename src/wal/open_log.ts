// WAL startup: makes the recovered log durable before any replica may vote or acknowledge
// (invariant: sync-before-vote).
//
// After a crash or a failed sync, the end of the log may be readable from the page cache without
// being on disk, and another sync would not necessarily write it. Startup therefore rewrites it:
//
// 1. Scan the log (`recovery.ts`).
// 2. Create a segment under a temporary name, and write a checkpoint and a copy of every batch that
//    is not proven durable.
// 3. Sync the segment, rename it and sync the directory.
// 4. Discard the old tail and update the durable mark.
//
// All I/O is synchronous. A crash before step 3 completes leaves the old log intact.

import { hexFromBytes } from "../base/bytes.ts";
import type { PartitionId } from "../base/ids.ts";
import { WAL_SEGMENT_SIZE_BYTES, WAL_START_SEGMENT_BYTES } from "../base/limits.ts";
import type { Clock, Disk, Log, Random } from "../platform/ports.ts";
import { BatchBuffer } from "./batch_buffer.ts";
import { FrameType } from "./format.ts";
import { LogWriter, type OpenSegment } from "./log_writer.ts";
import { makeRoom } from "./make_room.ts";
import { MarkFile } from "./durable_mark.ts";
import { DurableMarkUpdater } from "./durable_mark_updater.ts";
import { listSequences, type PendingBatch, type Scan, scanLog } from "./recovery.ts";
import { planReplay, Replay } from "./replay.ts";
import { createSegmentSync, type SegmentIdentity } from "./segment_preallocator.ts";
import { removeSupersededLog } from "./superseded_log.ts";
import type {
  EntryVisitor,
  Recovered,
  RecoveredGroup,
  ReplayPause,
  SegmentEntry,
} from "./types.ts";

const FOLDER = "wal";
const TEMPORARY_NAME = "new.tmp";
/**
 * Node record kind that, if non-empty, indicates that entire groups may have been lost. Kinds not
 * defined in this file belong to the node.
 */
export const LOST_GROUPS_RECORD = 100;
/** Node record kind that counts, in one byte, how many times the log was found damaged. */
const LOSSES_RECORD = 101;
/** Node record kind whose content is ignored. Version 0.7.0 stored a state of the disk in it. */
export const NO_OP_RECORD = 102;
const LOSSES_MAX = 255;

interface OpenLogOptions {
  readonly disk: Disk;
  readonly random: Random;
  readonly log: Log;
  readonly folder?: string;
  readonly segmentSizeBytes?: number;
  /** Whether the disk lacks the room for a new segment, or an earlier attempt found it full. */
  readonly isShortOfRoom?: boolean;
}

export interface OpenedLog {
  readonly identity: SegmentIdentity;
  readonly writer: LogWriter;
  readonly segments: readonly SegmentEntry[];
  startMark(clock: Clock, onFailure: (cause: unknown) => void): DurableMarkUpdater;
  recovered(clock: Clock, onReplayed: () => void): Recovered;
}

/** Returns whether the data directory has any segment of a log. */
export function hasLog(disk: Disk): boolean {
  return listSequences(disk, FOLDER).next().done !== true;
}

/**
 * Recovers or creates the log and prepares it for writing.
 *
 * @throws `DiskError` with code `no-space` or `no-files`. The log's content is then unchanged and
 * the call can be retried.
 */
export function openLog(options: OpenLogOptions): OpenedLog {
  const { disk, random, log, folder = FOLDER } = options;
  disk.mkdir(folder);
  disk.syncDirectorySync("");
  // Free the space used by an earlier attempt's temporary file.
  disk.remove(`${folder}/${TEMPORARY_NAME}`);
  // An earlier attempt may have ended right after it renamed its segment. The scan trusts that
  // segment, so a power loss must not undo the renaming.
  disk.syncDirectorySync(folder);
  removeSupersededLog(disk, folder, log);
  if (options.isShortOfRoom) makeRoom(disk, folder);
  const scan = scanLog(disk, folder);
  try {
    const opened = rewriteTail(
      scan,
      { ...options, folder },
      { disk, folder, random, nodeId: scan.nodeId ?? hexFromBytes(random.bytes(16)) },
    );
    for (const damage of scan.damages) {
      log.log("error", "acknowledged data is damaged", { event: "wal.damaged", damage });
    }
    return opened;
  } finally {
    for (const { reader } of scan.segments) reader.close();
  }
}

function rewriteTail(
  scan: Scan,
  options: OpenLogOptions & { readonly folder: string },
  identity: SegmentIdentity,
): OpenedLog {
  const { disk, folder } = identity;
  const fresh = scan.nodeId === undefined;
  // A new log gets its mark before its first segment. An existing log's unreadable mark is replaced
  // only after the resulting damage has been recorded durably.
  let markFile = fresh ? MarkFile.open(disk, folder, scan.mark) : undefined;
  const writer = new LogWriter(scan.state, scan.durable, scan.chain, scan.batchNumber);
  const sequence = scan.lastUsed + 1;
  const capacityBytes = Math.min(
    WAL_START_SEGMENT_BYTES,
    options.segmentSizeBytes ?? WAL_SEGMENT_SIZE_BYTES,
  );
  const temporary = `${folder}/${TEMPORARY_NAME}`;
  let segment: OpenSegment | undefined;
  try {
    segment = createSegmentSync(identity, sequence, temporary, capacityBytes, scan.level);
    writer.roll(segment);
    const tail = copyTail(scan.pending);
    // Persist the damage now. If the node crashes before handling it, the next startup may no
    // longer detect it.
    if (scan.damages.length > 0) {
      tail.nodeRecord(
        LOSSES_RECORD,
        Uint8Array.of(Math.min(LOSSES_MAX, readLossCount(scan.state) + 1)),
      );
    }
    if (scan.damages.some(({ groups }) => groups === null)) {
      tail.nodeRecord(LOST_GROUPS_RECORD, new Uint8Array([1]));
    }
    if (tail.length > 0) writer.stage(tail);
    // Check only after applying the tail, which may contain the snapshot record that allowed
    // earlier segments to be deleted.
    if (scan.state.checkComplete()) writer.stageCheckpoint();
    writer.flushSync();
    segment.file.syncSync();
    disk.rename(temporary, segment.path);
    disk.syncDirectorySync(folder);
    writer.durable = writer.end;
    discardOldTail(disk, scan, sequence);
    markFile ??= MarkFile.open(disk, folder, scan.mark);
    markFile.writeSync(writer.end, writer.chain);
    markFile.syncSync();
  } catch (error) {
    segment?.file.close();
    markFile?.close();
    throw error;
  }
  const mark = markFile;
  const segments = [
    ...scan.segments.filter((old) => old.sequence < sequence).map((old) => ({
      sequence: old.sequence,
      sizeBytes: old.reader.sizeBytes,
    })),
    { sequence, sizeBytes: 0 },
  ];
  return {
    identity,
    writer,
    segments,
    startMark: (clock, onFailure) =>
      new DurableMarkUpdater(mark, clock, writer.end, writer.chain, onFailure),
    recovered: (clock, onReplayed) => recoveredView(scan, identity, fresh, clock, onReplayed),
  };
}

function readLossCount({ nodeRecords }: Scan["state"]): number {
  return nodeRecords.get(LOSSES_RECORD)?.[0] ?? 0;
}

/**
 * Copies the records of the batches that are not proven durable. Checkpoint records are included,
 * because a group without entries may exist nowhere else once earlier segments are deleted.
 */
function copyTail(pending: readonly PendingBatch[]): BatchBuffer {
  const copy = new BatchBuffer();
  for (const { reader, batch } of pending) {
    reader.ensure(batch.start, batch.end - batch.start);
    for (const offset of reader.frames(batch.start, batch.commitOffset)) {
      const type = reader.view.getUint8(reader.at(offset) + 8) as FrameType;
      if (type === FrameType.CheckpointBegin) continue;
      copy.copyFrame(reader.frame(offset));
    }
  }
  return copy;
}

/**
 * Deletes the batches that were copied to the new segment, and the torn tail. Recovery ignores
 * both, so an interruption is harmless.
 */
function discardOldTail(disk: Disk, scan: Scan, sequence: number): void {
  for (const old of scan.segments) {
    if (old.sequence > sequence) disk.remove(old.path);
    if (old.sequence !== scan.durable.segment || old.sequence >= sequence) continue;
    if (old.reader.sizeBytes <= scan.durable.offset || scan.damages.length > 0) continue;
    const file = disk.open(old.path);
    file.truncateSync(scan.durable.offset);
    file.close();
  }
}

function recoveredView(
  scan: Scan,
  identity: SegmentIdentity,
  fresh: boolean,
  clock: Clock,
  onReplayed: () => void,
): Recovered {
  const { state } = scan;
  const groups = new Map<PartitionId, RecoveredGroup>();
  for (const record of state.groups.values()) groups.set(record.group, record.view());
  const plan = planReplay(state);
  let replayed = false;
  return {
    nodeId: identity.nodeId,
    fresh,
    groups,
    tombstones: new Map(state.tombstones),
    nodeRecords: new Map(state.nodeRecords),
    damages: scan.damages,
    mayHaveLostGroups: (state.nodeRecords.get(LOST_GROUPS_RECORD)?.length ?? 0) > 0,
    losses: readLossCount(state),
    tail: scan.tail,
    async replay(visitor: EntryVisitor, pause?: ReplayPause): Promise<void> {
      if (replayed) throw new Error("Cannot replay the log twice: segments may have been deleted");
      replayed = true;
      await new Replay(identity.disk, identity.folder, clock, plan, visitor).run(pause);
      onReplayed();
    },
  };
}
