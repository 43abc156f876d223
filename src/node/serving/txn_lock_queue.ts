// Lock queue on a partition's leader: prepares, reads and writes wait here for locked keys, and are
// woken when locks are released. The queue is not replicated. Losing it causes only retries.
//
// Prepares are served in the order of their tickets. A prepare waits only for lower tickets, and is
// rejected if a higher ticket holds one of its keys, so there is no deadlock (invariant:
// ticket-order). The rejection reports this queue's clock, and the coordinator retries above it.
//
// Plain reads and writes hold no locks, so they go first whenever their keys are free. While they
// wait, they reserve their keys against later prepares (invariant: plain-requests-first).

import { registerGauges } from "../../base/gauges.ts";
import { assert } from "../../base/assert.ts";
import {
  LOCK_QUEUE_SIZE_BYTES_MAX,
  LOCK_QUEUE_WAITERS_MAX,
  TXN_HOLDER_SCANNED_ITEMS_MAX,
} from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Touched } from "../../store/commands/operation.ts";
import { countItems } from "../../store/commands/operations.ts";
import { type Key, type Store, touchedBy } from "../../store/mod.ts";
import { Claims } from "../../store/txn/claims.ts";
import type { PrepareCommand } from "../../store/types.ts";
import type { Failure } from "../api/api_types.ts";
import { busy } from "../api/errors.ts";
import { TicketClock } from "../ticket_clock.ts";

/**
 * Maximum wait of a prepare. It is below the one second after which other participants start
 * recovering the transaction.
 */
export const PREPARE_WAIT_MS_MAX = 600;
/** Maximum wait of a read or write. Its router then retries, and notices a new leader. */
const PLAIN_WAIT_MS_MAX = 250;

/** A request that may have to wait for locks. */
export interface LockRequest {
  /** Keys and ranges that the request is known to access. */
  readonly accesses: readonly Touched[];
  /** Memory that the request retains while it waits. */
  readonly sizeBytes: number;
  readonly deadlineMs: number;
  /** Serves the request, or returns the lock conflict that prevents it. */
  attempt(): Failure | undefined;
  reject(failure: Failure): void;
}

interface Waiter {
  readonly request: LockRequest;
  /** Undefined for a read or write. */
  readonly prepare: PrepareCommand | undefined;
  ticket: number;
  accesses: readonly Touched[];
  conflict: Failure;
  timer?: TimerHandle;
}

/** Compares ticketed prepares. Every leader has the same total order. */
function compareTickets(a: PrepareCommand, b: PrepareCommand): number {
  const [x, y] = [a.attempt, b.attempt];
  return a.ticket! - b.ticket! || Number(x.node > y.node) - Number(x.node < y.node) ||
    x.boot - y.boot || x.number - y.number;
}

function compareWaiters(a: Waiter, b: Waiter): number {
  return a.prepare && b.prepare ? compareTickets(a.prepare, b.prepare) : a.ticket - b.ticket;
}

/** Waiters of one kind. Each kind has its own limits, so prepares cannot crowd out the rest. */
class Waiters {
  readonly all = new Set<Waiter>();
  readonly claims = new Claims();
  sizeBytes = 0;

  get isFull(): boolean {
    return this.all.size >= LOCK_QUEUE_WAITERS_MAX || this.sizeBytes >= LOCK_QUEUE_SIZE_BYTES_MAX;
  }
}

export class TxnLockQueue {
  readonly #clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly #store: Pick<Store, "transactions" | "timeMs">;
  readonly #tickets: TicketClock;
  readonly #prepares = new Waiters();
  readonly #plain = new Waiters();
  /** Prepares that are proposed but not yet applied, and their accesses. */
  readonly #proposed = new Set<PrepareCommand>();
  readonly #proposedClaims = new Claims();
  /** The accesses of the large ones among them, which `#proposedClaims` omits. */
  readonly #largeProposed = new Set<Claims>();
  /** The accesses of large holders, so that each new waiter does not scan them. */
  readonly #largeHolders = new WeakMap<PrepareCommand, Claims>();
  #isWakeDue = false;

  constructor(
    clock: Pick<Clock, "monotonicMs" | "setTimer">,
    store: Pick<Store, "transactions" | "timeMs">,
  ) {
    this.#clock = clock;
    this.#store = store;
    this.#tickets = new TicketClock(clock);
    registerGauges(clock, {
      "waiters for locks": () => this.#prepares.all.size + this.#plain.all.size,
      "bytes that wait for locks": () => this.#prepares.sizeBytes + this.#plain.sizeBytes,
    });
  }

  /** Returns whether a waiting read or write has reserved a key that the prepare needs. */
  isReserved({ txn }: PrepareCommand): boolean {
    return this.#plain.all.size > 0 && this.#plain.claims.blocksAny(touchedBy(txn));
  }

  /**
   * Returns whether a waiting read or write claims a key in a way that conflicts with `accesses`.
   */
  hasPlainWaiter(accesses: readonly Touched[]): boolean {
    return this.#plain.all.size > 0 && this.#plain.claims.blocksAny(accesses);
  }

  /**
   * Counts a proposed prepare as a lock holder. Call the result when the proposal completes. A
   * large prepare brings its `claims`, which were built in steps.
   */
  enter(prepare: PrepareCommand, claims?: Claims): () => void {
    const accesses = claims === undefined ? touchedBy(prepare.txn) : [];
    if (claims !== undefined) {
      this.#largeProposed.add(claims);
      this.#largeHolders.set(prepare, claims);
    }
    this.#proposed.add(prepare);
    this.#proposedClaims.add(accesses);
    return () => {
      this.#proposed.delete(prepare);
      this.#proposedClaims.remove(accesses);
      if (claims !== undefined) this.#largeProposed.delete(claims);
      this.wakeSoon();
    };
  }

  /** Attempts a ticketed prepare when it is its turn, or rejects it. */
  submitPrepare(prepare: PrepareCommand, request: LockRequest): void {
    const { accesses } = request;
    const { ticket } = prepare;
    assert(ticket !== undefined, "a prepare must have a ticket");
    this.#tickets.observe(ticket);
    const conflict = this.#attemptPrepare(request, this.#prepares.claims, this.#plain.claims);
    if (conflict === undefined) return;
    const waiter = { request, prepare, ticket, accesses, conflict };
    if (this.#mustYield(prepare, accesses)) return this.#reject(waiter);
    this.#add(waiter, PREPARE_WAIT_MS_MAX);
    // The conflict may be with a waiter that this prepare precedes.
    this.wakeSoon();
  }

  #attemptPrepare(request: LockRequest, ...ahead: Claims[]): Failure | undefined {
    if (this.#largeProposed.size > 0) ahead.push(...this.#largeProposed);
    const taken = request.accesses.filter((access) =>
      this.#proposedClaims.blocks(access) || ahead.some((claims) => claims.blocks(access))
    );
    return taken.length > 0 ? busy(taken.map(({ start }) => start)) : request.attempt();
  }

  /** Returns whether a later holder, or a read or write that waits for one, uses the same keys. */
  #mustYield(prepare: PrepareCommand, accesses: readonly Touched[]): boolean {
    const claims = new Claims(accesses);
    // A holder without a ticket was prepared before an upgrade, and has no place in the order.
    const isLater = (holder: PrepareCommand) =>
      holder.ticket === undefined || compareTickets(holder, prepare) > 0;
    // Otherwise a coordinator whose clock lags could overtake a reservation indefinitely.
    const overtakes = (plain: Waiter) =>
      plain.ticket > prepare.ticket! && claims.blocksAny(plain.accesses);
    return this.#findHolders(accesses, claims).some(isLater) ||
      this.#plain.all.values().some(overtakes);
  }

  /**
   * Returns the conflicting holders that may still wait in another partition's queue. It observes
   * their tickets, which a new leader has not seen yet.
   */
  #findHolders(accesses: readonly Touched[], claims = new Claims(accesses)): PrepareCommand[] {
    const recent = [...this.#proposed];
    const sinceMs = this.#store.timeMs - 2 * PREPARE_WAIT_MS_MAX;
    for (const { envelope } of this.#store.transactions.prepared()) {
      if (envelope.timeMs >= sinceMs) recent.push(envelope.command);
    }
    const holders = recent.filter((holder) =>
      countItems(holder.txn) <= Math.max(TXN_HOLDER_SCANNED_ITEMS_MAX, accesses.length)
        ? touchedBy(holder.txn).some((access) => claims.blocks(access))
        : this.#indexHolder(holder).blocksAny(accesses)
    );
    for (const { ticket = 0 } of holders) this.#tickets.observe(ticket);
    return holders;
  }

  #indexHolder(holder: PrepareCommand): Claims {
    const claims = this.#largeHolders.get(holder) ?? new Claims(touchedBy(holder.txn));
    this.#largeHolders.set(holder, claims);
    return claims;
  }

  /** Queues a read or write that has met `conflict`. */
  waitForLocks(conflict: Failure, request: LockRequest): void {
    if (this.#plain.isFull) return request.reject(conflict);
    const accesses = [...request.accesses, ...findUnclaimed(request.accesses, conflict)];
    const ticket = this.#findPosition(accesses);
    this.#add({ request, prepare: undefined, ticket, accesses, conflict }, PLAIN_WAIT_MS_MAX);
  }

  /** Returns the position directly behind the holders of the keys, ahead of later prepares. */
  #findPosition(accesses: readonly Touched[]): number {
    const holders = this.#findHolders(accesses);
    return holders.reduce((last, { ticket = 0 }) => Math.max(last, ticket), 0) + 0.5;
  }

  #waitersOf({ prepare }: Waiter): Waiters {
    return prepare === undefined ? this.#plain : this.#prepares;
  }

  #add(waiter: Waiter, waitMsMax: number): void {
    const waiters = this.#waitersOf(waiter);
    // A conflict without keys is not resolved by a release.
    if (waiters.isFull || !waiter.conflict.keys?.length) return this.#reject(waiter);
    waiters.all.add(waiter);
    waiters.claims.add(waiter.accesses);
    waiters.sizeBytes += waiter.request.sizeBytes;
    // The rest of the time is left for the proposal, or for the rejection to reach the sender.
    const leftMs = waiter.request.deadlineMs - this.#clock.monotonicMs();
    waiter.timer = this.#clock.setTimer(Math.max(0, Math.min(waitMsMax, leftMs / 2)), () => {
      this.#remove(waiter);
      this.#reject(waiter);
      this.wakeSoon();
    });
  }

  #remove(waiter: Waiter): void {
    const waiters = this.#waitersOf(waiter);
    if (!waiters.all.delete(waiter)) return;
    waiters.claims.remove(waiter.accesses);
    waiters.sizeBytes -= waiter.request.sizeBytes;
    assert(waiters.all.size > 0 || waiters.sizeBytes === 0, "an empty queue must hold no memory");
    waiter.timer?.cancel();
  }

  #reject({ request, prepare, conflict }: Waiter): void {
    request.reject(prepare ? { ...conflict, ticket: this.#tickets.read() + 1 } : conflict);
  }

  /**
   * Serves the waiters whose keys are free. Call when locks may have been released. It runs in a
   * microtask, because the replica may be in the middle of applying entries.
   */
  wakeSoon(): void {
    if (this.#isWakeDue || this.#prepares.all.size + this.#plain.all.size === 0) return;
    this.#isWakeDue = true;
    Promise.resolve().then(() => {
      this.#isWakeDue = false;
      for (const waiter of [...this.#plain.all]) this.#wakePlain(waiter);
      this.#wakePrepares();
    });
  }

  #wakePlain(waiter: Waiter): void {
    if (!this.#plain.all.has(waiter)) return;
    const conflict = waiter.request.attempt();
    if (conflict === undefined) return this.#remove(waiter);
    waiter.conflict = conflict;
    const added = findUnclaimed(waiter.accesses, conflict);
    if (added.length === 0) return;
    // The holder of a newly found key may have a later ticket, and must not wait for this waiter.
    waiter.ticket = Math.max(waiter.ticket, this.#findPosition(added));
    waiter.accesses = [...waiter.accesses, ...added];
    this.#plain.claims.add(added);
  }

  #wakePrepares(): void {
    if (this.#prepares.all.size === 0) return;
    const ahead = new Claims();
    for (const waiter of [...this.#prepares.all, ...this.#plain.all].sort(compareWaiters)) {
      if (!this.#waitersOf(waiter).all.has(waiter)) continue;
      const conflict = waiter.prepare
        ? this.#attemptPrepare(waiter.request, ahead)
        : waiter.conflict;
      if (conflict === undefined) this.#remove(waiter);
      else ahead.add(waiter.accesses);
    }
  }

  /** Rejects all waiters. Call when leadership changes or the replica stops. */
  rejectAll(failure: Failure): void {
    for (const waiter of [...this.#plain.all, ...this.#prepares.all]) {
      this.#remove(waiter);
      waiter.request.reject(failure);
    }
  }
}

/** Returns exclusive claims on the keys of `conflict` that `accesses` do not claim that way. */
function findUnclaimed(accesses: readonly Touched[], { keys = [] }: Failure): Touched[] {
  const claimed = new Set<Key>(accesses.flatMap(({ start, writes }) => writes ? start : []));
  return keys.filter((key) => !claimed.has(key))
    .map((start) => ({ start, isRange: false, writes: true }));
}
