// Cooperative round-robin scheduler for the Raft groups on a node.
//
// Events mark groups as runnable. Each turn then does the following:
//
// 1. Run the runnable groups in the order in which they were woken.
// 2. Flush the WAL and the peer links once for all groups.
// 3. Run deferred work that no other node is waiting for, and flush again.
//
// Turns are limited to about `TURN_MS_MAX`. Groups that did not run go first in the next turn,
// so a busy group cannot starve the others.

import { assert } from "../base/assert.ts";
import type { PartitionId } from "../base/ids.ts";
import type { Clock, TimerHandle } from "../platform/ports.ts";

/** Time after which a turn stops running groups, flushes and lets the node read new requests. */
const TURN_MS_MAX = 8;

/** A task that performs a bounded amount of pending work each time that it is scheduled. */
export interface Schedulable {
  turn(): void;
}

export class Scheduler {
  readonly #clock: Clock;
  readonly #flush: () => void;
  readonly #members = new Map<PartitionId, Schedulable>();
  #awake = new Set<PartitionId>();
  /** Empty set that replaces `#awake` during a turn, to avoid an allocation. */
  #spare = new Set<PartitionId>();
  /** Groups that have not yet run in the current turn. Undefined outside that phase. */
  #coming: Set<PartitionId> | undefined;
  /** Work to run at the start of the next turn. */
  readonly #early: (() => void)[] = [];
  /** Work to run after the flush. */
  readonly #late = new Set<() => void>();
  #isLate = false;
  /** Handle of the scheduled turn, if any. */
  #due: TimerHandle | undefined;
  /** Whether `gather` is running. If so, a request for a turn only sets `#dueAtEnd`. */
  #gathering = false;
  #dueAtEnd = false;
  #stopped = false;

  /** Creates a scheduler that calls `flush` in every turn. */
  constructor(clock: Clock, flush: () => void) {
    this.#clock = clock;
    this.#flush = flush;
  }

  add(group: PartitionId, member: Schedulable): void {
    this.#members.set(group, member);
  }

  remove(group: PartitionId): void {
    this.#members.delete(group);
    this.#awake.delete(group);
  }

  /** Marks the group as runnable and schedules a turn. */
  wake(group: PartitionId): void {
    this.#awake.add(group);
    this.#request();
  }

  /**
   * Runs the group in the current turn so that it shares the flush, or otherwise in the next turn.
   */
  join(group: PartitionId): void {
    if (this.#coming === undefined) this.wake(group);
    else this.#coming.add(group);
  }

  /** Ensures that a flush follows, by scheduling a turn unless one is running. */
  schedule(): void {
    if (this.#coming === undefined && !this.#isLate) this.#request();
  }

  /** Runs `work` once at the start of the next turn, so that its messages share that flush. */
  beforeFlush(work: () => void): void {
    if (this.#stopped) return void this.#clock.defer(work);
    this.#early.push(work);
    this.#request();
  }

  /** Runs `work` once after the current turn's flush, or in a later turn if time runs out. */
  afterFlush(work: () => void): void {
    this.#late.add(work);
  }

  #request(): void {
    if (this.#stopped) return;
    if (this.#gathering) this.#dueAtEnd = true;
    else this.#due ??= this.#clock.defer(() => this.#turn());
  }

  /**
   * Runs `work` and then immediately runs any turn that it requested, without waiting for other
   * I/O. Use this for events that already arrive in batches, such as peer messages, syncs and
   * ticks. It saves one event loop iteration on each hop of a write.
   */
  gather(work: () => void): void {
    assert(!this.#gathering, "gather() must not be nested");
    this.#gathering = true;
    work();
    this.#gathering = false;
    if (!this.#dueAtEnd) return;
    this.#dueAtEnd = false;
    this.#due?.cancel();
    this.#turn();
  }

  stop(): void {
    this.#stopped = true;
    for (const work of this.#early.splice(0)) this.#clock.defer(work);
  }

  #turn(): void {
    this.#due = undefined;
    if (this.#stopped) return;
    const startedMs = this.#clock.monotonicMs();
    const waiting = this.#awake;
    this.#awake = this.#spare;
    this.#coming = waiting;
    if (this.#early.length > 0) { for (const work of this.#early.splice(0)) work(); }
    for (const group of waiting) {
      if (this.#clock.monotonicMs() - startedMs >= TURN_MS_MAX) break;
      waiting.delete(group);
      this.#members.get(group)?.turn();
    }
    this.#coming = undefined;
    if (waiting.size === 0) {
      this.#spare = waiting;
    } else {
      // Groups that did not get to run go before groups that were woken during this turn.
      for (const group of this.#awake) waiting.add(group);
      this.#spare = new Set();
      this.#awake = waiting;
      this.#request();
    }
    this.#flush();
    if (this.#late.size > 0) this.#finish(startedMs);
  }

  /** Runs the deferred work and flushes its output. */
  #finish(startedMs: number): void {
    this.#isLate = true;
    for (const work of this.#late) {
      this.#late.delete(work);
      work();
      if (this.#clock.monotonicMs() - startedMs >= TURN_MS_MAX) break;
    }
    this.#isLate = false;
    this.#flush();
    if (this.#late.size > 0) this.#request();
  }
}
