// Bounds the staleness of a local replica with periodic ReadIndex probes. If a probe starts at time
// T and the leader confirms index c with a quorum, then a replica that has applied c has everything
// committed before T. T comes from this node's monotonic clock, so clocks are never compared
// between nodes.
//
// A heartbeat's commit index would not be enough, because a deposed leader keeps sending heartbeats
// until its quorum check fails, while its successor commits.

import type { LogIndex } from "../../base/ids.ts";
import { STALENESS_AWAITED_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

interface StalenessTrackerDeps {
  readonly clock: Clock;
  readonly replica: { readonly appliedIndex: LogIndex };
  /** Returns the leader's applied index after a new ReadIndex, or undefined if the probe fails. */
  confirm(): Promise<LogIndex | undefined>;
}

/** Time for which probing continues after the last read with a staleness bound. */
const DEMAND_MS = 5_000;
const INTERVAL_MS_MIN = 20;
const INTERVAL_MS_MAX = 1_000;

export class StalenessTracker {
  readonly #deps: StalenessTrackerDeps;
  /** The replica has applied everything committed before this time. */
  #freshAtMs = -Infinity;
  /** Confirmed probes whose index is not applied yet, oldest first. */
  #awaited: { readonly atMs: number; readonly index: LogIndex }[] = [];
  #asking = false;
  #lastRequestedMs = -Infinity;
  #lastDemandMs = -Infinity;
  #intervalMs = INTERVAL_MS_MAX;

  constructor(deps: StalenessTrackerDeps) {
    this.#deps = deps;
  }

  /**
   * Returns an upper bound on the replica's staleness, or undefined if no probe has succeeded yet.
   */
  ageMs(): number | undefined {
    this.#settle();
    return this.#freshAtMs === -Infinity
      ? undefined
      : this.#deps.clock.monotonicMs() - this.#freshAtMs;
  }

  /**
   * Registers a reader's staleness bound, so that probes are frequent enough to meet it while the
   * leader responds.
   */
  demand(maxStalenessMs: number): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const wantedMs = Math.min(INTERVAL_MS_MAX, Math.max(INTERVAL_MS_MIN, maxStalenessMs / 3));
    // The strictest recent bound determines the interval.
    if (nowMs - this.#lastDemandMs > DEMAND_MS || wantedMs < this.#intervalMs) {
      this.#intervalMs = wantedMs;
    }
    this.#lastDemandMs = nowMs;
    this.#askIfDue(nowMs);
  }

  /** Starts a probe if one is due. Call on every tick. */
  tick(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#lastDemandMs <= DEMAND_MS) this.#askIfDue(nowMs);
  }

  #askIfDue(nowMs: number): void {
    if (this.#asking || nowMs - this.#lastRequestedMs < this.#intervalMs) return;
    this.#settle();
    if (this.#awaited.length >= STALENESS_AWAITED_MAX) return;
    this.#asking = true;
    this.#lastRequestedMs = nowMs;
    this.#deps.confirm().then((index) => {
      this.#asking = false;
      if (index !== undefined) this.#awaited.push({ atMs: nowMs, index });
      this.#settle();
    });
  }

  #settle(): void {
    if (this.#awaited.length === 0) return;
    const applied = this.#deps.replica.appliedIndex;
    while (this.#awaited.length > 0 && this.#awaited[0].index <= applied) {
      this.#freshAtMs = Math.max(this.#freshAtMs, this.#awaited.shift()!.atMs);
    }
  }
}
