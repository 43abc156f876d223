// Visits the live entries of a value file, for compaction and scrubbing.
//
// The file is read sequentially, and each key is looked up in the index. Dead entries cannot be
// verified, so damage may derail this parse. The index counts live bytes exactly, which reveals any
// entry that was missed. Such entries are then found by a scan of the index, and read with repair.

import { latin1FromRange } from "../base/bytes.ts";
import { VALUE_READ_BYTES, VALUE_STEP_ENTRIES } from "../base/limits.ts";
import { type ColdValue, VALUE_HEADER_BYTES } from "../store/cold/value_log.ts";
import type { Key } from "../store/types.ts";
import type { FileSet } from "./file_set.ts";
import {
  ENTRY_PREFIX_BYTES_MAX,
  entrySize,
  fileNumberAt,
  parseEntrySize,
  parseKeyEnd,
  verifyEntry,
} from "./format.ts";
import type { Reader } from "./reader.ts";
import type { Resources } from "./resources.ts";
import type { ValueOwner } from "./types.ts";
import type { ValueFile } from "./value_file.ts";

/** The parts of a replica that background work uses. */
export interface ReplicaParts {
  readonly resources: Resources;
  readonly files: FileSet;
  readonly reader: Reader;
  readonly owner: ValueOwner;
}

export interface Visitor {
  /** Runs before each step, which reads about `sizeBytes`. Resolves with false to stop the walk. */
  pace(sizeBytes: number): Promise<boolean>;
  /** Receives a verified value, in the same synchronous step in which the index had its address. */
  visit(value: ColdValue, bytes: Uint8Array): void;
}

function isLive({ files, owner }: ReplicaParts, file: ValueFile): boolean {
  return !files.hasEnded && owner.cold()?.liveBytes.has(file.number) === true;
}

/**
 * Visits the live entries in the first `end` bytes of a pinned file, which must have been written.
 * Skips entries that fail their check. Resolves with whether it reached `end` without finding any.
 */
export async function walkFile(
  parts: ReplicaParts,
  file: ValueFile,
  end: number,
  visitor: Visitor,
): Promise<boolean> {
  let isIntact = true;
  let offset = 0;
  /** Size of a live entry at `offset` that did not fit the previous window. */
  let neededBytes = 0;
  while (offset < end) {
    const start = offset;
    const wantedBytes = neededBytes;
    neededBytes = 0;
    const sizeBytes = Math.min(
      end - start,
      Math.max(VALUE_READ_BYTES, ENTRY_PREFIX_BYTES_MAX, wantedBytes),
    );
    if (!await visitor.pace(sizeBytes) || !isLive(parts, file)) return false;
    const window = await parts.reader.readRange(file, start, sizeBytes, "background");
    for (let count = 1; offset < start + window.length; count++) {
      if (count % VALUE_STEP_ENTRIES === 0) await parts.resources.sleep(0);
      if (!isLive(parts, file)) return false;
      const at = offset - start;
      const claimedBytes = parseEntrySize(window, at);
      if (claimedBytes === undefined) break;
      const key = latin1FromRange(window, at + VALUE_HEADER_BYTES, parseKeyEnd(window, at));
      const value = parts.owner.cold()!.locate(key);
      if (value?.address !== file.base + offset) {
        offset += claimedBytes;
        continue;
      }
      if (at + entrySize(value) > window.length) {
        neededBytes = entrySize(value);
        break;
      }
      const bytes = verifyEntry(window, at, value);
      if (bytes === undefined) isIntact = false;
      else visitor.visit(value, bytes);
      offset += entrySize(value);
    }
    // Without progress, only a larger window can help.
    if (offset === start && neededBytes <= wantedBytes) return false;
  }
  return isIntact && offset === end;
}

/**
 * Visits the entries that the index has in a pinned file, and repairs damaged ones. Repaired
 * entries are normally relocated, and then not visited. Resolves with false if the walk was
 * stopped.
 */
export async function walkIndex(
  parts: ReplicaParts,
  file: ValueFile,
  visitor: Visitor,
): Promise<boolean> {
  const { files, owner, reader, resources } = parts;
  const sink = {
    get isCancelled() {
      return files.hasEnded;
    },
    accept(value: ColdValue, outcome: Uint8Array | Error) {
      if (outcome instanceof Error || files.hasEnded) return;
      const live = owner.cold()?.locate(value.key);
      if (live?.address === value.address) visitor.visit(value, outcome);
    },
  };
  let next: Key | undefined = "";
  while (next !== undefined && isLive(parts, file)) {
    const start: Key = next;
    const batch: ColdValue[] = [];
    let sizeBytes = 0;
    // Inline values count towards a step, because they may be nearly all of the index.
    next = owner.cold()!.findKeyAfter(start, VALUE_STEP_ENTRIES);
    for (const value of owner.cold()!.values(start, next)) {
      if (sizeBytes >= VALUE_READ_BYTES) {
        next = value.key;
        break;
      }
      if (fileNumberAt(value.address) !== file.number) continue;
      batch.push(value);
      sizeBytes += entrySize(value);
    }
    if (batch.length > 0) {
      if (!await visitor.pace(sizeBytes)) return false;
      await reader.load(batch, "background", sink);
    }
    await resources.sleep(0);
  }
  return !files.hasEnded;
}
