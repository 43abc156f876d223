// Advisory reservations of keys and ranges on a partition's leader, with leases and a FIFO queue. A
// request that keeps conflicting reserves what it uses, and other writes of those keys wait until
// it has committed. Reads never wait.
//
// The queue is not replicated and decides nothing, because the holder's commit still compares every
// revision. Losing a reservation costs only a retry (invariant: reservations-are-advisory).
//
// The queue has three kinds of entries, in the order of their arrival (invariant:
// reservation-order):
// - A reservation is granted when no earlier entry conflicts with it. It blocks writes from then
//   on, and its holder is notified once earlier writes and write locks of its keys have drained.
// - A write waits while a granted reservation covers a key that it writes.
// - A turn waits in place of a two-phase commit, whose prepares may hold locks elsewhere and are
//   therefore rejected. A granted turn holds back only later reservations. If it also blocked
//   prepares, their coordinators would take turns as well, and the convoy would never end.

import { registerGauges } from "../../base/gauges.ts";
import { assert } from "../../base/assert.ts";
import type { LogIndex } from "../../base/ids.ts";
import { AFTER_ALL_KEYS, type KeyRange, mergeRanges, overlapsAny } from "../../base/key_ranges.ts";
import {
  LOCK_QUEUE_SIZE_BYTES_MAX,
  LOCK_QUEUE_WAITERS_MAX,
  RESERVATION_LEASE_MS,
  RESERVATION_MS_MAX,
  RESERVATION_TOKEN_SHARE,
  RESERVATIONS_MAX,
  RESERVATIONS_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Touched } from "../../store/commands/operation.ts";
import type { Failure, Respond } from "../api/api_types.ts";
import { failure } from "../api/errors.ts";
import {
  estimateAccessesSize,
  type ReservationRequest,
  type ReservationResponse,
} from "../peer/reservation_codec.ts";

/** Shortest interval between two checks of whether a reservation's keys have drained. */
const DRAIN_INTERVAL_MS = 1;
/** Part of a waiter's time that is left for its proposal, or for its rejection to arrive. */
const MARGIN_MS = 100;

/** The key that large uploads reserve (`routing/upload_mutex.ts`). */
export const UPLOAD_MUTEX_KEY = "\0upload turn";
/** Lease of that reservation. Its holders collect garbage, which can stall a busy node for long. */
const UPLOAD_MUTEX_LEASE_MS = 4_000;

const TOO_MANY = failure("overloaded", "none", "too many keys are reserved");
/** A rejection that the router retries. */
const DROPPED = failure("busy", "none", "another request has reserved some of the keys");

export interface ReservationsDeps {
  readonly clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly memory: ReservationMemory;
  /** Returns whether an admitted write that has not been proposed, or a lock, may change a key. */
  hasWriters(accesses: readonly Touched[]): boolean;
  /** Returns a test of whether all writes proposed so far have been applied. */
  markLog(): () => boolean;
  appliedIndex(): LogIndex;
  /** Holds back the expiry of keys until the returned function is called (`expiry_holds.ts`). */
  holdExpiry(ranges: readonly KeyRange[]): () => void;
}

/** The memory that the reservations of all partitions use on one node, in total and by token. */
export class ReservationMemory {
  #totalBytes = 0;
  readonly #ownerBytes = new Map<string, number>();

  /** Returns whether a reservation fits. Without tokens the owner is "", and has no share. */
  admits(owner: string, sizeBytes: number): boolean {
    const ownBytes = (this.#ownerBytes.get(owner) ?? 0) + sizeBytes;
    return this.#totalBytes + sizeBytes <= RESERVATIONS_SIZE_BYTES_MAX &&
      (owner === "" || ownBytes <= RESERVATION_TOKEN_SHARE * RESERVATIONS_SIZE_BYTES_MAX);
  }

  /** Size of the reservations of all owners. */
  get totalBytes(): number {
    return this.#totalBytes;
  }

  add(owner: string, changeBytes: number): void {
    this.#totalBytes += changeBytes;
    assert(this.#totalBytes >= 0, "a reservation must free its memory only once");
    const ownBytes = (this.#ownerBytes.get(owner) ?? 0) + changeBytes;
    if (ownBytes === 0) this.#ownerBytes.delete(owner);
    else this.#ownerBytes.set(owner, ownBytes);
  }
}

/** A write that met a reservation. */
export interface WaitingWrite {
  readonly accesses: readonly Touched[];
  readonly sizeBytes: number;
  readonly deadlineMs: number;
  proceed(): void;
  reject(failure: Failure): void;
}

interface Entry {
  readonly kind: "reservation" | "turn" | "write";
  /** The ID of a reservation or turn, and the token that may renew and release it. */
  readonly id?: number;
  readonly owner: string;
  readonly accesses: readonly Touched[];
  /** The keys that the entry may write, and all its keys, as merged ranges. */
  readonly written: readonly KeyRange[];
  readonly used: readonly KeyRange[];
  readonly sizeBytes: number;
  /** The request that still awaits its response. */
  waiter: Pick<WaitingWrite, "deadlineMs" | "proceed" | "reject"> | undefined;
  /** The entry whose removal this entry waits for. */
  blocker?: Entry | undefined;
  /** For a write or turn, the token of the reservation that it met on arrival. */
  behind?: string;
  readonly holdsExpiry?: boolean | undefined;
  endHold?: () => void;
  grantedMs?: number;
  leaseEndMs: number;
  timer?: TimerHandle;
}

function toRange({ start, end = AFTER_ALL_KEYS, isRange }: Touched): KeyRange {
  return { start, end: isRange ? end : `${start}\0` };
}

function toRanges(accesses: readonly Touched[]): KeyRange[] {
  return mergeRanges(accesses.map(toRange));
}

function toWrittenRanges(accesses: readonly Touched[]): KeyRange[] {
  return toRanges(accesses.filter(({ writes }) => writes));
}

function conflicts(a: Entry, b: Entry): boolean {
  if (a.kind !== "reservation" && b.kind !== "reservation") return false;
  return overlapsAny(a.written, b.used) || overlapsAny(a.used, b.written);
}

export class Reservations {
  readonly #deps: ReservationsDeps;
  /** All entries, in the order of their arrival. */
  #entries: Entry[] = [];
  readonly #byId = new Map<number, Entry>();
  /** The granted entries of kind `reservation`. */
  readonly #granted = new Set<Entry>();

  constructor(deps: ReservationsDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "reservations": () => this.size });
  }

  /** Number of reservations, turns and waiting writes. */
  get size(): number {
    return this.#entries.length;
  }

  /** Whether a write can meet a reservation. If not, callers can skip decoding their commands. */
  get mayBlock(): boolean {
    return this.#granted.size > 0;
  }

  /** Returns whether a granted reservation covers the key. */
  isReserved(key: string): boolean {
    return this.mayBlock &&
      this.check([{ start: key, isRange: false, writes: true }]) !== undefined;
  }

  /** Returns the conflict of a write or prepare with the reservations other than `ownId`. */
  check(accesses: readonly Touched[], ownId?: number): Failure | undefined {
    const others = [...this.#granted].filter(({ id }) => id !== ownId);
    if (others.length === 0) return undefined;
    const written = toWrittenRanges(accesses);
    const holders = others.filter(({ used }) => overlapsAny(written, used));
    if (holders.length === 0) return undefined;
    const blocked = accesses.filter((access) => {
      const range = [toRange(access)];
      return access.writes && holders.some(({ used }) => overlapsAny(range, used));
    });
    return { ...DROPPED, keys: [...new Set(blocked.map(({ start }) => start))], isReserved: true };
  }

  /** Lets the write proceed in its turn, or rejects it shortly before its deadline. */
  enqueueWrite(write: WaitingWrite): void {
    const { accesses, sizeBytes } = write;
    const written = toWrittenRanges(accesses);
    const fields = { accesses, written, used: written, sizeBytes, leaseEndMs: Infinity };
    this.#add({ kind: "write", owner: "", ...fields, waiter: this.#withMargin(write) });
  }

  /** Acquires, renews or releases a reservation or a turn. `done` runs once. */
  handle(
    request: ReservationRequest,
    deadlineMs: number,
    done: Respond<ReservationResponse>,
  ): void {
    const { action, id, owner, accesses, holdsExpiry } = request;
    const { clock, memory } = this.#deps;
    const respond = (isHeld: boolean): void =>
      done({ ok: true, isHeld, appliedIndex: this.#deps.appliedIndex() });
    const known = this.#byId.get(id);
    if (known !== undefined && known.owner !== owner) return respond(false);
    const isUploadMutex = (known ?? request).accesses[0]?.start === UPLOAD_MUTEX_KEY;
    const leaseEndMs = clock.monotonicMs() +
      (isUploadMutex ? UPLOAD_MUTEX_LEASE_MS : RESERVATION_LEASE_MS);
    if (action === "renew" && known !== undefined) {
      known.leaseEndMs = leaseEndMs;
      this.#setTimer(known);
      return respond(true);
    }
    // A repeated acquisition replaces the attempt whose response was lost.
    if (known !== undefined) this.#remove(known, DROPPED);
    if (action === "renew" || action === "release") return respond(false);
    const sizeBytes = estimateAccessesSize(accesses);
    if (action === "reserve") {
      if (this.#isFullFor(owner) || !memory.admits(owner, sizeBytes)) return done(TOO_MANY);
      memory.add(owner, sizeBytes);
    }
    this.#add({
      kind: action === "turn" ? "turn" : "reservation",
      id,
      owner,
      accesses,
      holdsExpiry,
      written: toWrittenRanges(accesses),
      used: toRanges(accesses),
      sizeBytes,
      leaseEndMs,
      waiter: this.#withMargin({ deadlineMs, proceed: () => respond(true), reject: done }),
    });
  }

  #withMargin({ deadlineMs, proceed, reject }: NonNullable<Entry["waiter"]>): Entry["waiter"] {
    const leftMs = deadlineMs - this.#deps.clock.monotonicMs();
    return { deadlineMs: deadlineMs - Math.min(MARGIN_MS, leftMs / 5), proceed, reject };
  }

  #isFullFor(owner: string): boolean {
    const all = this.#entries.filter(({ kind }) => kind === "reservation");
    if (all.length >= RESERVATIONS_MAX) return true;
    const own = all.filter((entry) => entry.owner === owner);
    return owner !== "" && own.length >= RESERVATION_TOKEN_SHARE * RESERVATIONS_MAX;
  }

  /**
   * Returns whether the writes and turns behind one token's reservations have reached the limits of
   * a lock queue. With a common limit, that token could crowd out the waiters of all others.
   */
  #isFullBehind(owner: string): boolean {
    const waiters = this.#entries.filter(({ behind }) => behind === owner);
    return waiters.length >= LOCK_QUEUE_WAITERS_MAX ||
      waiters.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) >= LOCK_QUEUE_SIZE_BYTES_MAX;
  }

  #add(entry: Entry): void {
    this.#entries.push(entry);
    if (entry.kind !== "reservation") {
      const behind = this.#findBlocker(entry)?.owner ?? "";
      if (this.#isFullBehind(behind)) return this.#forget(entry, DROPPED);
      entry.behind = behind;
    }
    if (entry.id !== undefined) this.#byId.set(entry.id, entry);
    this.#setTimer(entry);
    this.#advance(entry);
  }

  /**
   * Schedules the entry's expiry. A lease also runs while its entry waits, so that all entries of a
   * dead holder end together.
   */
  #setTimer(entry: Entry): void {
    const { clock } = this.#deps;
    const { leaseEndMs, waiter, grantedMs = Infinity } = entry;
    const deadlineMs = waiter?.deadlineMs ?? Infinity;
    const endMs = Math.min(leaseEndMs, deadlineMs, grantedMs + RESERVATION_MS_MAX);
    entry.timer?.cancel();
    entry.timer = clock.setTimer(Math.max(0, endMs - clock.monotonicMs()), () => {
      const late = () => this.check(entry.accesses, entry.id) ?? { ...DROPPED, isReserved: true };
      this.#remove(entry, endMs === deadlineMs ? late() : DROPPED);
    });
  }

  /**
   * Serves the entry unless it must wait. Returns whether it is a write, and has left the queue.
   */
  #advance(entry: Entry): boolean {
    assert(entry.grantedMs === undefined, "an entry must be granted only once");
    entry.blocker = this.#findBlocker(entry);
    if (entry.blocker !== undefined) return false;
    entry.grantedMs = this.#deps.clock.monotonicMs();
    if (entry.kind === "reservation") {
      this.#granted.add(entry);
      if (entry.holdsExpiry) entry.endHold = this.#deps.holdExpiry(entry.used);
      this.#drain(entry);
    } else this.#proceed(entry);
    return entry.kind === "write";
  }

  /**
   * Returns an entry that this entry must wait for. A waiting reservation does not block writes,
   * which finish immediately. Choosing the latest blocker wakes one waiter of a hot key at a time.
   */
  #findBlocker(entry: Entry): Entry | undefined {
    if (entry.kind === "write") {
      return this.#granted.values().find((granted) => conflicts(granted, entry));
    }
    for (let i = this.#entries.lastIndexOf(entry) - 1; i >= 0; i--) {
      if (conflicts(this.#entries[i], entry)) return this.#entries[i];
    }
    return undefined;
  }

  /**
   * Notifies the holder of its grant once nothing that was admitted earlier can change its keys.
   */
  #drain(entry: Entry, isApplied?: () => boolean): void {
    if (!this.#granted.has(entry)) return;
    const { clock, hasWriters, markLog } = this.#deps;
    const mark = hasWriters(entry.accesses) ? undefined : isApplied ?? markLog();
    if (mark?.()) return this.#proceed(entry);
    // The interval grows, because the locks of an in-doubt transaction last for seconds.
    const intervalMs = Math.max(DRAIN_INTERVAL_MS, (clock.monotonicMs() - entry.grantedMs!) / 8);
    clock.setTimer(intervalMs, () => this.#drain(entry, mark));
  }

  #proceed(entry: Entry): void {
    const { waiter } = entry;
    entry.waiter = undefined;
    if (entry.kind === "write") this.#forget(entry, DROPPED);
    else this.#setTimer(entry);
    waiter?.proceed();
  }

  /** Removes the entry, and serves in order the entries that waited for it. */
  #remove(entry: Entry, rejection: Failure): void {
    this.#forget(entry, rejection);
    const removed = new Set([entry]);
    for (const next of [...this.#entries]) {
      if (next.blocker && removed.has(next.blocker) && this.#advance(next)) removed.add(next);
    }
  }

  #forget(entry: Entry, rejection: Failure): void {
    const at = this.#entries.indexOf(entry);
    if (at < 0) return;
    this.#entries.splice(at, 1);
    this.#granted.delete(entry);
    entry.endHold?.();
    if (entry.id !== undefined) this.#byId.delete(entry.id);
    if (entry.kind === "reservation") this.#deps.memory.add(entry.owner, -entry.sizeBytes);
    entry.timer?.cancel();
    entry.blocker = undefined;
    entry.waiter?.reject(rejection);
  }

  /**
   * Drops all entries and rejects their waiters. Call when leadership changes or the replica stops.
   */
  reset(rejection: Failure = DROPPED): void {
    for (const entry of [...this.#entries]) this.#forget(entry, rejection);
  }
}
