// Read barrier for expiry (invariant: reads-await-expiry). Only an entry advances the state's time,
// so a key outlives its deadline until the next one commits. That is long after an election or a
// pause. A read of such an overdue key waits while the leader logs the time. If the leader cannot
// commit, the wait ends, and only a read that would return an overdue key fails.

import { registerGauges } from "../../base/gauges.ts";
import { EXPIRY_BARRIER_KEYS_MAX, SCAN_EXAMINED_MAX } from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { ReadOutcome } from "../../replica/reads.ts";
import type { Key, Store } from "../../store/mod.ts";
import type { PartitionTime } from "../../time/partition_time.ts";
import type { Failure } from "../api/api_types.ts";
import { failure } from "../api/errors.ts";
import type { Proposer } from "./proposer.ts";
import { type ReadScope, scopeKey } from "./read_scope.ts";

/** Longest wait. A leader that cannot commit, because most disks hang, must still serve other keys. */
const WAIT_MS_MAX = 2000;
/** Time without a commit after which the leader counts as stalled. A read with less time fails. */
const STALL_MS_MIN = 250;
/** Delay after a rejected proposal, for example during a consistent cut. */
const RETRY_MS = 10;

const NOT_EXPIRED = failure(
  "unavailable",
  "none",
  "a key's expiry is due, but no quorum has stored it: check the disks",
);

/** Result of a wait. It is `stalled` if the leader has proved unable to commit. */
export type ExpiryOutcome = ReadOutcome | "stalled";

interface ExpiryBarrierDeps {
  readonly clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly store: Pick<
    Store,
    "timeMs" | "nextExpiryMs" | "metadata" | "due" | "hasLeases" | "page"
  >;
  readonly time: Pick<PartitionTime, "isLeading" | "shownMs" | "omitsSleep" | "isStale">;
  readonly proposer: Pick<Proposer, "proposeOwn">;
}

export class ExpiryBarrier {
  readonly #deps: ExpiryBarrierDeps;
  /** The waiting reads, each with the timer that ends its wait. */
  readonly #waiting = new Map<() => void, TimerHandle>();
  /** Whether a `time` proposal is in flight, or about to be repeated. */
  #isLogging = false;
  /** The state's time when a read last waited, and since when reads have waited for it to move. */
  #stall = { stateMs: -1, sinceMs: 0 };

  constructor(deps: ExpiryBarrierDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "reads that await an expiry": () => this.#waiting.size });
  }

  /** Whether the leader has yet to log a sleep, so that any expiry may have passed. */
  get #omitsSleep(): boolean {
    return this.#deps.time.isLeading && this.#deps.time.omitsSleep;
  }

  /** The time up to which a read that starts now must see every expiry. */
  get nowMs(): number {
    return this.#omitsSleep ? Number.MAX_SAFE_INTEGER : this.#deps.time.shownMs();
  }

  /** Returns whether the scope may hold a key that is live although its deadline has passed. */
  hasOverdueKey({ keys, ranges, usesTime }: ReadScope, startMs?: number): boolean {
    const { store, time } = this.#deps;
    if (usesTime && time.isLeading && time.isStale) return true;
    const nextMs = store.nextExpiryMs();
    if (nextMs === undefined) return false;
    const nowMs = startMs ?? this.nowMs;
    if (nextMs > nowMs || store.timeMs >= nowMs) return false;
    const isOverdue = (dueMs = Infinity) => dueMs > store.timeMs && dueMs <= nowMs;
    if (keys.some((key) => isOverdue(store.metadata(key)?.expiresAtMs))) return true;
    if (ranges.length === 0) return false;
    // The keys of a lease are not indexed by their deadline.
    if (store.hasLeases) return true;
    return store.due(nowMs).some(({ key, expiresAtMs }, visited) =>
      visited === EXPIRY_BARRIER_KEYS_MAX ||
      isOverdue(expiresAtMs) &&
        ranges.some(({ start, end }) => key >= start && (end === undefined || key < end))
    );
  }

  /**
   * Returns the failure of a stalled read that would return a key that was overdue at `startMs`.
   * The failure names the overdue keys. Of a range, it names the first, unless that is too far to
   * find.
   */
  checkStalled({ keys, ranges }: ReadScope, startMs: number): Failure | undefined {
    const { store } = this.#deps;
    const isOverdue = (key: Key) => this.hasOverdueKey(scopeKey(key), startMs);
    const overdue = keys.filter(isOverdue);
    if (overdue.length > 0) return { ...NOT_EXPIRED, keys: overdue };
    for (const range of ranges) {
      if (!this.hasOverdueKey({ keys: [], ranges: [range] }, startMs)) continue;
      const { start, end, limit = SCAN_EXAMINED_MAX, reverse = false, want = "count" } = range;
      // A count, like a comparison of a range, depends on keys that it does not return.
      const isListing = want !== "count";
      const sizeBytesMax = isListing ? range.sizeBytesMax! : Infinity;
      const query = { start, end, limit, reverse, sizeBytesMax };
      const { records, resume } = store.page({ ...query, want: isListing ? want : "keys" }, "pass");
      const first = records.find(({ key }) => isOverdue(key));
      if (first !== undefined) return { ...NOT_EXPIRED, keys: [first.key] };
      const isComplete = isListing || resume === undefined || records.length === range.limit;
      if (!isComplete) return NOT_EXPIRED;
    }
    return undefined;
  }

  /** Returns the overdue keys for a read that must not wait, and starts to log the time. */
  findOverdue(keys: readonly Key[], deadlineMs: number): readonly Key[] | undefined {
    if (!this.hasOverdueKey({ keys, ranges: [] })) return undefined;
    const overdue = keys.filter((key) => this.hasOverdueKey(scopeKey(key)));
    this.wait(deadlineMs, () => {});
    return overdue;
  }

  /**
   * Calls `resume` with `ready` once the state has reached the current time, or with `stalled`.
   * It gets `timeout` if the deadline comes before both.
   */
  wait(deadlineMs: number, resume: (outcome: ExpiryOutcome) => void): void {
    const { clock, store, time } = this.#deps;
    if (!time.isLeading) return resume("not-leader");
    const release = (outcome: ExpiryOutcome = "ready") => {
      this.#waiting.get(release)?.cancel();
      if (this.#waiting.delete(release)) resume(time.isLeading ? outcome : "not-leader");
    };
    const nowMs = clock.monotonicMs();
    const leftMs = Math.max(0, deadlineMs - nowMs);
    if (this.#stall.stateMs !== store.timeMs) {
      this.#stall = { stateMs: store.timeMs, sinceMs: nowMs };
    }
    const untilStallMs = this.#stall.sinceMs + STALL_MS_MIN - nowMs;
    const waitMs = Math.max(Math.min(WAIT_MS_MAX, leftMs / 2), untilStallMs);
    // A time that omits a sleep may be hours old, so no read settles for it.
    const timer = waitMs > leftMs || this.#omitsSleep
      ? clock.setTimer(leftMs, () => release("timeout"))
      : clock.setTimer(waitMs, () => release("stalled"));
    this.#waiting.set(release, timer);
    if (!this.#isLogging) this.#logTime();
  }

  #logTime(): void {
    const { clock, proposer, time } = this.#deps;
    // A read that arrives later may meet a deadline after this entry's timestamp.
    const covered = [...this.#waiting.keys()];
    this.#isLogging = covered.length > 0;
    if (!this.#isLogging) return;
    proposer.proposeOwn({ kind: "time" }, (result) => {
      if (result !== undefined || !time.isLeading) { for (const release of covered) release(); }
      if (result !== undefined) this.#logTime();
      else clock.setTimer(RETRY_MS, () => this.#logTime());
    });
  }
}
