// The peak rate that a link has carried without a queue, which it may keep up whatever the delay
// (invariant: foreign-queues-starve-nobody).
//
// A delay does not show whose queue it is. If a download fills a router's buffer, a delay-based
// window yields to it, as LEDBAT is meant to, and TCP then takes minutes to win its share back. But
// a link that sends no faster than before has probably not caused the delay. An import or a
// catch-up has no steady rate, so links that share a buffer do not outbid each other.
//
// If the link has narrowed instead, the queue is its own. The round trip then stays within
// `ROUND_TRIP_MS_MAX`, until the rate expires.

import { WindowedMin } from "./delay_estimator.ts";
import { DeliveryMeter, type Mark } from "./delivery_meter.ts";
import { ROUND_TRIP_MS_MAX } from "./parameters.ts";

/** Factor by which the link may exceed the rate, for bursts and to catch up after a lost packet. */
const HEADROOM = 2;
/** Period whose highest rate counts. One second of a few large writes says little about the next. */
const PEAK_WINDOW_MS = 5_000;
/** Time for which the rate holds while senders wait without a break. */
const EXPIRY_MS = 30_000;

/** The state of a link at one pong. */
export interface RateSample {
  readonly tripMs: number;
  /** Whether the round trip shows a queue. */
  readonly isLate: boolean;
  /** Whether senders wait for the window. */
  readonly isAwaited: boolean;
}

export class SteadyRate {
  readonly #meter = new DeliveryMeter();
  /** The negated rates, whose minimum is the peak. */
  readonly #negatedRates = new WindowedMin(PEAK_WINDOW_MS);
  #bytesPerMs = 0;
  /** Time of the last pong that found a queue or a waiting sender. */
  #heldUpMs = -Infinity;
  /** Time of the last pong that found no waiting sender. */
  #caughtUpMs = -Infinity;

  /** Records a pong, and returns the window that the rate needs at its round trip. */
  computeWindowBytes(pong: Mark, { tripMs, isLate, isAwaited }: RateSample): number {
    const nowMs = pong.atMs;
    const deliveredBytes = this.#meter.measureBytes(pong, ROUND_TRIP_MS_MAX);
    if (isLate || isAwaited) this.#heldUpMs = nowMs;
    if (!isAwaited) this.#caughtUpMs = nowMs;
    if (nowMs - this.#heldUpMs > ROUND_TRIP_MS_MAX) {
      this.#bytesPerMs = -this.#negatedRates.note(-deliveredBytes / ROUND_TRIP_MS_MAX, nowMs);
    } else if (nowMs - this.#caughtUpMs > EXPIRY_MS) this.#bytesPerMs = 0;
    return Math.min(HEADROOM * this.#bytesPerMs * tripMs, deliveredBytes);
  }
}
