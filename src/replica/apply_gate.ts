// Decides when a replica with cold values may apply its next entry. Only that replica's apply
// waits: its votes, appends and heartbeats continue.
//
// Eviction and compaction run during a wait, so a finished wait proves nothing. The replica asks
// again in the step that applies the entry (invariant: values-before-apply).

import type { LogIndex } from "../base/ids.ts";
import { VALUE_REPAIR_PATIENCE_MS } from "../base/limits.ts";
import type { Clock, TimerHandle } from "../platform/ports.ts";
import type { Entry } from "../raft/mod.ts";
import type { ColdTier } from "./cold_tier.ts";

/** Delay before a value that could not be read is tried again. A peer may have returned by then. */
const RETRY_MS = 1000;

interface GatedReplica {
  /** Yields the committed entries that wait to be applied. */
  readonly queued: () => Iterable<Entry>;
  /** Called when a wait is over. */
  resume(): void;
  /** Called each time that a value of the next entry is lost, or has been unavailable too long. */
  onUnreadable(cause: unknown): void;
}

export class ApplyGate {
  readonly #tier: ColdTier;
  readonly #clock: Clock;
  readonly #replica: GatedReplica;
  #wait: Promise<void> | undefined;
  #retry: TimerHandle | undefined;
  /** Whether the current batch has already waited for eviction. */
  #hasYielded = false;
  /** Monotonic time of the first failed fetch for the next entry. */
  #failingSinceMs: number | undefined;

  constructor(tier: ColdTier, clock: Clock, replica: GatedReplica) {
    this.#tier = tier;
    this.#clock = clock;
    this.#replica = replica;
  }

  get isWaiting(): boolean {
    return this.#wait !== undefined;
  }

  /** Returns true if a batch may start now. Otherwise starts a wait for eviction. */
  admitsBatch(): boolean {
    if (this.#hasYielded) return true;
    this.#hasYielded = true;
    return this.#admits(this.#tier.waitForEviction());
  }

  /** Returns true if `entry` may be applied now. Otherwise starts a fetch. */
  admitsEntry(entry: Entry): boolean {
    const isAdmitted = this.#admits(this.#tier.prefetch(entry, this.#replica.queued));
    if (isAdmitted) this.#failingSinceMs = undefined;
    return isAdmitted;
  }

  endBatch(appliedIndex: LogIndex): void {
    this.#hasYielded = false;
    this.#tier.applied(appliedIndex);
  }

  /** Ends the wait without an event, because the state is being replaced or the replica stops. */
  cancel(): void {
    this.#wait = this.#failingSinceMs = undefined;
    this.#retry?.cancel();
    this.#tier.cancelPrefetch();
  }

  #admits(wait: Promise<void> | undefined): boolean {
    if (wait === undefined) return true;
    this.#wait = wait;
    const resume = () => {
      if (this.#wait !== wait) return;
      this.#wait = undefined;
      this.#replica.resume();
    };
    wait.then(resume, (cause) => {
      if (this.#wait !== wait) return;
      this.#retry = this.#clock.setTimer(RETRY_MS, resume);
      const nowMs = this.#clock.monotonicMs();
      const isPatient = nowMs - (this.#failingSinceMs ??= nowMs) < VALUE_REPAIR_PATIENCE_MS;
      if (!isPatient || !this.#tier.isTransient(cause)) this.#replica.onUnreadable(cause);
    });
    return false;
  }
}
