// Write barrier for the consistent-cut protocol (`routing/consistent_cut.ts`; invariant: consistent-cut).
//
// While the barrier is up, the leader queues new writes in order, rejects prepares and skips its
// internal proposals. Commits and aborts of prepared transactions still pass, so the partition
// drains. A timer always lowers the barrier, even if the cut's coordinator fails, and a cooldown
// keeps repeated cuts from starving writes.

import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Applied, Store } from "../../store/mod.ts";

interface StandstillDeps {
  readonly clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly replica: Pick<Replica<Applied>, "appliedIndex" | "core" | "pendingProposals">;
  readonly store: Pick<Store, "transactions">;
}

/** Interval between checks of whether the partition has drained. */
const LOOK_INTERVAL_MS = 1;
/** Minimum cooldown between two barriers. */
const COOLDOWN_MS_MIN = 50;
/** Minimum cooldown as a multiple of the previous barrier's duration. */
const COOLDOWN_FACTOR = 3;

export class WriteBarrier {
  readonly #deps: StandstillDeps;
  /** ID of the cut attempt that holds the barrier, if it is up. */
  #id: string | undefined;
  #timer: TimerHandle | undefined;
  #waiting: (() => void)[] = [];
  #startedMs = 0;
  #nextMs = -Infinity;

  constructor(deps: StandstillDeps) {
    this.#deps = deps;
  }

  get isActive(): boolean {
    return this.#id !== undefined;
  }

  /**
   * Raises the barrier for at most `durationMs`. `settle` runs once: with true in the synchronous
   * step in which the partition is found drained, or with false if the barrier is lowered first, is
   * already up or is in its cooldown.
   */
  begin(id: string, durationMs: number, settle: (isStill: boolean) => void): void {
    const { clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (this.isActive || nowMs < this.#nextMs) return settle(false);
    this.#startedMs = nowMs;
    this.#id = id;
    this.#timer = clock.setTimer(durationMs, () => this.end());
    const look = () => {
      if (this.#id !== id) return settle(false);
      if (this.#isDrained) return settle(true);
      clock.setTimer(LOOK_INTERVAL_MS, look);
    };
    look();
  }

  /**
   * Whether the partition is drained: every proposal is applied, and no transaction is prepared.
   */
  get #isDrained(): boolean {
    const { replica, store } = this.#deps;
    return replica.pendingProposals === 0 && replica.core.lastIndex === replica.appliedIndex &&
      store.transactions.preparedCount === 0;
  }

  /** Queues `write` to run when the barrier is lowered. */
  enqueue(write: () => void): void {
    this.#waiting.push(write);
  }

  /**
   * Lowers the barrier and runs the queued writes. If `id` is given, it must match the barrier's
   * holder.
   */
  end(id = this.#id): void {
    if (!this.isActive || id !== this.#id) return;
    this.#id = undefined;
    this.#timer?.cancel();
    const nowMs = this.#deps.clock.monotonicMs();
    this.#nextMs = nowMs + Math.max(COOLDOWN_MS_MIN, COOLDOWN_FACTOR * (nowMs - this.#startedMs));
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const write of waiting) write();
  }
}
