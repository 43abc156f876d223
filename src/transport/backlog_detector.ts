// Detects a standing queue on a link, as CoDel does: every pong of an interval has found a long
// queue. A pause of either process makes only the next pongs late, so it does not count.
//
// A link within a data centre has no window until then, because its delays normally come from a
// busy process, which a window would slow down further.

import { BACKLOG_MS } from "./parameters.ts";

/** Time for which a window outlasts its last use, so that the next burst meets it too. */
const PACED_MS = 60_000;

/** The state of a link at one pong. */
export interface QueueSample {
  /** Time for which new data would wait. */
  readonly queueMs: number;
  /** Whether senders wait for the window. */
  readonly isAwaited: boolean;
  /** Whether either end lacks CPU time, which explains a queue as well. */
  readonly lacksCpu: boolean;
  /** Whether either end has declared the link narrow, so that no backlog needs to form first. */
  readonly isNarrow: boolean;
}

export class BacklogDetector {
  #sampledMs = 0;
  /** Time since which every sample has shown a long queue. */
  #longSinceMs = Infinity;
  #pacedUntilMs = -Infinity;

  get hasBacklog(): boolean {
    return this.#sampledMs - this.#longSinceMs >= BACKLOG_MS;
  }

  /** Whether the link has had a backlog, and has not been wide enough for long since. */
  get needsWindow(): boolean {
    return this.#sampledMs < this.#pacedUntilMs;
  }

  note({ queueMs, isAwaited, lacksCpu, isNarrow }: QueueSample, nowMs: number): void {
    this.#sampledMs = nowMs;
    const isLong = queueMs > BACKLOG_MS && !lacksCpu;
    this.#longSinceMs = isLong ? Math.min(this.#longSinceMs, nowMs) : Infinity;
    const isWindowFull = this.needsWindow && isAwaited && !lacksCpu;
    if (this.hasBacklog || isWindowFull || isNarrow) this.#pacedUntilMs = nowMs + PACED_MS;
  }
}
