// Simulated processes and their clocks. A dead process runs nothing, and a paused process queues
// its events. A clock can be skewed and can drift.

import { assert } from "../../../src/base/assert.ts";
import type { Clock, TimerHandle } from "../../../src/platform/ports.ts";
import type { SeededRandom } from "./random.ts";
import type { EventOwner, Scheduler, SimEvent } from "./scheduler.ts";

export { drainMicrotasks, Scheduler } from "./scheduler.ts";

/**
 * One run of a simulated process, from start to exit. Every call into a node's code goes through
 * its incarnation, so a killed node never runs again and a paused node waits until it is resumed.
 */
export class Incarnation implements EventOwner {
  readonly scheduler: Scheduler;
  readonly name: string;
  #state: "running" | "paused" | "dead" = "running";
  /** Events that became due while the process was paused. */
  #held: SimEvent[] = [];
  readonly #onDeath: ((silently: boolean) => void)[] = [];
  /** Handler for exceptions thrown by the process. If null, an exception aborts the simulation. */
  onUncaught: ((cause: unknown) => void) | null = null;
  /** Whether the process has run since this flag was last cleared. */
  touched = false;
  /** Number of turns of the event loop that the process has run. */
  turnCount = 0;
  /** Time until which the process computes, and so runs no event. See `cpu_meter.ts`. */
  #busyUntilMs = 0;

  constructor(scheduler: Scheduler, name: string) {
    this.scheduler = scheduler;
    this.name = name;
  }

  get isDead(): boolean {
    return this.#state === "dead";
  }

  get isPaused(): boolean {
    return this.#state === "paused";
  }

  /** Simulation time as the process sees it, which includes the work of the current event. */
  get nowMs(): number {
    return Math.max(this.scheduler.nowMs, this.#busyUntilMs);
  }

  get isBusy(): boolean {
    return this.#busyUntilMs > this.scheduler.nowMs;
  }

  charge(costMs: number): void {
    this.#busyUntilMs = this.nowMs + costMs;
  }

  /** Runs `callback` after `delayMs`, unless the process is dead by then. */
  schedule(delayMs: number, callback: () => void): TimerHandle {
    return this.scheduler.schedule(delayMs, callback, this);
  }

  /** Runs `event`, queues it if the process is paused, or drops it if the process is dead. */
  enter(event: SimEvent): void {
    if (this.#state === "dead") return;
    if (this.#state === "paused") return void this.#held.push(event);
    if (this.isBusy) {
      return void this.scheduler.at(this.#busyUntilMs, () => this.enter(event), null);
    }
    const { callback } = event;
    event.callback = null;
    if (callback !== null) this.#call(callback);
  }

  /**
   * Runs `callback` synchronously. Defers it if the process is paused or busy, and drops it if it is
   * dead.
   */
  run(callback: () => void): void {
    if (this.#state === "running" && !this.isBusy) this.#call(callback);
    else if (this.#state !== "dead") this.schedule(0, callback);
  }

  #call(callback: () => void): void {
    this.touched = true;
    this.turnCount++;
    this.scheduler.running = this;
    try {
      callback();
    } catch (cause) {
      if (this.onUncaught === null) throw cause;
      this.onUncaught(cause);
    }
  }

  /** Pauses the process like SIGSTOP. No events are lost. */
  pause(): void {
    if (this.#state === "running") this.#state = "paused";
  }

  /** Resumes the process like SIGCONT. Each queued event is rescheduled to run now. */
  resume(): void {
    if (this.#state !== "paused") return;
    this.#state = "running";
    const held = this.#held;
    this.#held = [];
    for (const event of held) {
      this.schedule(0, () => {
        const { callback } = event;
        event.callback = null;
        callback?.();
      });
    }
  }

  /**
   * Kills the process like SIGKILL. With `silently`, the machine dies too, so connections are not
   * closed and peers get no notification.
   */
  kill(options: { silently?: boolean } = {}): void {
    if (this.#state === "dead") return;
    this.#state = "dead";
    this.#held = [];
    for (const callback of this.#onDeath) callback(options.silently ?? false);
  }

  /** Registers a callback that runs when the process dies. */
  onDeath(callback: (silently: boolean) => void): void {
    this.#onDeath.push(callback);
  }
}

/**
 * Probability that an event loop turn takes simulated time. Deferred callbacks run at the end of a
 * turn, so events that arrive during a long turn run before them.
 */
const LONG_TURN_CHANCE = 0.1;
const LONG_TURN_MS_MAX = 0.5;
const BUSY_TURN_MS = 0.001;

/** Wall clock time at the start of a simulation, in May 2026. */
export const SIMULATION_EPOCH_MS = 1_780_000_000_000;

/** A node's `Clock`, with configurable skew and drift. */
export class SimClock implements Clock {
  readonly #incarnation: Incarnation;
  /** Simulation time and this clock's own time at the last rate change. */
  #baseTrueMs: number;
  #baseOwnMs = 0;
  #rate = 1;
  readonly #startWallMs: number;
  readonly #random: SeededRandom | undefined;
  /** Simulation time at which the latest event loop turn ends. */
  #turnEndsMs = 0;
  /** Offset added to the wall clock. It may be changed at any time. */
  wallOffsetMs = 0;
  /** Time for which the machine has slept, or undefined if the process may not read the uptime. */
  sleptMs: number | undefined = 0;

  /** Creates a clock. If `random` is given, some event loop turns take simulated time. */
  constructor(incarnation: Incarnation, random?: SeededRandom) {
    this.#incarnation = incarnation;
    this.#random = random;
    this.#baseTrueMs = incarnation.scheduler.nowMs;
    this.#startWallMs = SIMULATION_EPOCH_MS + this.#baseTrueMs;
  }

  /**
   * Sets the rate of the monotonic and wall clocks (1 is accurate). Existing timers are unaffected.
   */
  setRate(rate: number): void {
    assert(rate > 0, `clock rate out of range: ${rate}`);
    this.#baseOwnMs = this.monotonicMs();
    this.#baseTrueMs = this.#incarnation.nowMs;
    this.#rate = rate;
  }

  monotonicMs(): number {
    return this.#baseOwnMs + (this.#incarnation.nowMs - this.#baseTrueMs) * this.#rate;
  }

  wallMs(): number {
    return Math.floor(this.#startWallMs + this.monotonicMs() + this.wallOffsetMs);
  }

  uptimeMs(): number | undefined {
    if (this.sleptMs === undefined) return undefined;
    const startMs = this.#startWallMs - SIMULATION_EPOCH_MS;
    return 1000 * Math.ceil((startMs + this.monotonicMs() + this.sleptMs) / 1000);
  }

  setTimer(delayMs: number, callback: () => void): TimerHandle {
    const { scheduler, nowMs } = this.#incarnation;
    const dueMs = nowMs + Math.max(0, delayMs) / this.#rate;
    // Rounding can swallow the rest of a wait. Code that waits again would then stop the time.
    const atMs = delayMs > 0 && dueMs === nowMs ? nowMs * (1 + Number.EPSILON) : dueMs;
    return scheduler.at(atMs, callback, this.#incarnation);
  }

  defer(callback: () => void): TimerHandle {
    const { scheduler, isBusy } = this.#incarnation;
    // The events that arrive while the process computes go first, as in a real event loop.
    const nowMs = this.#incarnation.nowMs + (isBusy ? BUSY_TURN_MS : 0);
    if (this.#random?.chance(LONG_TURN_CHANCE)) {
      this.#turnEndsMs = Math.max(
        this.#turnEndsMs,
        nowMs + this.#random.float() * LONG_TURN_MS_MAX,
      );
    }
    return scheduler.at(Math.max(this.#turnEndsMs, nowMs), callback, this.#incarnation);
  }
}
