// Participant side of two-phase commit (`txn/txn_coordinator.ts`). Runs on a partition's leader
// and proposes `prepare` entries.
//
// A prepare with a ticket waits for its locks in the lock queue (`txn_lock_queue.ts`). Below
// feature level `BatchedTransactions` there are no tickets, and wait-die prevents deadlock
// (invariant: wait-die). A transaction that is at least as old as every holder and waiter of its
// locked keys waits for up to `PREPARE_WAIT_MS_MAX`. Any other transaction is rejected with `busy`,
// and its coordinator retries it with the original start time. A waiter also reserves its keys
// against younger transactions, so that it does not starve.
//
// A prepare carries the transaction's age instead of its start time, so no clocks are compared
// between nodes. The ages of holders and waiters are kept in memory only. Losing them causes extra
// retries but is safe, because the locks themselves are replicated state.

import { assert } from "../../base/assert.ts";
import {
  EDIT_CHANGES_AT_ONCE_MAX,
  PREPARE_DECODED_AT_ONCE_BYTES_MAX,
  TXN_LEFT_OVER_MAX,
} from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import {
  type Applied,
  decodeEnvelope,
  encodeEnvelope,
  type Key,
  type Store,
  touchedBy,
} from "../../store/mod.ts";
import type { Touched } from "../../store/commands/operation.ts";
import { countItems } from "../../store/commands/operations.ts";
import { readPrepareAgeMs } from "../../store/entries/envelope.ts";
import { Claims } from "../../store/txn/claims.ts";
import { readsHistory, withoutHistory } from "../../store/txn/legacy_prepare.ts";
import { isBinding } from "../../store/txn/participant_state.ts";
import type { PrepareCommand } from "../../store/types.ts";
import { busy, failure, proposalFailure } from "../api/errors.ts";
import type { Failure, Respond, WriteResponse } from "../api/api_types.ts";
import type { OnOutcome } from "./proposer.ts";
import type { TxnLockGate } from "./txn_lock_gate.ts";
import { PREPARE_WAIT_MS_MAX, type TxnLockQueue } from "./txn_lock_queue.ts";
import type { WriteBarrier } from "./write_barrier.ts";

export interface TxnParticipantDeps {
  readonly clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly store: Pick<Store, "transactions" | "holds">;
  readonly gate: TxnLockGate;
  readonly queue: TxnLockQueue;
  readonly barrier: Pick<WriteBarrier, "isActive" | "ageMs">;
  /** Returns why an entry cannot be proposed now, if there is a reason. Does not check locks. */
  checkEntry(envelope: Uint8Array): Failure | undefined;
  propose(envelope: Uint8Array, deadlineMs: number, done: OnOutcome): void;
  toResponse(applied: Applied): WriteResponse | Failure;
}

/** Interval at which a waiting prepare rechecks its locks. */
const CHECK_INTERVAL_MS = 1;

/** Number of turns in which the keys of a large prepare are indexed. */
const INDEXING_STEPS = 3;

/**
 * Rejection of a prepare during a consistent cut. Queuing it would block the cut: its other
 * participants cannot drain while it waits.
 */
const HELD_UP: Failure = {
  ...failure("busy", "none", "writes are paused while a consistent cut is taken"),
  keys: [],
};

interface Vote {
  readonly envelope: Uint8Array;
  readonly command: PrepareCommand;
  readonly keys: readonly Key[];
  /** Start time of the transaction, on this node's monotonic clock. */
  readonly txnStartMs: number;
  readonly deadlineMs: number;
  readonly waitsUntilMs: number;
  readonly done: Respond<WriteResponse>;
}

type PrepareRequest = Pick<Vote, "envelope" | "command" | "deadlineMs" | "done">;

export class TxnParticipant {
  readonly #deps: TxnParticipantDeps;
  /** For each key, the start time of the last transaction that locked it. */
  #holders = new Map<Key, number>();
  /** For each key, the start time of the oldest transaction that waits for it. */
  #waiting = new Map<Key, number>();

  constructor(deps: TxnParticipantDeps) {
    this.#deps = deps;
  }

  /** Handles an encoded `prepare`, and takes ownership of the bytes. `done` receives the vote. */
  prepare(envelope: Uint8Array, deadlineMs: number, done: Respond<WriteResponse>): void {
    if (envelope.length <= PREPARE_DECODED_AT_ONCE_BYTES_MAX) {
      return this.#vote(envelope, deadlineMs, done);
    }
    // The node has already decoded a forwarded prepare once in this turn, to validate it.
    this.#deps.clock.setTimer(0, () => this.#vote(envelope, deadlineMs, done));
  }

  #vote(envelope: Uint8Array, deadlineMs: number, done: Vote["done"]): void {
    const { command } = decodeEnvelope(envelope);
    assert(command.kind === "prepare", "only a prepare gets a vote");
    if (command.ticket !== undefined) {
      const request = { envelope, command, deadlineMs, done };
      const isLarge = countItems(command.txn) > EDIT_CHANGES_AT_ONCE_MAX / 2;
      if (isLarge) return this.#enqueueInSteps(request);
      return this.#enqueue(request, touchedBy(command.txn));
    }
    const nowMs = this.#deps.clock.monotonicMs();
    this.#ask({
      envelope,
      command,
      keys: touchedBy(command.txn).map(({ start }) => start),
      txnStartMs: nowMs - readPrepareAgeMs(envelope),
      deadlineMs,
      waitsUntilMs: Math.min(deadlineMs, nowMs + PREPARE_WAIT_MS_MAX),
      done,
    });
  }

  /** Indexes the keys of a large prepare over several turns of the event loop, and enqueues it. */
  #enqueueInSteps(request: PrepareRequest): void {
    const next = (step: () => void) => void this.#deps.clock.setTimer(0, step);
    next(() => {
      const accesses = touchedBy(request.command.txn);
      // The lock gate keeps ranges apart from keys.
      const claims = accesses.some(({ isRange }) => isRange) ? undefined : new Claims();
      const stepCount = Math.ceil(accesses.length / INDEXING_STEPS);
      const index = (from: number): void => {
        if (claims === undefined || from >= accesses.length) {
          return this.#enqueue(request, accesses, claims);
        }
        claims.add(accesses.slice(from, from + stepCount));
        next(() => index(from + stepCount));
      };
      next(() => index(0));
    });
  }

  #enqueue(request: PrepareRequest, accesses: readonly Touched[], claims?: Claims): void {
    const { envelope, command, deadlineMs, done } = request;
    const { gate, queue } = this.#deps;
    const rejection = this.#checkAdmission(envelope);
    if (rejection !== undefined) return done(rejection);
    let hasWaited = false;
    const attempt = (): Failure | undefined => {
      const locked = gate.checkLocks([command]);
      if (locked !== undefined) return locked;
      const rejection = hasWaited ? this.#checkAdmission(envelope) : undefined;
      if (rejection === undefined) this.#propose(envelope, command, deadlineMs, done, claims);
      else done(rejection);
    };
    const sizeBytes = envelope.length;
    queue.submitPrepare(command, { accesses, sizeBytes, deadlineMs, attempt, reject: done });
    hasWaited = true;
  }

  #checkAdmission(envelope: Uint8Array): Failure | undefined {
    const { barrier } = this.#deps;
    if (!barrier.isActive) return this.#deps.checkEntry(envelope);
    return { ...HELD_UP, barrierAgeMs: Math.round(barrier.ageMs) };
  }

  #propose(
    entry: Uint8Array,
    command: PrepareCommand,
    deadlineMs: number,
    done: Vote["done"],
    claims?: Claims,
  ): void {
    const leaveGate = this.#deps.gate.enter(command, claims);
    const leaveQueue = this.#deps.queue.enter(command, claims);
    this.#deps.propose(entry, deadlineMs, (outcome) => {
      leaveGate(outcome.kind !== "unknown");
      leaveQueue();
      if (outcome.kind !== "applied" || outcome.result === undefined) {
        return done(proposalFailure(outcome));
      }
      done(this.#deps.toResponse(outcome.result));
    });
  }

  /** Proposes a prepare without a ticket, or applies wait-die. */
  #ask(vote: Vote): void {
    const { envelope, command, keys, txnStartMs, deadlineMs, done } = vote;
    const { gate, queue } = this.#deps;
    const rejection = this.#checkAdmission(envelope);
    if (rejection !== undefined) return done(rejection);
    const awaited = keys.filter((key) => (this.#waiting.get(key) ?? Infinity) < txnStartMs);
    const locked = awaited.length > 0 ? busy(awaited) : gate.checkLocks([command]);
    if (locked !== undefined) return this.#waitOrDie(vote, locked);
    if (queue.isReserved(command)) return done(busy(keys));
    const entry = this.#entryFor(vote);
    if ("ok" in entry) return this.#waitOrDie(vote, entry);
    this.#forgetHolders();
    for (const key of keys) this.#holders.set(key, txnStartMs);
    this.#propose(entry, command, deadlineMs, (response) => {
      if (!response.ok && response.code === "busy") this.#waitOrDie(vote, response);
      else done(response);
    });
  }

  /**
   * Returns the bytes to propose. They are a copy, because a proposal keeps them and the vote may
   * be repeated. A coordinator of an earlier release may have sent comparisons that no lock
   * protects; these are evaluated here (`store/txn/legacy_prepare.ts`).
   */
  #entryFor({ envelope, command }: Vote): Uint8Array | Failure {
    const { gate, store } = this.#deps;
    const unprotected = isBinding(envelope) ? [] : command.txn.compares.filter(readsHistory);
    if (unprotected.length === 0) return envelope.slice();
    const failed = unprotected.filter((compare) => !store.holds(compare));
    // Any lock on these keys may belong to an earlier attempt of the request, which may commit.
    const locked = gate.checkLocks(failed.map(({ key }) => ({ kind: "delete", key })));
    if (locked !== undefined) return locked;
    const compares = withoutHistory(command.txn.compares, failed.length === 0);
    const txn = { ...command.txn, compares };
    return encodeEnvelope({ ...decodeEnvelope(envelope), command: { ...command, txn } });
  }

  /**
   * Applies wait-die: retries shortly if no holder or waiter of the locked keys is older, and
   * otherwise rejects the prepare.
   */
  #waitOrDie(vote: Vote, locked: Failure): void {
    const { clock } = this.#deps;
    const { txnStartMs, done, waitsUntilMs } = vote;
    const { keys = [] } = locked;
    const isEldest = keys.every((key) =>
      (this.#holders.get(key) ?? -Infinity) >= txnStartMs &&
      (this.#waiting.get(key) ?? Infinity) >= txnStartMs
    );
    if (keys.length === 0 || !isEldest || clock.monotonicMs() >= waitsUntilMs) {
      return done(locked);
    }
    for (const key of keys) this.#waiting.set(key, txnStartMs);
    clock.setTimer(CHECK_INTERVAL_MS, () => {
      for (const key of keys) if (this.#waiting.get(key) === txnStartMs) this.#waiting.delete(key);
      this.#ask(vote);
    });
  }

  #forgetHolders(): void {
    const { locks } = this.#deps.store.transactions;
    if (this.#holders.size <= 2 * locks.size + TXN_LEFT_OVER_MAX) return;
    this.#holders = new Map(this.#holders.entries().filter(([key]) => locks.has(key)));
  }
}
