// In-memory WAL index for one Raft group: its hard state, snapshot, configuration, and the
// locations of its live entries in the segments.

import type { LogIndex, PartitionId, ReplicaId, Term } from "../base/ids.ts";
import type { HardState, RecordedConfiguration, RecoveredGroup, SnapshotMarker } from "./types.ts";

/**
 * Location of a group's entries `first..last`, within bytes `start..end` of one segment.
 *
 * *Invariant:* the group's frames in that range contain the live entries up to `last` in order.
 */
export interface Run {
  first: LogIndex;
  last: LogIndex;
  readonly segment: number;
  readonly start: number;
  end: number;
  /** Size of the group's own frames. An estimate once the run has lost entries. */
  sizeBytes: number;
  /** Whether the next frame may extend this run. Cleared by a truncation or by damage. */
  open: boolean;
}

const NO_HARD_STATE: HardState = { term: 0, vote: 0, commit: 0 };

/** State of one group as recorded in the WAL. */
export class GroupState {
  hardState: HardState = NO_HARD_STATE;
  snapshot: SnapshotMarker | null = null;
  configuration: RecordedConfiguration | null = null;
  lastIndex: LogIndex = 0;
  lastTerm: Term = 0;
  /** Locations of the entries. *Invariant:* sorted, disjoint and after the snapshot's index. */
  runs: Run[] = [];
  /** WAL bytes used by the live entries, which is the size of the runs. */
  bytesSinceSnapshot = 0;
  damage: string | null = null;

  constructor(readonly group: PartitionId, readonly replicaId: ReplicaId) {}

  get firstIndex(): LogIndex {
    return (this.snapshot?.index ?? 0) + 1;
  }

  /**
   * The oldest segment with a live entry, or infinity (invariant: wal-is-bounded). A damaged
   * replica needs no segment: it never runs again, and every later checkpoint records the damage.
   */
  get firstSegment(): number {
    return this.damage === null ? this.runs[0]?.segment ?? Infinity : Infinity;
  }

  markDamaged(reason: string): void {
    this.damage ??= reason;
  }

  recordEntries(
    first: number,
    last: number,
    lastTerm: Term,
    run: Omit<Run, "open" | "sizeBytes">,
  ): void {
    if (first > this.lastIndex + 1) {
      this.markDamaged(`entries ${this.lastIndex + 1}..${first - 1} are missing`);
      this.clearRuns();
    } else if (first <= this.lastIndex) this.#truncate(first);
    const sizeBytes = run.end - run.start;
    const open = this.runs.at(-1);
    if (
      open !== undefined && open.open && open.segment === run.segment && open.last === first - 1
    ) {
      open.last = last;
      open.end = run.end;
      open.sizeBytes += sizeBytes;
    } else this.runs.push({ ...run, sizeBytes, open: true });
    this.lastIndex = last;
    this.lastTerm = lastTerm;
    this.bytesSinceSnapshot += sizeBytes;
  }

  /** Discards the entries at or after `index`, which were overwritten. */
  #truncate(index: LogIndex): void {
    this.#keep(0, index - 1);
    this.closeRun();
  }

  /** Forgets the locations of the entries outside `first..last`. */
  #keep(first: LogIndex, last: LogIndex): void {
    this.runs = this.runs.filter((run) => run.last >= first && run.first <= last);
    this.bytesSinceSnapshot = 0;
    for (const run of this.runs) {
      const entryBytes = run.sizeBytes / (run.last - run.first + 1);
      run.first = Math.max(run.first, first);
      run.last = Math.min(run.last, last);
      run.sizeBytes = Math.round(entryBytes * (run.last - run.first + 1));
      this.bytesSinceSnapshot += run.sizeBytes;
    }
  }

  clearRuns(): void {
    this.runs = [];
    this.bytesSinceSnapshot = 0;
  }

  closeRun(): void {
    const run = this.runs.at(-1);
    if (run !== undefined) run.open = false;
  }

  /** Keeps the newest configuration. A replica that replays its log records older ones again. */
  recordConfiguration(configuration: RecordedConfiguration): void {
    if (configuration.index >= (this.configuration?.index ?? 0)) this.configuration = configuration;
  }

  recordSnapshot(installed: boolean, marker: SnapshotMarker): void {
    const { index, term } = marker;
    if (!installed && this.snapshot !== null && this.snapshot.index >= index) return;
    if (installed || index >= this.lastIndex) {
      this.clearRuns();
      this.lastIndex = index;
      this.lastTerm = term;
    } else this.#keep(index + 1, Infinity);
    this.snapshot = marker;
    if (installed || (this.configuration !== null && this.configuration.index <= index)) {
      this.configuration = null;
    }
  }

  /**
   * Returns the first index in `firstIndex..lastIndex` that no run covers, or 0 if there is none.
   */
  missingIndex(): LogIndex {
    let next = this.firstIndex;
    for (const run of this.runs) {
      if (run.first > next) return next;
      next = run.last + 1;
    }
    return next <= this.lastIndex ? next : 0;
  }

  view(): RecoveredGroup {
    const { group, replicaId, hardState, snapshot, configuration, firstIndex } = this;
    const { lastIndex, lastTerm, damage } = this;
    return {
      group,
      replicaId,
      hardState,
      snapshot,
      configuration,
      firstIndex,
      lastIndex,
      lastTerm,
      damage,
    };
  }
}
