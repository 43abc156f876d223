// The Redis frontend's use of key reservations. A request that keeps conflicting reserves the keys
// and ranges that its attempts have used, so that other writers wait until it has committed. Its
// reads are reserved in shared mode. A reservation is advisory: the commit compares every revision.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import { containsKey, type KeyRange, mergeRanges, prefixEnd } from "../../base/key_ranges.ts";
import { REDIS_RESERVED_ATTEMPTS_MAX } from "../../base/limits.ts";
import {
  type Failure,
  keepReserved,
  type RequestOptions,
  type Reservation,
} from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key, TxnOperation } from "../../store/types.ts";
import { listAccesses } from "../../node/api/submission.ts";
import type { Caller } from "../speculation/speculative_command.ts";

/** Failures that concern only the reservation. The request continues without one. */
const DISPENSABLE_CODES: ReadonlySet<string> = new Set(["overloaded", "forbidden"]);

/** Number of an attempt's new keys that are compared with those of the attempt before. */
const NEW_KEYS_MAX = 8;

/** Returns the longest prefix that `key` has in common with one of `others`. */
function findCommonPrefix(key: Key, others: readonly Key[]): Key {
  let length = 0;
  while (
    length < key.length && others.some((other) => other.startsWith(key.slice(0, length + 1)))
  ) {
    length++;
  }
  return key.slice(0, length);
}

export class Escalation {
  /** Whether the reservation requests that the leaders postpone the expiry of the reserved keys. */
  holdsExpiry = false;
  readonly #caller: Caller;
  readonly #clock: Clock;
  /** The keys of all attempts, with whether any has written them. */
  readonly #keys = new Map<Key, boolean>();
  #ranges: KeyRange[] = [];
  /** For each attempt, some of the keys that no earlier attempt has used. */
  readonly #newKeys: Key[][] = [];
  #acquired: { readonly reservation: Reservation; release(): void } | undefined;

  constructor(caller: Caller, clock: Clock) {
    this.#caller = caller;
    this.#clock = clock;
  }

  /** The reservation that a commit must present. */
  get reservation(): Reservation | undefined {
    return this.#acquired?.reservation;
  }

  /** By partition, indexes that include all earlier writes of the reserved keys. */
  get indexes(): Map<PartitionId, LogIndex> {
    const { partitions = [], appliedIndexes = [] } = this.reservation ?? {};
    return new Map(partitions.map((partition, i) => [partition, appliedIndexes[i]]));
  }

  /** Adds the keys and ranges of an attempt to the set that `reserve` acquires. */
  add(
    read: Iterable<Key>,
    operations: readonly TxnOperation[],
    listed: readonly KeyRange[] = [],
  ): void {
    const ranges = [...this.#ranges, ...listed];
    const newKeys: Key[] = [];
    for (const key of read) {
      if (this.#keys.has(key)) continue;
      this.#keys.set(key, false);
      const isCovered = ranges.some((range) => containsKey(range, key));
      if (!isCovered && newKeys.length < NEW_KEYS_MAX) newKeys.push(key);
    }
    for (const { start, writes } of listAccesses(operations)) {
      if (writes) this.#keys.set(start, true);
    }
    // Names that keep changing, such as `bucket:7` and `bucket:9`, are reserved by their prefix.
    for (const key of this.#newKeys.length < REDIS_RESERVED_ATTEMPTS_MAX ? [] : newKeys) {
      const start = findCommonPrefix(key, this.#newKeys.at(-1)!);
      ranges.push({ start, end: prefixEnd(start) ?? start });
    }
    this.#newKeys.push(newKeys);
    this.#ranges = mergeRanges(ranges);
  }

  /** Returns whether the reservation covers the ranges, and has lasted since it was granted. */
  async stillCovers(ranges: readonly KeyRange[]): Promise<boolean> {
    const isCovered = mergeRanges([...this.#ranges, ...ranges]).every(({ start, end }, i) =>
      start === this.#ranges[i]?.start && end === this.#ranges[i].end
    );
    return isCovered && this.reservation !== undefined &&
      await this.#caller.service().renewReservation(this.reservation);
  }

  /**
   * Waits for the request's turn. A holder never waits, so this releases the earlier keys first.
   */
  async reserve(options: RequestOptions): Promise<Failure | undefined> {
    this.release();
    const ranges = this.#ranges.map((range) => ({ ...range, isRange: true, writes: false }));
    const keys = [];
    for (const [start, writes] of this.#keys) {
      const range = ranges.find((range) => containsKey(range, start));
      // The next attempt may write other keys of the range.
      if (range !== undefined) range.writes ||= writes;
      else keys.push({ start, isRange: false, writes });
    }
    const service = this.#caller.service();
    const query = { accesses: [...keys, ...ranges], holdsExpiry: this.holdsExpiry };
    const granted = await service.reserve(query, options);
    if (!granted.ok) return DISPENSABLE_CODES.has(granted.code) ? undefined : granted;
    // The commit goes through the node's own service, which does not know the token.
    const reservation = { ...granted, owner: this.#caller.owner };
    this.#acquired = { reservation, release: keepReserved(service, this.#clock, granted) };
    return undefined;
  }

  release(): void {
    this.#acquired?.release();
    this.#acquired = undefined;
  }
}
