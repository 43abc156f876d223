// Decides when a replica may apply its next entry, which may need cold values or precomputation
// first. Only that replica's apply waits: its votes, appends and heartbeats continue.
//
// Eviction and compaction run during a wait, so the values may be cold again when it ends. The
// replica repeats the check in the step that applies the entry (invariant: values-before-apply).

import type { LogIndex } from "../base/ids.ts";
import { VALUE_REPAIR_WAIT_MS_MAX } from "../base/limits.ts";
import type { Clock, TimerHandle } from "../platform/ports.ts";
import type { Entry } from "../raft/mod.ts";
import type { ColdTier } from "./cold_tier.ts";

/** Delay before a failed read is retried. A peer may have become available in the meantime. */
const RETRY_MS = 1000;

interface GatedReplica {
  /** Yields the committed entries that are not yet applied. */
  readonly queued: () => Iterable<Entry>;
  /** Implements `StateMachine.precompute`. */
  precompute(data: Uint8Array): Iterator<void> | undefined;
  /** Called when a wait ends. */
  resume(): void;
  /** Called after each failed fetch, if the value is lost or its repair has timed out. */
  onUnreadable(cause: unknown): void;
}

export class ApplyGate {
  readonly #tier: ColdTier;
  readonly #clock: Clock;
  readonly #replica: GatedReplica;
  #wait: Promise<void> | undefined;
  #retry: TimerHandle | undefined;
  /** Whether the current batch has already waited for eviction. */
  #hasWaitedForEviction = false;
  /** Monotonic time of the first failed fetch for the next entry. */
  #failingSinceMs: number | undefined;
  /** Index of the entry whose precomputation has started, and its steps until they have ended. */
  #precomputedIndex: LogIndex = 0;
  #steps: Iterator<void> | undefined;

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
    if (this.#hasWaitedForEviction) return true;
    this.#hasWaitedForEviction = true;
    return this.#admits(this.#tier.waitForEviction());
  }

  /** Runs one step of the entry's precomputation. Returns true if none is left. */
  isPrecomputed({ index, data }: Entry): boolean {
    if (index !== this.#precomputedIndex) this.#steps = this.#replica.precompute(data);
    this.#precomputedIndex = index;
    if (this.#steps === undefined) return true;
    if (this.#steps.next().done) this.#steps = undefined;
    return this.#admits(new Promise((resolve) => this.#clock.defer(resolve)));
  }

  /** Returns true if `entry` may be applied now. Otherwise starts a fetch. */
  admitsEntry(entry: Entry): boolean {
    const isAdmitted = this.#admits(this.#tier.prefetch(entry, this.#replica.queued));
    if (isAdmitted) this.#failingSinceMs = undefined;
    return isAdmitted;
  }

  endBatch(appliedIndex: LogIndex): void {
    this.#hasWaitedForEviction = false;
    this.#tier.applied(appliedIndex);
  }

  /** Cancels the wait without calling `resume`, because a snapshot loads or the replica stops. */
  cancel(): void {
    this.#wait = this.#failingSinceMs = undefined;
    this.#steps = undefined;
    this.#precomputedIndex = 0;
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
      const mayAwaitRepair = nowMs - (this.#failingSinceMs ??= nowMs) < VALUE_REPAIR_WAIT_MS_MAX;
      if (!mayAwaitRepair || !this.#tier.isTransient(cause)) this.#replica.onUnreadable(cause);
    });
    return false;
  }
}
