// Adaptive batching policy: decides how long a batch of proposals lingers before it is proposed.
//
// Each batch costs every replica a write, a sync and two messages, regardless of its size. Without
// lingering, closed-loop clients split into two alternating groups, which doubles that cost. The
// policy therefore estimates the number of concurrent clients and waits for them:
//
// 1. While an earlier batch is uncommitted, wait for up to `COMMIT_MS_MAX`.
// 2. After it commits, wait for up to `LINGER_MS_MAX` for its clients to send their next requests.
// 3. While event loop iterations keep delivering requests, extend that wait to
//    `EXTENDED_LINGER_MS_MAX`.
//
// The batch is sent as soon as it is full. Open-loop clients do not return on cue, so expired
// lingers lower the threshold for a full batch.
//
// Measured gain: 1.3 times the puts with 8 in flight, and 1.1 times with 64, on one partition.

import type { Clock, TimerHandle } from "../../platform/ports.ts";
import {
  COMMIT_MS_MAX,
  EMPTY_ROUNDS,
  EXPIRED_LINGERS_MAX,
  EXTENDED_LINGER_MS_MAX,
  FEW_CLIENTS,
  FULL_FRACTION,
  FULL_MAX,
  LENIENT_BATCHES,
  LINGER_MS_MAX,
  OPEN_LOOP_FULL_FRACTION,
} from "./tuning.ts";

/** Sentinel delay that means the next event loop iteration. No real duration is this small. */
export const NEXT_ROUND_MS = Number.MIN_VALUE;

/** Schedules `ask` after a delay returned by {@linkcode AdaptiveBatchPolicy.lingerMs}. */
export function afterLinger(
  clock: Pick<Clock, "defer" | "setTimer">,
  holdMs: number,
  ask: () => void,
): TimerHandle {
  if (holdMs === NEXT_ROUND_MS) return clock.defer(ask);
  // Round up, because a fraction of a millisecond may not advance the clock.
  return clock.setTimer(Math.ceil(holdMs), ask);
}

export class AdaptiveBatchPolicy {
  /** Estimated number of concurrent clients, based on recent queued and uncommitted proposals. */
  #clients = 0;
  /** Number of expired lingers since a batch last included all clients. */
  #expiredLingers = 0;
  /** Number of remaining batches with a lowered threshold. */
  #lenient = 0;
  /** Time at which the current batch started lingering, or undefined. */
  #sinceMs: number | undefined;
  /** Time since which the batch has lingered with no earlier batch uncommitted, or undefined. */
  #idleSinceMs: number | undefined;
  /** Queue length at the previous check. Growth resets `#roundsLeft` to `EMPTY_ROUNDS`. */
  #seen = 0;
  #roundsLeft = 0;

  /**
   * Returns true if a batch of `queued` proposals would gain nothing from a short wait. `waiting`
   * is the number of uncommitted proposals. With many clients, more requests are always imminent.
   */
  isFull(queued: number, waiting: number): boolean {
    this.#clients = Math.max(this.#clients, queued + waiting);
    return queued >= FULL_MAX || this.#clients <= FEW_CLIENTS && queued >= this.#clients;
  }

  /**
   * Returns 0 if the `queued` proposals (at least one) should be proposed now, and otherwise a
   * delay for {@linkcode afterLinger}. `waiting` is the number of uncommitted proposals. The caller
   * should call again earlier if more proposals arrive or all earlier proposals commit.
   */
  lingerMs(queued: number, waiting: number, nowMs: number): number {
    this.#clients = Math.max(this.#clients, queued + waiting);
    if (queued >= Math.min(FULL_MAX, this.#full())) {
      if (this.#lenient === 0) this.#expiredLingers = 0;
      return 0;
    }
    this.#sinceMs ??= nowMs;
    if (waiting > 0) {
      this.#idleSinceMs = undefined;
      return Math.max(0, this.#sinceMs + COMMIT_MS_MAX - nowMs);
    }
    if (this.#idleSinceMs === undefined || queued > this.#seen) this.#roundsLeft = EMPTY_ROUNDS;
    this.#idleSinceMs ??= nowMs;
    this.#seen = queued;
    const idleMs = nowMs - this.#idleSinceMs;
    if (idleMs < LINGER_MS_MAX) return LINGER_MS_MAX - idleMs;
    if (idleMs < EXTENDED_LINGER_MS_MAX && this.#roundsLeft-- > 0) return NEXT_ROUND_MS;
    // The linger expired, so some clients have left or slowed down.
    this.#clients = (this.#clients + queued) / 2;
    this.#expiredLingers++;
    // Do not extend a lenient period, so that a batch periodically tests whether the clients are
    // back.
    if (
      this.#lenient === 0 &&
      (this.#clients <= FEW_CLIENTS || this.#expiredLingers >= EXPIRED_LINGERS_MAX)
    ) {
      this.#lenient = LENIENT_BATCHES;
    }
    return 0;
  }

  /** Returns the number of proposals that makes a batch full. */
  #full(): number {
    const clients = this.#clients;
    if (this.#lenient === 0) {
      return clients <= FEW_CLIENTS ? Math.round(clients) : Math.floor(clients * FULL_FRACTION);
    }
    return Math.floor(
      clients *
        (this.#expiredLingers < EXPIRED_LINGERS_MAX ? FULL_FRACTION : OPEN_LOOP_FULL_FRACTION),
    );
  }

  /** Records that a batch was proposed. */
  taken(): void {
    if (this.#lenient > 0) this.#lenient--;
    this.#sinceMs = undefined;
    this.#idleSinceMs = undefined;
  }
}
