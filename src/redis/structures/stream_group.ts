// The consumers of a stream that share its entries: each entry goes to one of them, and is pending until that one has
// acknowledged it.

import { compareIds, countBefore, type ItemsById, placeOf, type StreamId } from "./stream_id.ts";
import { Cost, spend } from "../budget.ts";

/** An entry that a consumer has got and not acknowledged. The entry itself may be deleted by now. */
export interface Pending {
  readonly id: StreamId;
  readonly consumer: string;
  /** Partition time of the latest delivery. */
  readonly deliveredMs: number;
  readonly deliveries: number;
}

export interface PendingItems extends ItemsById<Pending> {
  /** Of one consumer, after an id; present where there is a quicker way than a look at all. */
  of?(consumer: string, after: StreamId | undefined, countMax: number): Pending[];
  countOf?(consumer: string): number;
  /** As in {@linkcode ConsumerGroup}; present where addressing by id is faster than by place. */
  put?(pending: Pending): void;
  release?(id: StreamId): boolean;
}

export class ConsumerGroup {
  /** The latest entry that was delivered for the first time. */
  last: StreamId;
  /** How many entries there ever were up to it; undefined: not known. */
  read: number | undefined;
  /** By name: the partition time at which a consumer was heard of last. */
  readonly seenMs: Map<string, number>;
  /** In the order of their ids. *Invariant:* their consumers are among those of the group. */
  readonly pending: PendingItems;

  constructor(
    last: StreamId,
    read: number | undefined,
    pending: PendingItems = [],
    seenMs: Map<string, number> = new Map(),
  ) {
    this.last = last;
    this.read = read;
    this.pending = pending;
    this.seenMs = seenMs;
  }

  /** The names of its consumers, in the order of their bytes. */
  get consumers(): string[] {
    spend(this.seenMs.size * Cost.search);
    return [...this.seenMs.keys()].sort();
  }

  /** `countMax` of them at most, after an id if one is given. */
  pendingOf(consumer: string, after?: StreamId, countMax = Infinity): Pending[] {
    if (this.pending.of !== undefined) return this.pending.of(consumer, after, countMax);
    spend(this.pending.length * Cost.element);
    return this.pending.slice().filter((one) =>
      one.consumer === consumer && (after === undefined || compareIds(one.id, after) > 0)
    ).slice(0, countMax);
  }

  countOf(consumer: string): number {
    return this.pending.countOf?.(consumer) ?? this.pendingOf(consumer).length;
  }

  find(id: StreamId): Pending | undefined {
    const place = placeOf(this.pending, id);
    return place === undefined ? undefined : this.pending.at(place);
  }

  /** Takes the place of what was pending with the same id. */
  put(pending: Pending): void {
    if (this.pending.put !== undefined) return this.pending.put(pending);
    spend(Cost.search);
    const place = countBefore(this.pending, pending.id);
    this.pending.splice(place, this.pending.at(place)?.id === pending.id ? 1 : 0, pending);
  }

  /** False if it was not pending. */
  release(id: StreamId): boolean {
    if (this.pending.release !== undefined) return this.pending.release(id);
    spend(Cost.search);
    const place = placeOf(this.pending, id);
    if (place === undefined) return false;
    this.pending.splice(place, 1);
    return true;
  }

  /** Removes a consumer. Returns how many entries were pending with it: no other consumer gets them. */
  dismiss(consumer: string): number {
    const own = this.pendingOf(consumer);
    for (const { id } of own) this.release(id);
    this.seenMs.delete(consumer);
    return own.length;
  }
}
