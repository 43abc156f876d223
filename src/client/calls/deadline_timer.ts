// Multiplexes all of a client's deadlines onto one timer, which runs only while a deadline is
// pending. A timer per request would cost more than the rest of the client's bookkeeping.

import { isRequestScoped } from "./request_scope.ts";
import { onAbort } from "./on_abort.ts";
import { IntrusiveList, ListNode } from "./intrusive_list.ts";

/**
 * Maximum timer delay. It bounds how long the timer keeps the process alive after a cancellation.
 */
const STEP_MS_MAX = 100;

/** A pending deadline. `atMs` is on the `performance.now()` clock. */
export class Deadline extends ListNode {
  readonly atMs: number;
  readonly ring: () => void;
  isCancelled = false;

  constructor(atMs: number, ring: () => void) {
    super();
    this.atMs = atMs;
    this.ring = ring;
  }
}

/** Set of deadlines. Each callback runs once, at its deadline, unless it is cancelled first. */
export class DeadlineTimer {
  readonly #pending = new IntrusiveList<Deadline>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerAtMs = Infinity;
  /** Whether each deadline needs a timer of its own request (see `request_scope.ts`). */
  readonly #isScoped = isRequestScoped();

  set(atMs: number, ring: () => void): Deadline {
    const deadline = new Deadline(atMs, ring);
    if (this.#isScoped) this.#scheduleAlone(deadline);
    else {
      this.#pending.add(deadline);
      if (atMs < this.#timerAtMs) this.#schedule(atMs);
    }
    return deadline;
  }

  /** Polls a deadline's flag, because the request that cancels it may not own its timer. */
  #scheduleAlone(deadline: Deadline): void {
    setTimeout(() => {
      if (deadline.isCancelled) return;
      if (deadline.atMs > performance.now()) this.#scheduleAlone(deadline);
      else deadline.ring();
    }, Math.min(Math.max(1, Math.ceil(deadline.atMs - performance.now())), STEP_MS_MAX));
  }

  cancel(deadline: Deadline): void {
    // Leave the timer running, as another call usually follows. It stops at its next step if idle.
    this.#pending.remove(deadline);
    deadline.isCancelled = true;
  }

  /** Calls `stop` at `atMs` or at a later abort. Returns a function that cancels both. */
  limit(atMs: number, signal: AbortSignal | undefined, stop: () => void): () => void {
    const deadline = this.set(atMs, stop);
    const forget = signal && !signal.aborted ? onAbort(signal, stop) : undefined;
    return () => {
      this.cancel(deadline);
      forget?.();
    };
  }

  /** Resolves after `durationMs`, or as soon as `signal` aborts. */
  sleep(durationMs: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.limit(performance.now() + durationMs, signal, () => {
        cancel();
        resolve();
      });
    });
  }

  /** Stops the timer immediately if no deadline is pending. */
  rest(): void {
    if (this.#pending.first !== undefined) return;
    clearTimeout(this.#timer);
    this.#timerAtMs = Infinity;
  }

  #schedule(atMs: number): void {
    clearTimeout(this.#timer);
    const nowMs = performance.now();
    // Runtimes round a delay down, so a deadline that is one step away would need a second timer.
    const delayMs = atMs - nowMs > STEP_MS_MAX - 1 ? STEP_MS_MAX : Math.max(0, atMs - nowMs);
    this.#timerAtMs = nowMs + delayMs;
    this.#timer = setTimeout(() => this.#step(), delayMs);
  }

  #step(): void {
    this.#timerAtMs = Infinity;
    const nowMs = performance.now();
    let nextMs = Infinity;
    for (const deadline of this.#pending.all()) {
      if (deadline.atMs > nowMs) nextMs = Math.min(nextMs, deadline.atMs);
      // An earlier callback in this loop may have cancelled the deadline.
      else if (this.#pending.remove(deadline)) deadline.ring();
    }
    if (nextMs < this.#timerAtMs) this.#schedule(nextMs);
  }
}
