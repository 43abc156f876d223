// Public types of the write-ahead log. The WAL treats configurations and node records as opaque
// bytes.

import type { LogIndex, NodeId, PartitionId, ReplicaId, Term } from "../base/ids.ts";

/** An entry in a group's Raft log. `type` is the Raft entry type and must fit in one byte. */
export interface Entry {
  readonly term: Term;
  readonly index: LogIndex;
  readonly type: number;
  readonly data: Uint8Array;
}

/** Raft's persistent state (Raft §5.2, figure 2), and the commit index as a hint. */
export interface HardState {
  readonly term: Term;
  readonly vote: ReplicaId;
  readonly commit: LogIndex;
}

/**
 * Snapshot after which a group's log starts. `confState` is the encoded configuration at `index`.
 */
export interface SnapshotMarker {
  readonly index: LogIndex;
  readonly term: Term;
  readonly confState: Uint8Array;
}

/** An encoded configuration that took effect at `index`. */
export interface RecordedConfiguration {
  readonly index: LogIndex;
  readonly confState: Uint8Array;
}

/** An atomic update of one group: a crash preserves either all of it or none of it. */
export interface GroupAppend {
  readonly group: PartitionId;
  readonly hardState?: HardState | null;
  /** Entries with contiguous indexes. They overwrite any entries at or after the first index. */
  readonly entries: readonly Entry[];
  /** Installed snapshot. It replaces all existing entries, and `entries` follow it. */
  readonly snapshot?: SnapshotMarker | null;
}

/** Request for the first of the entries `[from, to)`, which must all be committed and durable. */
export interface EntryRequest {
  readonly from: LogIndex;
  readonly to: LogIndex;
  /** Approximate limit on the size of the result. */
  readonly sizeBytesMax: number;
  /** Size of the entire range above which the caller wants no entries. */
  readonly backlogBytesMax: number;
}

/** A byte position in the log. Segment 0 sorts before all real segments. */
export interface LogPosition {
  readonly segment: number;
  readonly offset: number;
}

/**
 * Returns a negative number if `a` is before `b`, 0 if they are equal, and otherwise a positive
 * number.
 */
export function comparePositions(a: LogPosition, b: LogPosition): number {
  return a.segment - b.segment || a.offset - b.offset;
}

/** Recovered state of one group. */
export interface RecoveredGroup {
  readonly group: PartitionId;
  /** ID of the local replica, or 0 if its creation record is lost, which also damages the group. */
  readonly replicaId: ReplicaId;
  readonly hardState: HardState;
  /** Snapshot that precedes the entries, or null if they start at index 1. */
  readonly snapshot: SnapshotMarker | null;
  /** Latest configuration recorded after `snapshot`, or null. */
  readonly configuration: RecordedConfiguration | null;
  /** Index after the snapshot's index, whether or not an entry exists there. */
  readonly firstIndex: LogIndex;
  /** Index of the last entry, or of the snapshot if there are no entries, or 0. */
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /**
   * Description of the damage, or null if the replica is intact. A damaged replica must never vote
   * or acknowledge again (invariant: damaged-replica-never-votes).
   */
  readonly damage: string | null;
}

/** A corrupt range of the log that contained acknowledged data. */
export interface Damage {
  readonly from: LogPosition;
  readonly to: LogPosition;
  readonly reason: string;
  /**
   * Groups listed by the lost batches. Null if the list is unreadable, which damages all groups.
   */
  readonly groups: readonly PartitionId[] | null;
}

/** State of the log after its last complete batch. */
export interface TornTail {
  readonly at: LogPosition;
  /** Whether an incomplete write follows. False if the log ends cleanly with zeros. */
  readonly torn: boolean;
}

/** Callback for one live entry. Retaining `data` keeps a buffer of about 1 MiB in memory. */
export type EntryVisitor = (group: PartitionId, entry: Entry) => void;

/** Backpressure on replay. Returns a promise if replay must wait before it reads further. */
export type ReplayPause = () => Promise<void> | undefined;

/** Result of opening a log. */
export interface Recovered {
  readonly nodeId: NodeId;
  /** Whether this call created the log. */
  readonly fresh: boolean;
  readonly groups: ReadonlyMap<PartitionId, RecoveredGroup>;
  /**
   * Highest deleted replica ID of each partition. IDs up to this value are never accepted again.
   */
  readonly tombstones: ReadonlyMap<PartitionId, ReplicaId>;
  /** Latest opaque node-level record of each kind, such as the genesis record. */
  readonly nodeRecords: ReadonlyMap<number, Uint8Array>;
  readonly damages: readonly Damage[];
  /**
   * Whether damage may have erased all traces of some groups. The flag persists across restarts
   * until {@linkcode Wal.clearLostGroups} is called.
   */
  readonly mayHaveLostGroups: boolean;
  /**
   * Number of times that the log was found damaged, capped at 255. Recent node records may have
   * been lost each time.
   */
  readonly losses: number;
  readonly tail: TornTail;
  /**
   * Visits each entry after each group's snapshot exactly once, in index order within a group.
   * Yields to the event loop periodically. Call this at most once. No segment is deleted until it
   * finishes. `pause` is called between frames, and replay waits for the promise that it returns.
   */
  replay(visitor: EntryVisitor, pause?: ReplayPause): Promise<void>;
}

/** Reason that a log cannot be opened. */
export type WalErrorCode = "newer-version" | "foreign-segment" | "identity-lost";

export class WalError extends Error {
  override name = "WalError";
  readonly code: WalErrorCode;
  constructor(code: WalErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** A segment file of the log. */
export interface SegmentEntry {
  readonly sequence: number;
  readonly sizeBytes: number;
}
