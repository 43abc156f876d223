// Write barrier for the consistent-cut protocol (`cuts/consistent_cut.ts`; invariant:
// consistent-cut).
//
// While the barrier is up, the leader queues new writes in order, rejects prepares and skips its
// internal proposals. Commits and aborts of prepared transactions still pass, so the partition
// drains. A timer always lowers the barrier, even if the cut's coordinator fails, and a cooldown
// keeps repeated cuts from starving writes. Cuts that meet the barrier or its cooldown wait, and
// all share the next barrier.

import { registerGauges } from "../../base/gauges.ts";
import { assert } from "../../base/assert.ts";
import {
  CUTS_WAITING_MAX,
  DISTANT_WRITE_BARRIER_MS_MAX,
  WRITE_BARRIER_MS_MAX,
} from "../../base/limits.ts";
import type { CutProbe } from "../api/api_types.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Applied, Store } from "../../store/mod.ts";

interface WriteBarrierDeps {
  readonly clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly replica: Pick<Replica<Applied>, "appliedIndex" | "core" | "pendingProposals">;
  readonly store: Pick<Store, "transactions">;
}

interface BeginOptions extends Pick<CutProbe, "waitMs" | "joins" | "isTurn"> {
  /** The deadline of the cut's request, after which round 2 is unlikely to arrive. */
  readonly deadlineMs?: number;
}

/** A cut that waits for its turn. */
interface WaitingCut {
  readonly start: () => void;
  readonly giveUp: () => void;
}

/** Interval between checks of whether the partition has drained. */
const CHECK_INTERVAL_MS = 1;
/** Minimum cooldown between two barriers. */
const COOLDOWN_MS_MIN = 50;
/** Minimum cooldown as a multiple of the previous barrier's duration. */
const COOLDOWN_FACTOR = 3;

export class WriteBarrier {
  readonly #deps: WriteBarrierDeps;
  /** The cut attempts that hold the barrier, with the timers that end their holds. */
  readonly #holders = new Map<string, TimerHandle>();
  /** The queued writes in their order of arrival, with the timers for their deadlines. */
  #waiting = new Map<() => void, TimerHandle | undefined>();
  readonly #waitingCuts = new Set<WaitingCut>();
  #cooldown: TimerHandle | undefined;
  #startedMs = 0;
  /** The time by which the timers of all holds are due. */
  #dueMs = 0;
  #latest = { raisedMs: -Infinity, durationMs: 0 };
  #nextMs = -Infinity;

  constructor(deps: WriteBarrierDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, {
      "write barriers": () => this.#holders.size + this.#waitingCuts.size,
    });
  }

  get isActive(): boolean {
    return this.#holders.size > 0;
  }

  /** The time for which the barrier has been up. It is meaningful only while `isActive`. */
  get ageMs(): number {
    return this.#deps.clock.monotonicMs() - this.#startedMs;
  }

  /** The monotonic time of the latest hold, and the duration that its cut asked for. */
  get latest(): { readonly raisedMs: number; readonly durationMs: number } {
    return this.#latest;
  }

  /**
   * Raises the barrier for at most `durationMs`. `done` runs once: with true in the synchronous
   * step in which the partition is found drained, or with false if the barrier is lowered first or
   * cannot be raised within `waitMs`. The wait and the hold end by `deadlineMs`. A longer hold
   * would only pause writes and lengthen the cooldown for other cuts. With `isTurn`, `done` does
   * not wait for the partition to drain.
   */
  begin(
    id: string,
    durationMs: number,
    done: (isStill: boolean) => void,
    { waitMs = 0, joins = false, isTurn = false, deadlineMs = Infinity }: BeginOptions = {},
  ): void {
    const { clock } = this.#deps;
    const isFree = this.#waitingCuts.size === 0 && clock.monotonicMs() >= this.#nextMs;
    const raise = (): void => {
      const leftMs = deadlineMs - clock.monotonicMs();
      if (leftMs <= 0) return done(false);
      const hold = this.#raise(id, Math.min(durationMs, leftMs));
      if (isTurn) done(true);
      else this.#awaitDrain(id, hold, done);
    };
    if (this.isActive ? joins : isFree) return raise();
    if (waitMs <= 0 || this.#waitingCuts.size >= CUTS_WAITING_MAX) return done(false);
    const leave = () => {
      timer.cancel();
      this.#waitingCuts.delete(cut);
    };
    const cut: WaitingCut = {
      start: () => (leave(), raise()),
      giveUp: () => (leave(), done(false)),
    };
    // The search for a leader may have used up most of the time that `waitMs` was based on.
    const leftMs = Math.max(0, deadlineMs - clock.monotonicMs());
    const timer = clock.setTimer(Math.min(waitMs, leftMs), cut.giveUp);
    this.#waitingCuts.add(cut);
    this.#awaitCooldown();
  }

  /** Starts the waiting cuts when the cooldown ends. */
  #awaitCooldown(): void {
    const { clock } = this.#deps;
    this.#cooldown?.cancel();
    if (this.isActive || this.#waitingCuts.size === 0) return;
    this.#cooldown = clock.setTimer(Math.max(0, this.#nextMs - clock.monotonicMs()), () => {
      for (const cut of [...this.#waitingCuts]) cut.start();
    });
  }

  /** Adds or replaces the hold of a cut, and returns the timer that ends it. */
  #raise(id: string, durationMs: number): TimerHandle {
    const { clock } = this.#deps;
    this.#cooldown?.cancel();
    const nowMs = clock.monotonicMs();
    if (!this.isActive) this.#startedMs = this.#dueMs = nowMs;
    this.#latest = { raisedMs: nowMs, durationMs };
    // The bound counts from the start of the barrier, so cuts that join it cannot keep it up.
    const boundMs = Math.min(
      Math.max(durationMs, WRITE_BARRIER_MS_MAX),
      DISTANT_WRITE_BARRIER_MS_MAX,
    );
    const leftMs = Math.max(0, this.#startedMs + boundMs - nowMs);
    const holdMs = Math.min(durationMs, leftMs);
    // A hold may join an overdue barrier before its timer runs.
    this.#dueMs = Math.max(this.#dueMs, Math.min(nowMs, this.#dueMs) + holdMs);
    const timer = clock.setTimer(holdMs, () => this.end(id));
    this.#holders.get(id)?.cancel();
    this.#holders.set(id, timer);
    return timer;
  }

  #awaitDrain(id: string, hold: TimerHandle, done: (isStill: boolean) => void): void {
    if (this.#holders.get(id) !== hold) return done(false);
    if (this.#isDrained) return done(true);
    this.#deps.clock.setTimer(CHECK_INTERVAL_MS, () => this.#awaitDrain(id, hold, done));
  }

  /**
   * Whether the partition is drained: every proposal is applied, and no transaction is prepared.
   */
  get #isDrained(): boolean {
    const { replica, store } = this.#deps;
    return replica.pendingProposals === 0 && replica.core.lastIndex === replica.appliedIndex &&
      store.transactions.preparedCount === 0;
  }

  /** Queues `write` to run when the barrier is lowered, or calls `expire` at its deadline. */
  enqueue(write: () => void, deadlineMs: number, expire: () => void): void {
    assert(this.isActive, "only a raised barrier ever runs its queued writes");
    const { clock } = this.#deps;
    const leftMs = Math.max(0, deadlineMs - clock.monotonicMs());
    // A deadline that no barrier can reach needs no timer.
    const timer = leftMs > DISTANT_WRITE_BARRIER_MS_MAX ? undefined : clock.setTimer(leftMs, () => {
      this.#waiting.delete(write);
      expire();
    });
    this.#waiting.set(write, timer);
  }

  /**
   * Ends a cut's hold, or by default all holds. After the last hold, it lowers the barrier and runs
   * the queued writes.
   */
  end(id?: string): void {
    if (id === undefined) return [...this.#holders.keys()].forEach((cutId) => this.end(cutId));
    this.#holders.get(id)?.cancel();
    if (!this.#holders.delete(id) || this.isActive) return;
    const nowMs = this.#deps.clock.monotonicMs();
    // A process that hangs lowers the barrier late, which is no reason to keep other cuts away.
    const heldMs = Math.min(nowMs, this.#dueMs) - this.#startedMs;
    this.#nextMs = nowMs + Math.max(COOLDOWN_MS_MIN, COOLDOWN_FACTOR * heldMs);
    const waiting = this.#waiting;
    this.#waiting = new Map();
    for (const [write, timer] of waiting) {
      timer?.cancel();
      write();
    }
    this.#awaitCooldown();
  }

  /** Fails the waiting cuts and lowers the barrier. Call when the replica's role changes. */
  reset(): void {
    for (const cut of this.#waitingCuts) cut.giveUp();
    this.end();
  }
}
