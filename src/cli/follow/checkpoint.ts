// The checkpoint of `kv follow`. Its property names are a stored format.
//
// The checkpoint is in FILE.copying until the first copy is complete, and in FILE afterwards. A
// script can therefore wait for FILE to appear.

import type { CacheRule } from "../../base/cache_rules.ts";
import { EXIT, Exit } from "../exit.ts";
import { readState, removeState, writeState } from "../transfer/resume_file.ts";

const VERSION = 2;

/** Progress of one partition of the source. */
export interface PartitionProgress {
  /** Revision up to which changes have been applied. Absent until a dump has started. */
  position?: number;
  /** Last key of the first copy that has been written, one character per byte. */
  copiedTo?: string;
  isCopied: boolean;
  /** Whether checksums have matched, and every later write to the target has been read back. */
  isVerified: boolean;
  /** Whether a key with a TTL has been seen. Only such a key can have a lease. */
  hasTtls?: boolean;
}

export interface Checkpoint {
  readonly version: typeof VERSION;
  /** The addresses as typed, for messages. */
  readonly from: string;
  readonly to: string;
  readonly sourceId: string;
  readonly targetId: string;
  readonly partitions: Record<number, PartitionProgress>;
  /** By partition of the target, the revision up to which its writes have been read back. */
  audited: Record<number, number>;
  /** Hash slots whose contents may differ between the clusters. */
  damaged: number[];
  /** Recovery point: the target has every write acknowledged before this Unix time. */
  completeMs?: number;
  /** Fingerprints of the writes that may have been sent since `audited` (`write_intents.ts`). */
  intents?: string[];
  /**
   * Large collections written since the first copy. Beyond `FOLLOW_EDITED_MAX` it is incomplete.
   */
  edited?: string[];
  /** The source's cache rules when they were last copied. Absent if it has never had any. */
  sourceCaches?: readonly CacheRule[];
  /** Rules of the source that an unfinished copy may have set in the target. */
  attemptedCaches?: readonly CacheRule[];
  /** The target's cache rules, by which it may lack keys of the source. */
  targetCaches?: readonly CacheRule[];
}

export function newCheckpoint(
  identity: Pick<Checkpoint, "from" | "to" | "sourceId" | "targetId" | "audited">,
  partitions: readonly number[],
): Checkpoint {
  const progress = partitions.map((
    partition,
  ) => [partition, { isCopied: false, isVerified: false }]);
  return {
    version: VERSION,
    ...identity,
    partitions: Object.fromEntries(progress),
    damaged: [],
  };
}

export function isCopyComplete({ partitions }: Checkpoint): boolean {
  return Object.values(partitions).every(({ isCopied }) => isCopied);
}

/** Describes what the target holds if the source is lost. */
export function describeRecoveryPoint(state: Checkpoint): string {
  return state.completeMs === undefined
    ? "The new one has no recovery point: its copy or a repair was not verified, so any write may be missing."
    : `The new one has everything that was acknowledged before ${
      new Date(state.completeMs).toISOString()
    }. Later writes may be missing.`;
}

function copyingFile(file: string): string {
  return `${file}.copying`;
}

/** Reads the checkpoint, if there is one. Throws `Exit` if the file holds anything else. */
export function readCheckpoint(file: string): Checkpoint | undefined {
  for (const path of [file, copyingFile(file)]) {
    let state: Checkpoint | null | undefined;
    try {
      state = readState(path);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      state = null;
    }
    if (state === undefined) continue;
    if (typeof state?.from === "string" && state.version === VERSION) return state;
    throw new Exit(
      EXIT.error,
      `Cannot read ${path}: it is not a checkpoint of this version of kv follow. ` +
        "Finish that migration with the kv that began it, or choose another file with --state",
    );
  }
  return undefined;
}

export function writeCheckpoint(file: string, state: Checkpoint): void {
  const files = [file, copyingFile(file)];
  const [current, other] = isCopyComplete(state) ? files : files.toReversed();
  writeState(current, state);
  removeState(other);
}

export function removeCheckpoint(file: string): void {
  removeState(copyingFile(file));
  removeState(file);
}
