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
  /** WAL bytes used by the entries after the snapshot. An estimate after a truncation. */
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

  recordEntries(first: number, last: number, lastTerm: Term, run: Omit<Run, "open">): void {
    if (first > this.lastIndex + 1) {
      this.markDamaged(`entries ${this.lastIndex + 1}..${first - 1} are missing`);
      this.runs = [];
    } else if (first <= this.lastIndex) this.#truncate(first);
    if (first <= this.firstIndex) this.bytesSinceSnapshot = 0;
    const open = this.runs.at(-1);
    if (
      open !== undefined && open.open && open.segment === run.segment && open.last === first - 1
    ) {
      open.last = last;
      open.end = run.end;
    } else this.runs.push({ ...run, open: true });
    this.lastIndex = last;
    this.lastTerm = lastTerm;
    this.bytesSinceSnapshot += run.end - run.start;
  }

  /** Discards the entries at or after `index`, which were overwritten. */
  #truncate(index: LogIndex): void {
    while (this.runs.length > 0 && this.runs[this.runs.length - 1].first >= index) this.runs.pop();
    const run = this.runs.at(-1);
    if (run === undefined) return;
    if (run.last >= index) run.last = index - 1;
    run.open = false;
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
      this.runs = [];
      this.lastIndex = index;
      this.lastTerm = term;
      this.bytesSinceSnapshot = 0;
    } else {
      const keptShare = (this.lastIndex - index) / (this.lastIndex - this.firstIndex + 1);
      this.bytesSinceSnapshot = Math.round(this.bytesSinceSnapshot * keptShare);
      while (this.runs.length > 0 && this.runs[0].last <= index) this.runs.shift();
      if (this.runs.length > 0) this.runs[0].first = Math.max(this.runs[0].first, index + 1);
    }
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
