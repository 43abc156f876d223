// Validates a backup file, resolves its restore point, and reads the writes up to that point.

import {
  type Block,
  BlockType,
  decodeHeader,
  decodeRecords,
  openChanges,
} from "../../backup/mod.ts";
import type { CacheRule } from "../../base/cache_rules.ts";
import type { RecordView, WatchEvent } from "../../store/types.ts";
import { EXIT, Exit } from "../exit.ts";
import { describeOtherFile } from "../input.ts";
import { freePayload, readBlocks, scanBackup } from "./file.ts";
import {
  findSegment,
  formatRestorable,
  type PartitionRestorePoint,
  type RestorePoint,
  RestorePointFinder,
} from "./restore_point.ts";
import type { BackupState } from "./state.ts";

/** A validated backup file and the restore point of each partition. */
export interface TargetState {
  readonly path: string;
  /** The restore point that was requested from this file. */
  readonly at: RestorePoint;
  /** State of the whole file. */
  readonly whole: BackupState;
  /** State of the file up to the end of the segment that holds the restore point. */
  readonly state: BackupState;
  readonly restorePoints: ReadonlyMap<number, PartitionRestorePoint>;
  /** Length of the valid prefix that `state` describes. */
  readonly endBytes: number;
  /** Whether any restore point is later than its partition's dump. */
  readonly hasChanges: boolean;
  /** Whether the restore points form a consistent cut, with no transaction partly applied. */
  readonly isCommon: boolean;
  /** Time of the recorded cut that is restored, if there is one. */
  readonly cutMs: number | undefined;
  /** The cache rules at the restore point. */
  readonly caches: readonly CacheRule[];
}

/** A block with the byte offset of its end, and the restore point of its partition. */
export interface CurrentBlock extends Block {
  readonly endBytes: number;
  readonly restorePoint: PartitionRestorePoint;
}

/**
 * Validates a whole file and resolves the restore point. With `unfinished`, accepts a
 * truncated file that has a complete dump of each partition. Throws `Exit`.
 */
export function openTargetState(path: string, at: RestorePoint, unfinished: boolean): TargetState {
  const scan = (blocksMax: number) => {
    const finder = new RestorePointFinder(at);
    const found = scanBackup(path, (block, state) => finder.take(block, state), blocksMax);
    return { ...found, finder };
  };
  const all = scan(Infinity);
  const { state: whole, damage } = all;
  if (whole.isEmpty) {
    const reason = damage === undefined ? "it is empty" : describeOtherFile(path) ?? damage;
    throw new Exit(EXIT.error, `${path} is not a backup: ${reason}`);
  }
  const isFinished = whole.trailer !== undefined && damage === undefined;
  if (!isFinished && (whole.segments().length === 0 || !unfinished)) {
    throw new Exit(EXIT.error, `${path}: ${damage ?? "it was never finished"}${advise(whole)}`);
  }
  const { blocks } = findSegment(whole, at);
  const { state, endBytes, finder } = blocks === Infinity ? all : scan(blocks);
  const cutMs = finder.finish(state, state !== whole)?.wallMs;
  const isCommon = cutMs !== undefined || state.partitions.size <= 1;
  const restorePoints = finder.partitions;
  const hasChanges = [...restorePoints].some(([partition, { revision }]) =>
    revision > state.partitions.get(partition)!.begin.applied
  );
  const caches = finder.caches ?? state.header.caches ?? [];
  return { path, at, whole, state, restorePoints, endBytes, hasChanges, isCommon, cutMs, caches };
}

/** Says what can be done with an unfinished file. */
function advise(state: BackupState): string {
  if (state.segments().length === 0) {
    return `; partitions without a complete copy: ${state.missing().join(", ")}`;
  }
  return "\nAll partitions are copied: finish it with kv backup --resume, or use it as it is with " +
    `--unfinished. It covers ${formatRestorable(state)}`;
}

/**
 * Yields the blocks of the given types in file order, except those of superseded runs. Stops at the
 * end of the validated prefix, because an unfinished file may have a torn tail, or may still grow.
 * A payload is freed when the next block is requested. Throws `Exit` if the file has been replaced.
 */
export function* readCurrentBlocks(
  { path, state, restorePoints, endBytes: validBytes }: TargetState,
  ...types: readonly BlockType[]
): Generator<CurrentBlock> {
  for (const { block, endBytes } of readBlocks(path)) {
    const { type, partition, payload } = block;
    if (type === BlockType.Header && decodeHeader(payload).createdMs !== state.header.createdMs) {
      break;
    }
    if (types.includes(type) && state.isCurrent(block)) {
      yield { ...block, endBytes, restorePoint: restorePoints.get(partition)! };
    }
    freePayload(block);
    if (endBytes >= validBytes) return;
  }
  throw new Exit(EXIT.error, `${path} was replaced or truncated while it was being read`);
}

/** Yields a block's records, or its changes up to the restore point. */
export function* readWrites(block: CurrentBlock): Generator<RecordView | WatchEvent> {
  if (block.type === BlockType.Records) return yield* decodeRecords(block.payload);
  for (const event of openChanges(block.payload).events) {
    if (event.revision > block.restorePoint.revision) return;
    yield event;
  }
}
