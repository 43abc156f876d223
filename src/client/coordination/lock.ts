// Locks and elections: the one in front of a waiting line holds the lock, or leads. Only the token protects a resource:
// a holder that was paused may not know yet that it holds nothing any more.

import { CallOutcome } from "../call_outcome.ts";
import type { Caller } from "../calls/caller.ts";
import { TIMEOUT_MS_MAX } from "../calls/failures.ts";
import type { Kv } from "../client.ts";
import { setLongTimer } from "../calls/long_timer.ts";
import type { Compare } from "../txn.ts";
import type { CallOptions, Entry, Revision } from "../types.ts";
import { linePrefix } from "../../base/lock_keys.ts";
import { Renewable } from "./heartbeat.ts";
import { askTurn } from "./turn.ts";
import {
  isFront,
  lineOf,
  type LineOptions,
  type LinePlace,
  takePlace,
  toFront,
} from "./waiting_line.ts";

/**
 * A lock that is held.
 *
 * @example
 * ```ts ignore
 * await using lease = await kv.lock("report");
 * await store.write(report, { token: lease.token, signal: lease.signal });
 * ```
 */
export class Lease extends Renewable {
  readonly name: string;
  /** The key that stands for the lock while it is held. */
  readonly key: string;
  /**
   * Greater than that of each earlier holder. A resource that refuses lower tokens than the highest it has seen can't be
   * harmed by a holder that was paused.
   */
  readonly token: Revision;
  /**
   * Compares the token where the cluster can: among the `if` of a transaction on keys with the lock's own tag, such as
   * `{lock/report}state`, it has the transaction done only while the lock is held.
   */
  readonly guard: Compare;

  constructor(name: string, { key, token, guard, heartbeat }: LinePlace) {
    super(heartbeat);
    this.name = name;
    this.key = key;
    this.token = token;
    this.guard = guard;
  }
}

/** Others have it. Tells so by its `code`, as a PontoonError would; its type is that of a wait that was too long. */
function takenError(kind: string, name: string, outcome: CallOutcome): DOMException {
  const error = new DOMException(`The ${kind} "${name}" is held by another one`, "TimeoutError");
  return Object.defineProperties(error, {
    code: { value: "locked" },
    outcome: { get: () => outcome.value },
    retryable: { value: true },
  });
}

/** Leaves the line after a failure. A place that could not be removed may still become the holder. */
async function leaveLine({ heartbeat }: LinePlace, outcome: CallOutcome): Promise<void> {
  await heartbeat.leave();
  if (!heartbeat.hasEnded) outcome.recordEffect();
}

/** Waits for its turn in the line, for days if it may, and leaves it if that can't be had. See {@linkcode Kv.lock}. */
export async function front(
  kv: Kv,
  caller: Caller,
  kind: "lock" | "election",
  name: string,
  value: unknown,
  options: LineOptions,
): Promise<Lease> {
  const { signal, timeoutMs = Infinity } = options;
  const patience = new AbortController();
  const outcome = new CallOutcome();
  const isOver = () => patience.abort(takenError(kind, name, outcome));
  const stopTimer = setLongTimer(isOver, timeoutMs);
  const limit = signal === undefined ? patience.signal : AbortSignal.any([signal, patience.signal]);
  const prefix = linePrefix(kind, name);
  const callTimeoutMs = options.timeoutMs && Math.min(options.timeoutMs, TIMEOUT_MS_MAX);
  try {
    for (;;) {
      const callOptions = { ...options, timeoutMs: callTimeoutMs };
      const place = await takePlace(kv, prefix, value, callOptions);
      const ask = (given: AbortSignal) => askTurn(caller, kind, name, place.token, given);
      try {
        if (await toFront(place, ask, limit)) return new Lease(name, place);
      } catch (error) {
        await leaveLine(place, outcome);
        throw outcome.report(error);
      }
    }
  } finally {
    stopTimer();
  }
}

/** See {@linkcode Kv.tryLock}. */
export async function tryLock(
  kv: Kv,
  name: string,
  options: LineOptions,
): Promise<Lease | undefined> {
  const place = await takePlace(kv, linePrefix("lock", name), null, options);
  const { signal, timeoutMs } = options;
  try {
    if (await isFront(place, { signal, timeoutMs })) return new Lease(name, place);
  } catch (error) {
    const outcome = new CallOutcome();
    await leaveLine(place, outcome);
    throw outcome.report(error);
  }
  await place.heartbeat.leave();
  return undefined;
}

/** Who leads. */
export interface Leader<T = unknown> {
  /** What it gave to `elect`. */
  readonly value: T;
  /** Greater than that of each earlier leader. */
  readonly token: Revision;
}

function leaderOf<T>([first]: readonly Entry<T>[]): Leader<T> | undefined {
  return first && { value: first.value, token: first.createRevision };
}

/** See {@linkcode Kv.leader}. */
export async function leader<T>(
  kv: Kv,
  name: string,
  options: CallOptions,
): Promise<Leader<T> | undefined> {
  return leaderOf(await lineOf<T>(kv, linePrefix("election", name), options));
}

/** See {@linkcode Kv.leaders}. */
export async function* leaders<T>(
  kv: Kv,
  name: string,
  signal?: AbortSignal,
): AsyncGenerator<Leader<T> | undefined, void, void> {
  const prefix = linePrefix("election", name);
  const watch = kv.watch({ prefix }, { signal });
  try {
    await watch.ready;
    const news = async () => leaderOf(await lineOf<T>(kv, prefix, { signal }));
    let now = await news();
    yield now;
    let told = now?.token;
    for await (const event of watch) {
      // Renewals change nothing.
      if (event.type === "put" && event.createRevision !== event.revision) continue;
      now = await news();
      if (now?.token !== told) yield now;
      told = now?.token;
    }
  } catch (error) {
    // It was told to end.
    if (!signal?.aborted) throw error;
  } finally {
    watch.close();
  }
}
