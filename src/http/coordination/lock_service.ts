// Server-side FIFO lock recipe, as in ZooKeeper and etcd, for locks and elections over plain HTTP.
//
// 1. Enqueue: one transaction grants a lease and creates a leased key under the lock's prefix (see
//    `base/lock_keys.ts`). Its revision is both the lease ID and the fencing token.
// 2. Wait: the waiter watches only the nearest entry ahead of it, and renews its own lease.
// 3. Hold: the entry with the lowest creation revision holds the lock.
// 4. Release: revoking the lease deletes the entry, as does lease expiry.
//
// A waiter whose client disconnects is removed, so it never becomes the holder. The attempts of a
// request with an idempotency key share one entry. An attempt therefore rewrites the entry before it
// reports the lock as held, and no other attempt removes a rewritten entry.

import type { Scope } from "../../auth/mod.ts";
import { prefixEnd } from "../../base/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { waiterPrefix } from "../../base/lock_keys.ts";
import { SCAN_LIMIT_MAX, SCAN_RESPONSE_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { CUT_OFF, failure } from "../../node/api/errors.ts";
import { RequestOutcome } from "../../node/api/request_outcome.ts";
import type {
  Failure,
  NodeService,
  PageResponse,
  RequestOptions,
  StaleBounds,
  WriteResponse,
} from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { type PageQuery, WHOLE_REVISION } from "../../store/mod.ts";
import type { Idempotency, Key, RecordView, TxnCommand, TxnOperation } from "../../store/types.ts";

/** Lease renewals per TTL while a client waits, which leaves slack for one late renewal. */
const RENEWALS = 3;
/** Page size when searching backwards for the preceding queue entry. */
const NEAREST = 8;
const STOPPING = failure(
  "stopping",
  "none",
  "this node is stopping: continue waiting on another node",
);
const GONE = failure(
  "unavailable",
  "none",
  "the client disconnected and its queue entry was removed",
);

export interface AcquireRequest {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly ttlMs: number;
  /** Maximum time to wait in the queue. 0 fails immediately if the lock is held. */
  readonly waitMs: number;
}

export type Acquired =
  | { readonly kind: "held"; readonly token: Revision; readonly ttlMs: number }
  /** Another client holds the lock. */
  | { readonly kind: "locked"; readonly holder: Holder | undefined }
  /** The queue entry expired or was deleted during the wait. */
  | { readonly kind: "lost" }
  /** The write that creates the queue entry was rejected when it was applied. */
  | { readonly kind: "refused"; readonly response: WriteResponse }
  | Failure;

export interface Holder {
  readonly record: RecordView;
  /** Partition time of the read. */
  readonly timeMs: number;
}

/** Identifies a queue entry, with the options for requests about it. */
interface Waiter {
  /** Key prefix of the queue. */
  readonly prefix: Key;
  readonly token: Revision;
  readonly options: RequestOptions;
}

/** Position of an entry in its queue. */
export type QueuePosition =
  /** The entry is at the head. */
  | { readonly kind: "front" }
  /** The entry `key` was ahead when the page `line` was read. */
  | { readonly kind: "behind"; readonly key: Key; readonly line: PageResponse }
  | { readonly kind: "lost" };

/** Detaches a waiter from its client, for writes that must happen even after a disconnect. */
function withoutClient(standing: Waiter): Waiter {
  return { ...standing, options: { ...standing.options, client: undefined } };
}

function txn(then: readonly TxnOperation[], compares: TxnCommand["compares"] = []): TxnCommand {
  return { kind: "txn", compares, then, else: [] };
}

/** Reports whether a renewal found both the lease and the queue entry. */
function isDone({ applied }: WriteResponse): boolean {
  return applied.result.kind === "txn" && applied.result.succeeded;
}

export class LockService {
  readonly #service: NodeService;
  readonly #clock: Clock;
  readonly #scope: Scope | undefined;

  constructor(service: NodeService, clock: Clock, scope: Scope | undefined) {
    this.#scope = scope;
    this.#service = service;
    this.#clock = clock;
  }

  /** Joins the queue under `prefix` and waits up to `acquisition.waitMs` for the lock. */
  async acquire(
    prefix: Key,
    acquisition: AcquireRequest,
    idempotency: Idempotency | undefined,
    options: RequestOptions,
  ): Promise<Acquired> {
    const { value, contentType, ttlMs, waitMs } = acquisition;
    const sentMs = this.#clock.monotonicMs();
    const expiry = { kind: "lease", lease: 0 } as const;
    const then: TxnOperation[] = [
      { kind: "grant", key: prefix, ttlMs },
      { kind: "putStamped", prefix, suffix: "", value, contentType, expiry },
    ];
    const isFree = { target: "prefix", key: prefix, exists: false } as const;
    const response = await this.#service.write(
      txn(then, waitMs === 0 ? [isFree] : []),
      idempotency,
      options,
    );
    if (!response.ok) return response;
    const { result } = response.applied;
    if (result.kind !== "txn") return { kind: "refused", response };
    const token = result.revision;
    // The queue was empty, so this entry is the head. A replayed result needs a check, because the
    // entry may have expired since the first attempt.
    if (result.succeeded && waitMs === 0 && !response.applied.replayed) {
      return { kind: "held", token, ttlMs };
    }
    if (!result.succeeded) return await this.#lockedBy(prefix, options);
    const takenMs = response.applied.replayed ? undefined : sentMs;
    const standing = { prefix, token, options };
    const outcome = new RequestOutcome();
    outcome.recordEffect(); // The queue entry exists until it is released.
    if (waitMs > 0) {
      const acquired = await this.#waitForHead(standing, acquisition, takenMs, outcome);
      if (idempotency === undefined || "ok" in acquired || acquired.kind !== "held") {
        return acquired;
      }
    }
    const renewedMs = this.#clock.monotonicMs();
    const renewed = await this.renew(standing, undefined, { rewrites: true });
    if (renewed.ok) {
      return isDone(renewed) ? this.#held(token, renewedMs + ttlMs) : { kind: "lost" };
    }
    // Without a wait, the first attempt has not rewritten the entry, and may hold the lock.
    const isAbandoned = renewed.code === "forbidden" || options.client?.signal.aborted;
    if (isAbandoned && waitMs > 0) await this.#leave(standing);
    return outcome.report(renewed);
  }

  #held(token: Revision, untilMs: number): Acquired {
    const ttlMs = Math.max(1, Math.floor(untilMs - this.#clock.monotonicMs()));
    return { kind: "held", token, ttlMs };
  }

  async #lockedBy(prefix: Key, options: RequestOptions): Promise<Acquired> {
    const holder = await this.holder(prefix, options);
    return holder !== undefined && "ok" in holder ? holder : { kind: "locked", holder };
  }

  /**
   * Waits for an entry to reach the head, renewing its lease as needed. `takenMs` is when the entry
   * was requested. It is undefined after a replay, whose first attempt may be arbitrarily old.
   */
  async #waitForHead(
    standing: Waiter,
    { ttlMs, waitMs }: AcquireRequest,
    takenMs: number | undefined,
    outcome: RequestOutcome,
  ): Promise<Acquired> {
    const { prefix, token, options } = standing;
    const renewalMs = ttlMs / RENEWALS;
    let nowMs = this.#clock.monotonicMs();
    const untilMs = (takenMs ?? nowMs) + waitMs;
    let renewedMs = takenMs ?? -Infinity;
    for (;;) {
      if (nowMs - renewedMs >= renewalMs) {
        const renewed = await this.renew(withoutClient(standing));
        if (!renewed.ok && renewed.code === "forbidden") await this.#leave(standing);
        if (!renewed.ok) return outcome.report(renewed);
        if (!isDone(renewed)) return { kind: "lost" };
        renewedMs = nowMs;
      }
      const nextMs = Math.min(untilMs, renewedMs + renewalMs);
      const turn = await this.#turnOrLeave(standing, nextMs - nowMs);
      if (turn === GONE) return GONE;
      if ("ok" in turn) return outcome.report(turn);
      nowMs = this.#clock.monotonicMs();
      if (turn.kind === "lost") return turn;
      if (turn.kind === "front") return this.#held(token, renewedMs + ttlMs);
      if (nowMs >= untilMs) {
        const released = await this.#leave(standing);
        if (!released.ok) return outcome.report(released);
        // Another attempt may have reached the head meanwhile, and kept the entry.
        const last = isDone(released) ? undefined : await this.turn(standing, 0);
        const isFront = last !== undefined && "kind" in last && last.kind === "front";
        return isFront
          ? this.#held(token, renewedMs + ttlMs)
          : await this.#lockedBy(prefix, options);
      }
    }
  }

  /**
   * Like `turn`, but removes the entry if the client disconnects, so that it never becomes the
   * holder (invariant: waiter-ends-with-connection).
   */
  turnOrLeave(standing: Waiter, waitMs: number): Promise<QueuePosition | Failure> {
    // The client chose the entry, so recheck its bearer token: the body may have arrived late.
    const denial = this.#scope?.checkKey("write", standing.prefix);
    return denial === undefined ? this.#turnOrLeave(standing, waitMs) : Promise.resolve(denial);
  }

  async #turnOrLeave(standing: Waiter, waitMs: number): Promise<QueuePosition | Failure> {
    const { client } = standing.options;
    const turn = await this.turn(standing, waitMs);
    // Yield once, in case the disconnect arrived in the same event loop turn as the wakeup.
    if (waitMs > 0) await new Promise<void>((resolve) => this.#clock.defer(resolve));
    const isRevoked = "ok" in turn && turn.code === "forbidden";
    if (!isRevoked && !client?.signal.aborted) return turn;
    await this.#leave(standing);
    return isRevoked ? turn : GONE;
  }

  /**
   * Removes a waiter's entry, even if its client has disconnected or its bearer token was revoked.
   */
  #leave(standing: Waiter): Promise<WriteResponse | Failure> {
    const { prefix, token, options } = withoutClient(standing);
    const drop = { kind: "drop", key: prefix, lease: token } as const;
    this.#scope?.exemptFromRevocation(drop);
    const key = waiterPrefix(prefix, token);
    const isWaiting = { target: "revision", key, operator: "<", revision: token + 1 } as const;
    return this.#service.write(txn([drop], [isWaiting]), undefined, options);
  }

  /**
   * Returns an entry's position, waiting up to `waitMs` for it to reach the head.
   *
   * Stale reads are safe here. If a replica has applied the entry and sees none ahead of it, that
   * remains true, because later entries have greater tokens.
   */
  async turn(standing: Waiter, waitMs: number): Promise<QueuePosition | Failure> {
    const { token, options: { client } } = standing;
    const untilMs = this.#clock.monotonicMs() + waitMs;
    const applied: number = token; // (invariant: revision-offset)
    let wake = () => {};
    let end: Failure | undefined;
    const endWith = (reason: Failure) => () => {
      end ??= reason;
      wake();
    };
    const leave = endWith(GONE);
    const forget = this.#service.onStopping(endWith(STOPPING));
    const forgetCutOff = this.#service.onCutOffChange(() => wake());
    client?.signal.addEventListener("abort", leave);
    if (client?.signal.aborted) leave();
    try {
      for (;;) {
        const leftMs = untilMs - this.#clock.monotonicMs();
        // A partitioned replica sees no changes, so the final check is a linearizable read.
        const bounds = leftMs > 0 ? { minApplied: applied } : undefined;
        const predecessor = await this.#findPredecessor(standing, bounds);
        if ("ok" in predecessor || predecessor.kind !== "behind" || leftMs <= 0) return predecessor;
        if (end !== undefined) return end;
        if (this.#service.isCutOff) return CUT_OFF;
        await this.#waitForChange(predecessor, leftMs, (resolve) => wake = resolve);
      }
    } finally {
      forget();
      forgetCutOff();
      client?.signal.removeEventListener("abort", leave);
    }
  }

  /** Finds an entry ahead of the waiter, usually the nearest. */
  async #findPredecessor(
    { prefix, token, options }: Waiter,
    bounds: StaleBounds | undefined,
  ): Promise<QueuePosition | Failure> {
    const own = waiterPrefix(prefix, token);
    const range = { start: own, end: prefixEnd(own), reverse: false, limit: 1 };
    const mine = await this.#page(prefix, range, bounds, options);
    if (!mine.ok) return mine;
    if (mine.records.length === 0) return { kind: "lost" };
    // On clusters without leases, clients create entries with random names, which sort before all
    // stamped entries. So compare creation revisions instead of relying on key order.
    for (let end = own;;) {
      const before = { start: prefix, end, reverse: true, limit: NEAREST };
      const line = await this.#page(prefix, before, bounds, options);
      if (!line.ok) return line;
      const ahead = line.records.find(({ createRevision }) => createRevision < token);
      if (ahead !== undefined) return { kind: "behind", key: ahead.key, line };
      if (line.resume === undefined) return { kind: "front" };
      end = line.resume;
    }
  }

  /**
   * Resolves when the entry ahead has changed since `line` was read, after `limitMs`, or when the
   * callback passed to `onWait` is called.
   */
  async #waitForChange(
    { key, line }: Extract<QueuePosition, { kind: "behind" }>,
    limitMs: number,
    onWait: (resolve: () => void) => void,
  ): Promise<void> {
    const revision: number = line.appliedIndex; // (invariant: revision-offset)
    const position = { revision, subIndex: WHOLE_REVISION };
    const events = this.#service.events(line.partition, position, { kind: "key", key }, true);
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.setTimer(Math.max(1, limitMs), resolve);
    onWait(resolve);
    events.result.then((response) => {
      // If the history is unavailable, wait for the timer instead of retrying in a tight loop.
      if (response.ok) resolve();
    });
    await promise;
    timer.cancel();
    events.cancel();
  }

  #page(
    prefix: Key,
    range: Pick<PageQuery, "start" | "end" | "reverse" | "limit">,
    bounds: StaleBounds | undefined,
    options: RequestOptions,
  ): Promise<PageResponse | Failure> {
    const query = { ...range, want: "keys", sizeBytesMax: SCAN_RESPONSE_SIZE_BYTES_MAX } as const;
    return this.#service.scanPage(this.#service.partitionOf(prefix), query, bounds, options);
  }

  /** Returns the entry at the head of the queue, or undefined if the queue is empty. */
  async holder(prefix: Key, options: RequestOptions): Promise<Holder | undefined | Failure> {
    const all = { start: prefix, end: prefixEnd(prefix), reverse: false, limit: SCAN_LIMIT_MAX };
    const line = await this.#page(prefix, all, undefined, options);
    if (!line.ok) return line;
    if (line.records.length === 0) return undefined;
    const first = line.records.reduce((a, b) => a.createRevision < b.createRevision ? a : b);
    const response = await this.#service.read(first.key, options);
    if (!response.ok) return response;
    return response.record && { record: response.record, timeMs: response.timeMs };
  }

  renew(
    { prefix, token, options }: Waiter,
    idempotency?: Idempotency,
    { rewrites = false } = {},
  ): Promise<WriteResponse | Failure> {
    const key = waiterPrefix(prefix, token);
    // An entry whose key was deleted is lost, even if its lease still exists.
    const isThere = { target: "prefix", key, exists: true } as const;
    const then: TxnOperation[] = [{ kind: "renew", key: prefix, lease: token }];
    if (rewrites) then.push({ kind: "touch", key, expiry: { kind: "lease", lease: token } });
    return this.#service.write(txn(then, [isThere]), idempotency, options);
  }

  release(
    { prefix, token, options }: Waiter,
    idempotency?: Idempotency,
  ): Promise<WriteResponse | Failure> {
    const drop = { kind: "drop", key: prefix, lease: token } as const;
    return this.#service.write(txn([drop]), idempotency, options);
  }
}
