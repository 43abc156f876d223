// Computes the target state of a restore: validates a backup file, resolves the restore point, and
// derives the content hash that the restored cluster must have.

import {
  BlockType,
  type Content,
  ContentSum,
  decodeChanges,
  decodeRecords,
  type Hash128,
  recordHash,
} from "../../backup/mod.ts";
import type { WatchEvent } from "../../store/types.ts";
import { isCollectionMarker } from "../../store/value.ts";
import { EXIT, Exit } from "../exit.ts";
import { readCurrentBlocks, scanBackup } from "./file.ts";
import { hashCollection, replayCollections } from "./collections.ts";
import {
  findSegment,
  formatRestorable,
  isAtOrBefore,
  isLive,
  isLivePut,
  type PartitionRestorePoint,
  type RestorePoint,
  RestorePointFinder,
  type TargetState,
} from "./restore_point.ts";
import type { BackupState } from "./state.ts";

/**
 * Validates a whole file and resolves the restore point. With `mayBeUnfinished`, accepts a
 * truncated file that has a complete dump of each partition. Throws `Exit`.
 */
export function openTargetState(
  path: string,
  restorePoint: RestorePoint,
  mayBeUnfinished: boolean,
): TargetState {
  const scan = (blocksMax: number) => {
    const finder = new RestorePointFinder(restorePoint);
    const found = scanBackup(path, ({ block }, state) => finder.take(block, state), blocksMax);
    return { ...found, finder };
  };
  const all = scan(Infinity);
  const { state: whole, damage } = all;
  if (whole.isEmpty) {
    throw new Exit(EXIT.error, `${path} is not a backup: ${damage ?? "it is empty"}`);
  }
  const isFinished = whole.trailer !== undefined && damage === undefined;
  if (!isFinished && (whole.segments().length === 0 || !mayBeUnfinished)) {
    throw new Exit(EXIT.error, `${path}: ${damage ?? "it was never finished"}${advise(whole)}`);
  }
  const { blocks } = findSegment(whole, restorePoint);
  const { state, endBytes, finder } = blocks === Infinity ? all : scan(blocks);
  const cutMs = finder.finish(state, state !== whole)?.wallMs;
  const isCommon = cutMs !== undefined || state.partitions.size <= 1;
  const hasChanges = [...finder.partitions].some(([partition, { upTo }]) =>
    upTo.revision > state.partitions.get(partition)!.begin.applied
  );
  return {
    path,
    whole,
    state,
    restorePoints: finder.partitions,
    endBytes,
    hasChanges,
    isCommon,
    cutMs,
  };
}

/** Says what can be done with an unfinished file. */
function advise(state: BackupState): string {
  if (state.segments().length === 0) {
    return `; partitions without a complete copy: ${state.missing().join(", ")}`;
  }
  return "\nAll partitions are copied: finish it with kv backup --resume, or use it as it is with " +
    `--unfinished. It covers ${formatRestorable(state)}`;
}

/** A key's contribution to the content hash after its last change. */
interface LastChange {
  readonly hash: Hash128;
  readonly expires: boolean;
}

/** Computes the content hash at the restore point. Memory use grows with the changed keys. */
export function computeContent(targetState: TargetState): Content {
  const { state } = targetState;
  const changed = new Map<string, LastChange | undefined>();
  if (targetState.hasChanges) {
    for (const { payload, restorePoint } of readCurrentBlocks(targetState, BlockType.Changes)) {
      for (const event of decodeChanges(payload).events) {
        if (isAtOrBefore(event, restorePoint)) {
          changed.set(event.key, toLastChange(event, restorePoint));
        }
      }
    }
  }
  const copied = state.content();
  // The scan has already computed the hash for this case.
  if (changed.size === 0 && copied.expiring.count === 0 && !state.hasLong) return copied;
  const sum = new ContentSum();
  for (const { payload, restorePoint } of readCurrentBlocks(targetState, BlockType.Records)) {
    for (const record of decodeRecords(payload)) {
      if (isCollectionMarker(record.value) || changed.has(record.key)) continue;
      if (isLive(record, restorePoint.timeMs)) sum.add(record);
    }
  }
  for (const last of changed.values()) if (last !== undefined) sum.addHash(last.hash, last.expires);
  for (const value of replayCollections(targetState)) {
    sum.addHash(hashCollection(value), value.ttlMs !== undefined);
  }
  return sum.content();
}

function toLastChange(
  event: WatchEvent,
  { timeMs }: PartitionRestorePoint,
): LastChange | undefined {
  const { key, value = "", contentType = "", expiresAtMs } = event;
  if (!isLivePut(event, timeMs) || isCollectionMarker(value)) {
    return undefined;
  }
  return { hash: recordHash({ key, value, contentType }), expires: expiresAtMs !== undefined };
}
