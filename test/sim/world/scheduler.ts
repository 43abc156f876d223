// Discrete-event scheduler: a single queue of events in simulated time. It never reads real time,
// so a run depends only on its seed.

import { setImmediate } from "node:timers";
import { assert } from "../../../src/base/assert.ts";
import type { TimerHandle } from "../../../src/platform/ports.ts";

/**
 * Runs all pending microtasks synchronously (13 ns). Undefined unless V8 was started with
 * `--allow-natives-syntax`. The fallback, one turn of the real event loop per event, gives the same
 * order but is about 100 times slower.
 */
const drainNow: (() => void) | undefined = (() => {
  try {
    return new Function("%PerformMicrotaskCheckpoint()") as () => void;
  } catch {
    return undefined;
  }
})();
/**
 * Number of events between turns of the real event loop, in which the runtime reports unhandled
 * rejections.
 */
const EVENTS_PER_TURN = 512;

/** Maximum number of events at one simulated instant. More than this indicates a livelock. */
const STANDING_EVENTS_MAX = 100_000;

/** Resolves after all pending microtasks have run. */
export function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** The process that owns an event. It decides whether and when the event runs. */
export interface EventOwner {
  enter(event: SimEvent): void;
  /** Keeps the process busy for `costMs`. */
  charge(costMs: number): void;
}

/** A scheduled callback, which is also the handle that cancels it. */
export class SimEvent implements TimerHandle {
  readonly atMs: number;
  /** Scheduling order, which breaks ties between events due at the same time. */
  readonly sequence: number;
  readonly owner: EventOwner | null;
  /** The callback, or null once the event has run or been cancelled. */
  callback: (() => void) | null;

  constructor(atMs: number, sequence: number, owner: EventOwner | null, callback: () => void) {
    this.atMs = atMs;
    this.sequence = sequence;
    this.owner = owner;
    this.callback = callback;
  }

  cancel(): void {
    this.callback = null;
  }

  before(other: SimEvent): boolean {
    return this.atMs < other.atMs || (this.atMs === other.atMs && this.sequence < other.sequence);
  }
}

/**
 * Advances simulated time from event to event. All microtasks run between two events, so code under
 * test can use promises freely, provided that only simulated events settle them.
 */
export class Scheduler {
  #nowMs = 0;
  #sequence = 0;
  readonly #heap: SimEvent[] = [];
  /** FIFO queue of events due now. This most common case bypasses the heap. */
  #due: SimEvent[] = [];
  #dueHead = 0;
  #eventCount = 0;
  /** Number of events since time last advanced. */
  #standingCount = 0;
  /** Hook that runs after each event and its microtasks. If it throws, the run fails. */
  afterEvent: (() => void) | null = null;
  /** The process whose code ran last, to which the pending microtasks belong. */
  running: EventOwner | undefined;

  /** Simulated time in milliseconds since the start, without any skew. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Number of events run so far. It is the same for every run of a seed. */
  get eventCount(): number {
    return this.#eventCount;
  }

  /** Runs `callback` after `delayMs`. With 0, it runs after the events that are already due. */
  schedule(delayMs: number, callback: () => void, owner: EventOwner | null = null): SimEvent {
    assert(delayMs >= 0, "the delay must not be negative");
    return this.at(this.#nowMs + delayMs, callback, owner);
  }

  /** Runs `callback` at `atMs`, which must not be in the past. */
  at(atMs: number, callback: () => void, owner: EventOwner | null): SimEvent {
    const event = new SimEvent(atMs, this.#sequence++, owner, callback);
    if (atMs === this.#nowMs) this.#due.push(event);
    else this.#push(event);
    return event;
  }

  /** Advances simulated time by `durationMs`. */
  async runFor(durationMs: number): Promise<void> {
    const untilMs = this.#nowMs + durationMs;
    await this.#run(untilMs, undefined);
    this.#nowMs = untilMs;
  }

  /**
   * Runs until `condition` holds, checking it after each event. Throws an error that includes
   * `what` if it does not hold within `limitMs` of simulated time.
   */
  async runUntil(what: string, limitMs: number, condition: () => boolean): Promise<void> {
    const held = await this.#run(this.#nowMs + limitMs, condition);
    if (!held) throw new Error(`not within ${limitMs} ms: ${what}`);
  }

  /** Runs until `promise` settles, and returns its result. */
  async settle<T>(promise: Promise<T>, limitMs = 60_000): Promise<T> {
    let settled = false;
    const mark = () => settled = true;
    promise.then(mark, mark);
    await this.runUntil("a promise to settle", limitMs, () => settled);
    return promise;
  }

  /**
   * Runs events up to `untilMs`. Returns true as soon as `condition` holds, and otherwise false.
   */
  #run(untilMs: number, condition: (() => boolean) | undefined): Promise<boolean> {
    return new Promise((resolve, reject) => {
      // This must run as a macrotask, because microtasks cannot be drained from within a microtask.
      const turn = (afterFirst: boolean) => {
        try {
          if (afterFirst) this.afterEvent?.();
          for (let i = 0; i < EVENTS_PER_TURN; i++) {
            if (condition?.() === true) return resolve(true);
            const event = this.#next(untilMs);
            if (event === undefined) return resolve(false);
            this.#fire(event);
            if (drainNow === undefined) return void setImmediate(turn, true);
            drainNow();
            this.afterEvent?.();
          }
        } catch (cause) {
          return reject(cause);
        }
        setImmediate(turn, false);
      };
      setImmediate(turn, false);
    });
  }

  #fire(event: SimEvent): void {
    if (event.atMs > this.#nowMs) {
      this.#nowMs = event.atMs;
      this.#standingCount = 0;
    } else if (++this.#standingCount > STANDING_EVENTS_MAX) {
      throw new Error(
        `simulated time is stuck at ${this.#nowMs} ms: events are looping with no delay`,
      );
    }
    this.#eventCount += 1;
    if (event.owner !== null) return event.owner.enter(event);
    const { callback } = event;
    event.callback = null;
    callback?.();
  }

  /** Removes and returns the next event that is due by `limitMs`. */
  #next(limitMs: number): SimEvent | undefined {
    const heap = this.#heap;
    while (heap.length > 0 && heap[0].callback === null) this.#pop();
    while (this.#dueHead < this.#due.length) {
      const event = this.#due[this.#dueHead];
      if (event.callback !== null && heap.length > 0 && heap[0].before(event)) break;
      this.#dueHead++;
      if (this.#dueHead === this.#due.length) {
        this.#due = [];
        this.#dueHead = 0;
      }
      if (event.callback !== null) return event;
    }
    const first = heap[0];
    if (first === undefined || first.atMs > limitMs) return undefined;
    this.#pop();
    return first;
  }

  #push(event: SimEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!event.before(heap[parent])) break;
      heap[at] = heap[parent];
      at = parent;
    }
    heap[at] = event;
  }

  /** Removes the earliest event from the heap. */
  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    assert(last !== undefined, "Cannot pop from an empty heap");
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && heap[child + 1].before(heap[child])) child += 1;
      if (!heap[child].before(last)) break;
      heap[at] = heap[child];
      at = child;
    }
    heap[at] = last;
  }
}
