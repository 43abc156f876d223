// Counting semaphore with three priorities. Apply always goes first. Requests go before background
// work, which still gets a small share, so that a read-heavy load cannot stop compaction.

import type { ReadPriority } from "./types.ts";

/** Requests that may overtake a waiting background job. */
const OVERTAKES_MAX = 16;

/** FIFO queue. `Array.prototype.shift` takes linear time on long arrays. */
class Waiters {
  #front: (() => void)[] = [];
  #back: (() => void)[] = [];

  get isEmpty(): boolean {
    return this.#front.length === 0 && this.#back.length === 0;
  }

  push(waiter: () => void): void {
    this.#back.push(waiter);
  }

  shift(): (() => void) | undefined {
    if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front];
    return this.#front.pop();
  }
}

export class PrioritySlots {
  readonly #waiting = { apply: new Waiters(), request: new Waiters(), background: new Waiters() };
  #free: number;
  #overtakes = 0;

  constructor(slots: number) {
    this.#free = slots;
  }

  /** Takes a slot. Returns a promise if the caller has to wait for it. */
  acquire(priority: ReadPriority): Promise<void> | undefined {
    // Reach: VALUE_REPAIRS_IN_FLIGHT_MAX
    if (this.#free === 0) return new Promise((resolve) => this.#waiting[priority].push(resolve));
    this.#free--;
    return undefined;
  }

  release(): void {
    const next = this.#nextQueue().shift();
    if (next === undefined) this.#free++;
    else next();
  }

  #nextQueue(): Waiters {
    const { apply, request, background } = this.#waiting;
    if (!apply.isEmpty) return apply;
    if (background.isEmpty) return request;
    if (!request.isEmpty && this.#overtakes++ < OVERTAKES_MAX) return request;
    this.#overtakes = 0;
    return background;
  }
}
