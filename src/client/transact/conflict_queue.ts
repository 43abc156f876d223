// Queue of a client's conflicting transactions, in arrival order. A transaction waits for every
// earlier one that writes a key that it reads. They would otherwise all run at once, and all but
// one in vain. The queue is advisory, because the commit still validates the reads.

import { containsKey } from "../../base/key_ranges.ts";
import type { DeadlineTimer } from "../calls/deadline_timer.ts";
import { isRequestScoped } from "../calls/request_scope.ts";
import type { Accesses } from "./footprint.ts";

/** A transaction's place in the queue. */
export interface Turn {
  /** Promise that resolves when the transactions ahead have left. */
  readonly ready: Promise<unknown>;
  /** Whether the transaction has left the queue, or has used up its turn. */
  readonly isOver: boolean;
  leave(): void;
}

/**
 * Time that a turn lasts beyond the expected duration of a run. A callback that hangs, or that
 * waits for a transaction behind it, delays the others only this long.
 */
const TURN_MARGIN_MS = 1000;

export class ConflictQueue {
  readonly #timer: DeadlineTimer;
  /** For each key, a promise that resolves when all its queued writers have left. */
  readonly #writers = new Map<string, Promise<unknown>>();

  constructor(timer: DeadlineTimer) {
    this.#timer = timer;
  }

  /** Returns whether a queued transaction is going to change what a run has read. */
  isContended(run: Accesses): boolean {
    return this.#writers.size > 0 && this.#findAhead(run).length > 0;
  }

  /** Adds a transaction whose last run took `runMs`. The caller must leave the queue. */
  join(accesses: Accesses, runMs: number): Turn {
    // Where a promise dies with its request, no other request may wait for it.
    const writes = isRequestScoped() ? [] : accesses.writes;
    let onLeft: () => void;
    const left = new Promise<void>((resolve) => onLeft = resolve);
    const turn = {
      ready: Promise.all(this.#findAhead(accesses)),
      isOver: false,
      leave() {
        turn.isOver = true;
        onLeft();
      },
    };
    const done = turn.ready.then(async () => {
      const deadline = this.#timer.set(performance.now() + 2 * runMs + TURN_MARGIN_MS, turn.leave);
      await left;
      this.#timer.cancel(deadline);
    });
    for (const key of writes) {
      const all = Promise.all([this.#writers.get(key), done]).then(() => {
        if (this.#writers.get(key) === all) this.#writers.delete(key);
      });
      this.#writers.set(key, all);
    }
    return turn;
  }

  #findAhead({ reads, ranges }: Accesses): Promise<unknown>[] {
    const keys = [...reads];
    for (const key of ranges.length > 0 ? this.#writers.keys() : []) {
      if (ranges.some((range) => containsKey(range, key))) keys.push(key);
    }
    return keys.flatMap((key) => this.#writers.get(key) ?? []);
  }
}
