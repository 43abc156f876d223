// Queue of a client's conflicting transactions, in arrival order. A transaction waits for every
// earlier one that writes a key that it reads. They would otherwise all run concurrently, and only
// one would commit. The queue is advisory, because the commit still validates the reads.

import { containsKey } from "../../base/key_ranges.ts";
import type { DeadlineTimer } from "../calls/deadline_timer.ts";
import { isRequestScoped } from "../calls/request_scope.ts";
import type { Accesses } from "./footprint.ts";

type Reads = Pick<Accesses, "reads" | "ranges">;

function readsAny({ reads, ranges }: Reads, keys: ReadonlySet<string>): boolean {
  for (const key of reads) if (keys.has(key)) return true;
  return ranges.some((range) => [...keys].some((key) => containsKey(range, key)));
}

/** A transaction's place in the queue. */
export interface Turn {
  /** Promise that resolves when the transactions ahead have left. */
  readonly ready: Promise<unknown>;
  /** Whether the transaction has left the queue, or has used up its turn. */
  readonly isOver: boolean;
  /** Reports that the callback starts. `asked` grows with its reads. */
  beginRun(asked: Reads): void;
  endRun(): void;
  leave(): void;
}

/**
 * Time that a turn lasts beyond the expected duration of a run. A callback that hangs delays the
 * others by at most this margin.
 */
const TURN_MARGIN_MS = 1000;

export class ConflictQueue {
  readonly #timer: DeadlineTimer;
  /** For each key, a promise that resolves when all its queued writers have left. */
  readonly #writers = new Map<string, Promise<unknown>>();
  /** The queued writers, in arrival order. */
  readonly #turns = new Map<Turn, Accesses>();
  /** The queued writers whose callbacks are running, oldest run first. */
  readonly #running = new Map<Turn, { readonly number: number; readonly asked: Reads }>();
  #runCount = 0;

  constructor(timer: DeadlineTimer) {
    this.#timer = timer;
  }

  /** Returns whether a queued transaction is going to change what a run has read. */
  isContended(run: Accesses): boolean {
    return this.#writers.size > 0 && this.#findAhead(run).length > 0;
  }

  /** Number of queued runs that have started. A call notes it for `mayBeNested`. */
  get runCount(): number {
    return this.#runCount;
  }

  /**
   * Returns whether a call would wait, directly or through others, for a queued run that may be
   * waiting for the call. `runCount` is the value at the start of the call.
   *
   * Not all runtimes track the context of asynchronous calls. So a run is suspected if its callback
   * was running when the call started, and still is. A run that has read a key that the call writes
   * is not suspected, because it could never commit after such a call.
   */
  mayBeNested(call: Accesses, runCount: number): boolean {
    const suspects = new Set<Turn>();
    for (const [turn, { number, asked }] of this.#running) {
      if (number >= runCount) break;
      if (!readsAny(asked, new Set(call.writes))) suspects.add(turn);
    }
    if (suspects.size === 0) return false;
    const blocked = new Set<string>();
    for (const [turn, accesses] of this.#turns) {
      if (!suspects.has(turn) && !readsAny(accesses, blocked)) continue;
      for (const key of accesses.writes) blocked.add(key);
    }
    return readsAny(call, blocked);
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
      beginRun: (asked: Reads) => {
        if (this.#turns.has(turn)) this.#running.set(turn, { number: this.#runCount++, asked });
      },
      endRun: () => void this.#running.delete(turn),
      leave: () => {
        turn.isOver = true;
        turn.endRun();
        this.#turns.delete(turn);
        onLeft();
      },
    };
    if (writes.length > 0) this.#turns.set(turn, accesses);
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
