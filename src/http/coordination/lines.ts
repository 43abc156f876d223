// Locks and elections for clients without the SDK: takes a place in a waiting line (base/lock_keys.ts), waits for its turn,
// renews it, gives it up. A place is a key with a lease, whose id is the token.

import type { Scope } from "../../auth/mod.ts";
import { prefixEnd } from "../../base/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { placePrefix } from "../../base/lock_keys.ts";
import { SCAN_ANSWER_SIZE_BYTES_MAX, SCAN_LIMIT_MAX } from "../../base/limits.ts";
import { failure } from "../../node/failure.ts";
import { RequestOutcome } from "../../node/request_outcome.ts";
import type {
  Failure,
  NodeService,
  PageAnswer,
  RequestOptions,
  StaleBounds,
  WriteAnswer,
} from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { type PageQuery, WHOLE_REVISION } from "../../store/mod.ts";
import type { Idempotency, Key, RecordView, TxnCommand, TxnOperation } from "../../store/types.ts";

/** Renewals in a time to live, while a client waits: one may fail. */
const RENEWALS = 3;
/** Places looked at together for one ahead. */
const NEAREST = 8;
const STOPPING = failure("stopping", "none", "this node is stopping: wait at another one");
const GONE = failure("unavailable", "none", "the client has gone, and its place with it");

export interface LinePlace {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly ttlMs: number;
  /** How long to wait for the place in front; 0: not at all. */
  readonly waitMs: number;
}

export type Acquired =
  | { readonly kind: "held"; readonly token: Revision; readonly ttlMs: number }
  /** Another client is in front. */
  | { readonly kind: "locked"; readonly holder: Holder | undefined }
  /** The place in the line was lost while it was waited for. */
  | { readonly kind: "lost" }
  /** The write that takes or renews a place was decided otherwise. */
  | { readonly kind: "refused"; readonly answer: WriteAnswer }
  | Failure;

export interface Holder {
  readonly record: RecordView;
  /** Partition time when it was read. */
  readonly timeMs: number;
}

/** A place that was taken, and how to ask about it. */
interface Standing {
  /** The line's. */
  readonly prefix: Key;
  readonly token: Revision;
  readonly options: RequestOptions;
}

/** How a place stands in its line. */
export type Turn =
  /** None is ahead of it. */
  | { readonly kind: "front" }
  /** `key` is ahead of it, as `line` was read. */
  | { readonly kind: "behind"; readonly key: Key; readonly line: PageAnswer }
  | { readonly kind: "lost" };

/** What is done whether the client is still there or not. */
function withoutClient(standing: Standing): Standing {
  return { ...standing, options: { ...standing.options, client: undefined } };
}

function txn(then: readonly TxnOperation[], compares: TxnCommand["compares"] = []): TxnCommand {
  return { kind: "txn", compares, then, else: [] };
}

/** Whether a renewal found its lease and its place. */
function isDone({ applied }: WriteAnswer): boolean {
  return applied.result.kind === "txn" && applied.result.succeeded;
}

export class Lines {
  readonly #service: NodeService;
  readonly #clock: Clock;
  readonly #scope: Scope | undefined;

  constructor(service: NodeService, clock: Clock, scope: Scope | undefined) {
    this.#scope = scope;
    this.#service = service;
    this.#clock = clock;
  }

  /** `prefix` is the line's. */
  async acquire(
    prefix: Key,
    place: LinePlace,
    idempotency: Idempotency | undefined,
    options: RequestOptions,
  ): Promise<Acquired> {
    const { value, contentType, ttlMs, waitMs } = place;
    const sentMs = this.#clock.monotonicMs();
    const expiry = { kind: "lease", lease: 0 } as const;
    const then: TxnOperation[] = [
      { kind: "grant", key: prefix, ttlMs },
      { kind: "putStamped", prefix, suffix: "", value, contentType, expiry },
    ];
    const isFree = { target: "prefix", key: prefix, exists: false } as const;
    const answer = await this.#service.write(
      txn(then, waitMs === 0 ? [isFree] : []),
      idempotency,
      options,
    );
    if (!answer.ok) return answer;
    const { result } = answer.applied;
    if (result.kind !== "txn") return { kind: "refused", answer };
    const token = result.revision;
    // What was free has one place now; a replay may be of one that has ended since.
    if (result.succeeded && waitMs === 0 && !answer.applied.replayed) {
      return { kind: "held", token, ttlMs };
    }
    if (!result.succeeded) return await this.#lockedBy(prefix, options);
    const takenMs = answer.applied.replayed ? undefined : sentMs;
    return await this.#toFront({ prefix, token, options }, place, takenMs);
  }

  async #lockedBy(prefix: Key, options: RequestOptions): Promise<Acquired> {
    const holder = await this.holder(prefix, options);
    return holder !== undefined && "ok" in holder ? holder : { kind: "locked", holder };
  }

  /**
   * Waits for the turn of a place, and renews it meanwhile. `takenMs`: since when it lives; undefined after a replay,
   * whose first attempt may have been long ago.
   */
  async #toFront(
    standing: Standing,
    { ttlMs, waitMs }: LinePlace,
    takenMs: number | undefined,
  ): Promise<Acquired> {
    const { prefix, token, options } = standing;
    const renewalMs = ttlMs / RENEWALS;
    let nowMs = this.#clock.monotonicMs();
    const untilMs = (takenMs ?? nowMs) + waitMs;
    let renewedMs = takenMs ?? -Infinity;
    const outcome = new RequestOutcome();
    outcome.recordEffect(); // The place in the line exists until it is released.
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
      if (turn.kind === "front") {
        return { kind: "held", token, ttlMs: Math.max(1, Math.floor(renewedMs + ttlMs - nowMs)) };
      }
      if (nowMs >= untilMs) {
        const released = await this.#leave(standing);
        if (!released.ok) return outcome.report(released);
        return await this.#lockedBy(prefix, options);
      }
    }
  }

  /** The same as `turn`. A client that goes meanwhile leaves its place: it must never become the holder (RULES 99). */
  turnOrLeave(standing: Standing, waitMs: number): Promise<Turn | Failure> {
    // The client names the place, so its token must hold now: the body may have arrived late.
    const denial = this.#scope?.checkKey("write", standing.prefix);
    return denial === undefined ? this.#turnOrLeave(standing, waitMs) : Promise.resolve(denial);
  }

  async #turnOrLeave(standing: Standing, waitMs: number): Promise<Turn | Failure> {
    const { client } = standing.options;
    const turn = await this.turn(standing, waitMs);
    // Its end may be among what arrived together with its turn.
    if (waitMs > 0) await new Promise<void>((resolve) => this.#clock.defer(resolve));
    const isRevoked = "ok" in turn && turn.code === "forbidden";
    if (!isRevoked && !client?.signal.aborted) return turn;
    await this.#leave(standing);
    return isRevoked ? turn : GONE;
  }

  /** Gives up the place that a request waits in, even if its client has gone or lost its token. */
  #leave(standing: Standing): Promise<WriteAnswer | Failure> {
    const { prefix, token, options } = withoutClient(standing);
    const drop = { kind: "drop", key: prefix, lease: token } as const;
    this.#scope?.exemptFromRevocation(drop);
    return this.#service.write(txn([drop]), undefined, options);
  }

  /**
   * How a place stands in its line, after `waitMs` at most if another one is ahead of it. Any replica that has applied the
   * place can say that none is left ahead: later places have greater tokens, so that stays true.
   */
  async turn(standing: Standing, waitMs: number): Promise<Turn | Failure> {
    const { token, options: { client } } = standing;
    const untilMs = this.#clock.monotonicMs() + waitMs;
    const applied: number = token; // a revision is a log index
    let wake = () => {};
    let end: Failure | undefined;
    const endWith = (reason: Failure) => () => {
      end ??= reason;
      wake();
    };
    const leave = endWith(GONE);
    const forget = this.#service.onStopping(endWith(STOPPING));
    client?.signal.addEventListener("abort", leave);
    try {
      for (;;) {
        const leftMs = untilMs - this.#clock.monotonicMs();
        // A replica that is cut off learns of no change: the last look is at the leader's.
        const bounds = leftMs > 0 ? { minApplied: applied } : undefined;
        const look = await this.#ahead(standing, bounds);
        if ("ok" in look || look.kind !== "behind" || leftMs <= 0) return look;
        if (end !== undefined) return end;
        await this.#change(look, leftMs, (resolve) => wake = resolve);
      }
    } finally {
      forget();
      client?.signal.removeEventListener("abort", leave);
    }
  }

  /** Finds a place ahead, the nearest one as a rule. */
  async #ahead(
    { prefix, token, options }: Standing,
    bounds: StaleBounds | undefined,
  ): Promise<Turn | Failure> {
    const own = placePrefix(prefix, token);
    const place = { start: own, end: prefixEnd(own), reverse: false, limit: 1 };
    const mine = await this.#page(prefix, place, bounds, options);
    if (!mine.ok) return mine;
    if (mine.records.length === 0) return { kind: "lost" };
    // Clients of clusters without leases stand under random names, before all others in the order of keys.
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

  /** Resolves when the place ahead may have gone since the line was read, the time is over, or it is told to. */
  async #change(
    { key, line }: Extract<Turn, { kind: "behind" }>,
    limitMs: number,
    onWait: (resolve: () => void) => void,
  ): Promise<void> {
    const revision: number = line.appliedIndex; // a revision is a log index
    const position = { revision, subIndex: WHOLE_REVISION };
    const events = this.#service.events(line.partition, position, { kind: "key", key }, true);
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.setTimer(Math.max(1, limitMs), resolve);
    onWait(resolve);
    events.result.then((answer) => {
      // A history that can't be read just now is not asked again at once.
      if (answer.ok) resolve();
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
  ): Promise<PageAnswer | Failure> {
    const query = { ...range, want: "keys", sizeBytesMax: SCAN_ANSWER_SIZE_BYTES_MAX } as const;
    return this.#service.scanPage(this.#service.partitionOf(prefix), query, bounds, options);
  }

  /** The client in front; undefined if the line is empty. */
  async holder(prefix: Key, options: RequestOptions): Promise<Holder | undefined | Failure> {
    const all = { start: prefix, end: prefixEnd(prefix), reverse: false, limit: SCAN_LIMIT_MAX };
    const line = await this.#page(prefix, all, undefined, options);
    if (!line.ok) return line;
    if (line.records.length === 0) return undefined;
    const first = line.records.reduce((a, b) => a.createRevision < b.createRevision ? a : b);
    const answer = await this.#service.read(first.key, options);
    if (!answer.ok) return answer;
    return answer.record && { record: answer.record, timeMs: answer.timeMs };
  }

  renew(
    { prefix, token, options }: Standing,
    idempotency?: Idempotency,
  ): Promise<WriteAnswer | Failure> {
    // A place whose key was deleted is lost.
    const isThere = { target: "prefix", key: placePrefix(prefix, token), exists: true } as const;
    const then = [{ kind: "renew", key: prefix, lease: token }] as const;
    return this.#service.write(txn(then, [isThere]), idempotency, options);
  }

  release(
    { prefix, token, options }: Standing,
    idempotency?: Idempotency,
  ): Promise<WriteAnswer | Failure> {
    const drop = { kind: "drop", key: prefix, lease: token } as const;
    return this.#service.write(txn([drop]), idempotency, options);
  }
}
