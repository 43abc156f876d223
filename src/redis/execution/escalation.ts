// The Redis frontend's use of key reservations. A request that keeps conflicting reserves the keys
// that its attempts have used, so that other writers wait until it has committed. Keys that it only
// reads are shared. A reservation is advisory: the commit still compares every revision.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import { REDIS_RESERVED_ATTEMPTS_MAX } from "../../base/limits.ts";
import {
  type Failure,
  keepReserved,
  type NodeService,
  type Reservation,
  type ReservationQuery,
} from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import type { KeyRange } from "../../redis_data/databases.ts";
import type { Key, TxnOperation } from "../../store/types.ts";
import type { Keyspace } from "./keyspace.ts";
import { listAccesses } from "./keyspace_results.ts";

/** The token on whose behalf a command runs. */
export interface Caller {
  /** Name under which the token's share of a limit is counted. Undefined without authentication. */
  readonly owner: string | undefined;
  /** Returns the node's service, restricted to the token's scope. */
  service(): NodeService;
  /** Returns the ranges of keys that the token may access. */
  ranges(): readonly KeyRange[];
  /** Returns a denial once the token has been revoked. */
  checkRevoked(): Failure | undefined;
}

/** Failures that concern only the reservation. The request continues without one. */
const DISPENSABLE_CODES: ReadonlySet<string> = new Set(["overloaded", "forbidden"]);

export class Escalation {
  readonly #caller: Caller;
  readonly #keyspace: Keyspace;
  readonly #clock: Clock;
  /** The keys of all attempts, with whether any has written them. */
  readonly #keys = new Map<Key, boolean>();
  #attemptCount = 0;
  #takesWholeScope = false;
  #acquired: { readonly reservation: Reservation; release(): void } | undefined;

  constructor(caller: Caller, keyspace: Keyspace, clock: Clock) {
    this.#caller = caller;
    this.#keyspace = keyspace;
    this.#clock = clock;
  }

  /** The reservation that a commit must present. */
  get reservation(): Reservation | undefined {
    return this.#acquired?.reservation;
  }

  /** Returns an index of the partition that includes all earlier writes of the reserved keys. */
  indexOf(partition: PartitionId): LogIndex {
    const { partitions = [], appliedIndexes = [] } = this.reservation ?? {};
    return appliedIndexes[partitions.indexOf(partition)] ?? 0;
  }

  /** Adds the keys of an attempt to those that `reserve` takes. */
  add(read: Iterable<Key>, operations: readonly TxnOperation[]): void {
    const knownCount = this.#keys.size;
    for (const key of read) if (!this.#keys.has(key)) this.#keys.set(key, false);
    for (const { start, writes } of listAccesses(operations)) {
      if (writes) this.#keys.set(start, true);
    }
    const hasNewKeys = this.#keys.size > knownCount;
    if (hasNewKeys && this.#attemptCount >= REDIS_RESERVED_ATTEMPTS_MAX) {
      this.#takesWholeScope = true;
    }
  }

  /**
   * Waits for the request's turn. A holder never waits, so this releases the earlier keys first.
   */
  async reserve(): Promise<Failure | undefined> {
    this.release();
    this.#attemptCount++;
    const service = this.#caller.service();
    const granted = await service.reserve(this.#buildQuery(), this.#keyspace.requestOptions);
    if (!granted.ok) return DISPENSABLE_CODES.has(granted.code) ? undefined : granted;
    // The commit goes through the node's own service, which does not know the token.
    const reservation = { ...granted, owner: this.#caller.owner };
    this.#acquired = { reservation, release: keepReserved(service, this.#clock, granted) };
    return undefined;
  }

  #buildQuery(): ReservationQuery {
    if (!this.#takesWholeScope) {
      return {
        accesses: Array.from(this.#keys, ([start, writes]) => ({ start, isRange: false, writes })),
      };
    }
    return {
      accesses: this.#caller.ranges().map((range) => ({ ...range, isRange: true, writes: true })),
      rangePartitions: [...new Set(this.#keys.keys().map((key) => this.#keyspace.homeOf(key)))],
    };
  }

  release(): void {
    this.#acquired?.release();
    this.#acquired = undefined;
  }
}
