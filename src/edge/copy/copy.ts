// The copy of one prefix as readers see it: the published contents, their age, and the rule for
// keys whose TTL has passed. New contents are on disk before they are published, so no restart
// takes back what a reader has seen.

import type { EdgeProblem } from "../../base/edge_report.ts";
import type { PartitionId } from "../../base/ids.ts";
import { AgeClock } from "../../client/cache/cache_state.ts";
import type { StaleBounds } from "../../node/service.ts";
import type { Clock, Log } from "../../platform/ports.ts";
import type { Key, RecordView } from "../../store/types.ts";
import { findShifts } from "./clock_offsets.ts";
import type { Change, Contents } from "./contents.ts";
import type { Journal } from "./journal.ts";
import { RecentChanges } from "./recent_changes.ts";

/** Time for which a partition must have failed to follow before that is an outage. */
export const OUTAGE_AFTER_MS = 5000;

export class Copy {
  readonly prefix: Key;
  readonly ages: AgeClock;
  /** The published contents and their history. Both are undefined until a first load is whole. */
  contents: Contents | undefined;
  history: RecentChanges | undefined;
  /** Why the copy does not follow, if that has lasted or needs an operator. */
  problem: EdgeProblem | undefined;
  /** Size of the contents that are being prepared. */
  pendingBytes = 0;
  /** Callback for a read that wants newer contents. */
  onDemand: () => void = () => {};
  readonly #journal: Journal;
  readonly #clock: Clock;
  /** For each partition that does not follow, the time of its first failure. */
  readonly #stalledSinceMs = new Map<PartitionId, number>();

  constructor(prefix: Key, journal: Journal, clock: Clock, log: Log) {
    this.prefix = prefix;
    this.ages = new AgeClock(() => clock.monotonicMs(), () => clock.wallMs());
    this.#journal = journal;
    this.#clock = clock;
    this.contents = journal.read(log);
    this.history = this.contents && new RecentChanges(this.contents, clock);
    this.noteStall(-Infinity);
  }

  /** Whether there is a copy, and none of its partitions is in an outage. */
  get isFollowing(): boolean {
    return this.contents !== undefined &&
      !this.#stalledSinceMs.keys().some((partition) => this.#isInOutage(partition));
  }

  /** Whether the last attempt to follow a partition has failed, however briefly. */
  get hasStalledPartition(): boolean {
    return this.#stalledSinceMs.size > 0;
  }

  /** Upper bound on the age of the oldest partition. */
  get ageMs(): number {
    const { contents } = this;
    if (contents === undefined) return Infinity;
    return Math.max(
      ...contents.applied.keys().map((partition) => this.measureAgeMs(contents, partition)),
    );
  }

  /** Returns an upper bound on a partition's age, which is infinite after a restart. */
  measureAgeMs({ confirmed }: Contents, partition: PartitionId): number {
    const since = confirmed.get(partition);
    return since === undefined ? Infinity : this.ages.since(since);
  }

  /** Returns whether a partition meets a read's bounds. Asks for a poll if it is marginal. */
  meets(contents: Contents, partition: PartitionId, bounds: StaleBounds): boolean {
    const { maxStalenessMs = Infinity, minApplied = 0 } = bounds;
    const ageMs = maxStalenessMs === Infinity ? 0 : this.measureAgeMs(contents, partition);
    const isReached = contents.applied.get(partition)! >= minApplied;
    if (!isReached || ageMs > maxStalenessMs / 2) this.onDemand();
    return isReached && ageMs <= maxStalenessMs;
  }

  /**
   * Returns whether readers see a record. While its partition follows, only home's events expire
   * it, because a lease may have been renewed. In an outage, the local clock hides it.
   */
  shows(contents: Contents, { key, expiresAtMs }: RecordView, nowMs: number): boolean {
    return expiresAtMs === undefined || expiresAtMs > nowMs ||
      !this.#isInOutage(contents.partitionOf(key));
  }

  /** Returns the record of a key, if readers see one. */
  find(contents: Contents, key: Key, nowMs: number): RecordView | undefined {
    const record = contents.records.get(key);
    return record && this.shows(contents, record, nowMs) ? record : undefined;
  }

  /** Records that the partitions have failed to follow. */
  noteStall(sinceMs = this.#clock.monotonicMs()): void {
    for (const partition of this.contents?.applied.keys() ?? []) {
      if (!this.#stalledSinceMs.has(partition)) this.#stalledSinceMs.set(partition, sinceMs);
    }
  }

  /**
   * Stores `next`, and publishes it. `changes` lead to it from the current contents, and are
   * undefined if they are not known. `skipped` are the partitions that home could not read. Rejects with
   * `DiskError`.
   */
  async publish(
    next: Contents,
    changes: readonly Change[] | undefined,
    skipped: readonly PartitionId[],
  ): Promise<void> {
    const offsetsMs = this.contents?.clockOffsetsMs;
    const needsRewrite = changes === undefined || next.clockOffsetsMs !== offsetsMs;
    const hasAdvanced = needsRewrite ||
      next.applied.entries().some(([partition, index]) =>
        index !== this.contents!.applied.get(partition)
      );
    // After a failed write, only another write shows that the disk works again.
    if (hasAdvanced || this.problem === "disk-full") {
      await this.#journal.store(next, needsRewrite ? undefined : changes);
    }
    this.contents = next;
    this.noteStall();
    for (const partition of this.#stalledSinceMs.keys()) {
      if (!skipped.includes(partition)) this.#stalledSinceMs.delete(partition);
    }
    if (changes !== undefined) {
      if (needsRewrite) this.history!.shiftDeadlines(findShifts(offsetsMs!, next.clockOffsetsMs));
      return this.history!.add(next, changes);
    }
    this.history?.close();
    this.history = new RecentChanges(next, this.#clock);
  }

  #isInOutage(partition: PartitionId): boolean {
    const sinceMs = this.#stalledSinceMs.get(partition);
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs >= OUTAGE_AFTER_MS;
  }
}
