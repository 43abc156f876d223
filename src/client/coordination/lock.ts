// Distributed locks and leader election. The head of a wait queue (`wait_queue.ts`) holds the
// lock or is the leader. Only the fencing token protects a resource, because a paused holder may
// not know yet that it has lost the lock.

import { isBlob } from "../encoding/bytes.ts";
import { CallOutcome } from "../call_outcome.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { TIMEOUT_MS_MAX } from "../calls/failures.ts";
import type { Kv } from "../client.ts";
import { setLongTimer } from "../calls/long_timer.ts";
import type { Compare } from "../txn.ts";
import type { CallOptions, Entry, Revision } from "../types.ts";
import { coordinationPrefix } from "../../base/lock_keys.ts";
import { Renewable } from "./keep_alive.ts";
import { waitForTurn } from "./lock_wait.ts";
import {
  enqueue,
  isHead,
  listWaiters,
  type LockOptions,
  type Waiter,
  waitUntilHead,
} from "./wait_queue.ts";

/**
 * A held lock, or the leadership of an election.
 *
 * @example
 * ```ts ignore
 * await using lease = await kv.lock("report");
 * await store.write(report, { token: lease.token, signal: lease.signal });
 * ```
 */
export class Lease extends Renewable {
  readonly name: string;
  /** Key that represents the lock while it is held. */
  readonly key: string;
  /**
   * Fencing token, which is greater than that of every earlier holder. A resource that rejects
   * tokens below the highest that it has seen is safe from a paused holder.
   */
  readonly token: Revision;
  /**
   * Comparison that is true only while the lock is held. Add it to the `if` of a transaction to
   * fence its writes. Below feature level 20, they need the lock's hash tag: `{lock/report}state`.
   */
  readonly guard: Compare;

  constructor(name: string, { key, token, guard, heartbeat }: Waiter) {
    super(heartbeat);
    this.name = name;
    this.key = key;
    this.token = token;
    this.guard = guard;
  }
}

/**
 * Builds the error for a wait that timed out: a `TimeoutError` with the fields of a `PontoonError`.
 */
function lockHeldError(kind: string, name: string, outcome: CallOutcome): DOMException {
  const error = new DOMException(
    `Cannot acquire the ${kind} "${name}": it is held by another client`,
    "TimeoutError",
  );
  return Object.defineProperties(error, {
    code: { value: "locked" },
    outcome: { get: () => outcome.value },
    retryable: { value: true },
  });
}

/**
 * Leaves the wait queue after a failure. A waiter that could not be removed may still become the
 * holder.
 */
async function leaveQueue({ heartbeat }: Waiter, outcome: CallOutcome): Promise<void> {
  await heartbeat.leave();
  if (!heartbeat.hasEnded) outcome.recordEffect();
}

/**
 * Joins the wait queue and waits to reach its head, rejoining if the entry is lost. Leaves the
 * queue on failure. Implements {@linkcode Kv.lock} and {@linkcode Kv.elect}.
 */
export async function acquire(
  kv: Kv,
  caller: CallExecutor,
  kind: "lock" | "election",
  name: string,
  value: unknown,
  options: LockOptions,
): Promise<Lease> {
  if (isBlob(value)) value = await value.arrayBuffer();
  const { signal, timeoutMs = Infinity } = options;
  const timeout = new AbortController();
  const outcome = new CallOutcome();
  const isOver = () => timeout.abort(lockHeldError(kind, name, outcome));
  const stopTimer = setLongTimer(isOver, timeoutMs);
  const limit = signal === undefined ? timeout.signal : AbortSignal.any([signal, timeout.signal]);
  const prefix = coordinationPrefix(kind, name);
  const callTimeoutMs = options.timeoutMs && Math.min(options.timeoutMs, TIMEOUT_MS_MAX);
  try {
    for (;;) {
      const callOptions = { ...options, timeoutMs: callTimeoutMs };
      const waiter = await enqueue(kv, prefix, value, callOptions);
      const ask = (given: AbortSignal) => waitForTurn(caller, kind, name, waiter.token, given);
      try {
        if (await waitUntilHead(waiter, ask, limit)) return new Lease(name, waiter);
      } catch (error) {
        await leaveQueue(waiter, outcome);
        throw outcome.report(error);
      }
    }
  } finally {
    stopTimer();
  }
}

/** Implements {@linkcode Kv.tryLock}. */
export async function tryLock(
  kv: Kv,
  name: string,
  options: LockOptions,
): Promise<Lease | undefined> {
  const waiter = await enqueue(kv, coordinationPrefix("lock", name), null, options);
  const { signal, timeoutMs } = options;
  try {
    if (await isHead(waiter, { signal, timeoutMs })) return new Lease(name, waiter);
  } catch (error) {
    const outcome = new CallOutcome();
    await leaveQueue(waiter, outcome);
    throw outcome.report(error);
  }
  await waiter.heartbeat.leave();
  return undefined;
}

/** Leader of an election. */
export interface Leader<T = unknown> {
  /** Value that the leader passed to `elect`. */
  readonly value: T;
  /** Fencing token, which is greater than that of every earlier leader. */
  readonly token: Revision;
}

function leaderOf<T>([first]: readonly Entry<T>[]): Leader<T> | undefined {
  return first && { value: first.value, token: first.createRevision };
}

/** Implements {@linkcode Kv.leader}. */
export async function leader<T>(
  kv: Kv,
  name: string,
  options: CallOptions,
): Promise<Leader<T> | undefined> {
  return leaderOf(await listWaiters<T>(kv, coordinationPrefix("election", name), options));
}

/** Implements {@linkcode Kv.leaders}. */
export async function* leaders<T>(
  kv: Kv,
  name: string,
  signal?: AbortSignal,
): AsyncGenerator<Leader<T> | undefined, void, void> {
  const prefix = coordinationPrefix("election", name);
  const watch = kv.watch({ prefix }, { signal });
  try {
    await watch.ready;
    const updates = async () => leaderOf(await listWaiters<T>(kv, prefix, { signal }));
    let now = await updates();
    yield now;
    let reported = now?.token;
    for await (const event of watch) {
      // An update of an existing entry does not change the leader.
      if (event.type === "put" && event.createRevision !== event.revision) continue;
      now = await updates();
      if (now?.token !== reported) yield now;
      reported = now?.token;
    }
  } catch (error) {
    // An abort ends the iteration without an error.
    if (!signal?.aborted) throw error;
  } finally {
    watch.close();
  }
}
