// Admission and round-robin scheduling of a node's long requests (invariant: long-request-share).
// A few run concurrently, and one request gets a time slice in each turn of the event loop.

import { registerGauges } from "../../base/gauges.ts";
import { REDIS_LONG_REQUESTS_MAX, REDIS_LONG_REQUESTS_PER_TOKEN_MAX } from "../../base/limits.ts";
import { MemoryLedger } from "../../node/memory_ledger.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import { LongMemory } from "./long_memory.ts";

export interface LongTicket {
  /** The request's token, or undefined if the node requires no authentication. */
  readonly owner: string | undefined;
  /** Whether the request was killed, or must stop for another reason. */
  readonly isOver: boolean;
  /** Cancels the request. Returns false if its commit has started. */
  kill(): boolean;
}

export type KillOutcome = "killed" | "committing" | "none";

/** Interval between sweeps that remove cancelled requests from the wait queue. */
const SWEEP_INTERVAL_MS = 100;

export class LongScheduler {
  readonly memory: LongMemory;
  readonly #clock: Clock;
  readonly #running = new Set<LongTicket>();
  /** Requests that await admission, in arrival order, each with the callback that resumes it. */
  readonly #waiting = new Map<LongTicket, () => void>();
  /** The monotonic time at which each request arrived. */
  readonly #arrivalsMs = new WeakMap<LongTicket, number>();
  #sweep: TimerHandle | undefined;
  #lastTurn: Promise<void> = Promise.resolve();

  constructor(clock: Clock, ledger = new MemoryLedger()) {
    this.memory = new LongMemory(ledger);
    this.#clock = clock;
    registerGauges(clock, { "long requests": () => this.size });
  }

  /** Number of long requests that run or wait. */
  get size(): number {
    return this.#running.size + this.#waiting.size;
  }

  /** Waits until the request is admitted or cancelled. Call `leave` in both cases. */
  admit(ticket: LongTicket): Promise<void> {
    this.#arrivalsMs.set(ticket, this.#clock.monotonicMs());
    return new Promise((resolve) => {
      this.#waiting.set(ticket, resolve);
      this.#admitWaiting();
    });
  }

  /** Waits until the request may have all free memory, or is cancelled. */
  async awaitMemory(ticket: LongTicket): Promise<void> {
    while (!this.memory.isOldest(ticket) && !ticket.isOver) {
      await new Promise<void>((resolve) => this.#clock.setTimer(SWEEP_INTERVAL_MS, resolve));
      await this.awaitTurn();
    }
  }

  leave(ticket: LongTicket): void {
    this.memory.release(ticket);
    if (this.#running.delete(ticket)) this.#admitWaiting();
  }

  #admitWaiting(): void {
    for (const [ticket, start] of this.#waiting) {
      if (this.#running.size >= REDIS_LONG_REQUESTS_MAX) break;
      if (!this.#hasRoomFor(ticket.owner)) continue;
      this.#waiting.delete(ticket);
      this.#running.add(ticket);
      start();
    }
    if (this.#waiting.size === 0) return;
    this.#sweep ??= this.#clock.setTimer(SWEEP_INTERVAL_MS, () => {
      this.#sweep = undefined;
      for (const [ticket, end] of this.#waiting) {
        if (ticket.isOver && this.#waiting.delete(ticket)) end();
      }
      this.#admitWaiting();
    });
  }

  /** Reserves the last slot for a token without one, so that two tokens cannot take every slot. */
  #hasRoomFor(owner: string | undefined): boolean {
    const ownCount = [...this.#running].filter((other) => other.owner === owner).length;
    return owner === undefined || ownCount === 0 ||
      ownCount < REDIS_LONG_REQUESTS_PER_TOKEN_MAX &&
        this.#running.size < REDIS_LONG_REQUESTS_MAX - 1;
  }

  /** Returns the requests that have not been cancelled. With `owner`, only its requests count. */
  #listLive(owner: string | undefined): LongTicket[] {
    return [...this.#running, ...this.#waiting.keys()]
      .filter((ticket) => (owner === undefined || ticket.owner === owner) && !ticket.isOver);
  }

  /** Returns the age of the oldest request. With `owner`, only its requests count. */
  measureOldestMs(owner?: string): number | undefined {
    const [oldest] = this.#listLive(owner);
    return oldest && this.#clock.monotonicMs() - this.#arrivalsMs.get(oldest)!;
  }

  /** Kills the oldest request that is not committing. With `owner`, only its requests count. */
  killOldest(owner?: string): KillOutcome {
    const all = this.#listLive(owner);
    return all.some((ticket) => ticket.kill()) ? "killed" : all.length > 0 ? "committing" : "none";
  }

  /** Resolves in a later turn of the event loop, after all earlier callers. */
  awaitTurn(): Promise<void> {
    return this.#lastTurn = this.#lastTurn.then(() =>
      new Promise((resolve) => this.#clock.defer(resolve))
    );
  }
}
