// Decides whether the line is too narrow for every version of a prefix's keys. The proxy then
// requests only their latest states. A burst that the line carries quickly is no lag, so that
// local watches see all its changes.

import type { Clock } from "../../platform/ports.ts";
import type { Poll } from "./prefix_reader.ts";

/** Time that consecutive partial polls, or the body of one with repeated keys, take in a lag. */
const BACKLOG_MS = 1000;
/** Time on the line above which the versions of one poll, about a second's, prolong a lag. */
const HEAVY_POLL_MS = 500;
/** Time after the last sign of a lag at which the proxy requests every version again. */
const CALM_MS = 10_000;

export class LagDetector {
  readonly #clock: Clock;
  /** Length and duration of the latest run of partial polls. */
  #backlog = { length: 0, durationMs: 0 };
  /** Bandwidth of the line during the last lag. */
  #bytesPerMs = Infinity;
  #calmAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isLagging(): boolean {
    return this.#clock.monotonicMs() < this.#calmAtMs;
  }

  notePoll({ changes, partial, length, durationMs, bodyMs, latest }: Poll): void {
    const before = this.#backlog;
    const backlog = { length: before.length + length, durationMs: before.durationMs + durationMs };
    this.#backlog = partial.size > 0 ? backlog : { length: 0, durationMs: 0 };
    // Pages grow with the line's use, so the first partial one would come seconds later.
    const fillsLine = bodyMs >= BACKLOG_MS &&
      new Set(changes.map(({ key }) => key)).size < changes.length;
    const hasBacklog = fillsLine || partial.size > 0 && backlog.durationMs >= BACKLOG_MS;
    if (hasBacklog) this.#bytesPerMs = backlog.length / backlog.durationMs;
    const { droppedBytes = 0 } = latest ?? {};
    const isHeavy = droppedBytes > 0 && droppedBytes + length > HEAVY_POLL_MS * this.#bytesPerMs;
    if (hasBacklog || isHeavy) this.#calmAtMs = this.#clock.monotonicMs() + CALM_MS;
  }
}
