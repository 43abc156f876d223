// Public types of `kv.transact`. They are separate from the implementation, whose internal classes
// must not appear in the package's declarations.

import type { AtomicIncrementOptions, AtomicSetOptions } from "../atomic.ts";
import type { Key } from "../encoding/key.ts";
import type { Compare } from "../txn.ts";
import type { CallOptions, ListOptions, ListSelector } from "../types.ts";

export interface TransactOptions extends CallOptions {
  /**
   * Key that stores the callback's JSON result in the same commit. While the key exists, a call
   * returns that result and does not run its callback.
   */
  readonly idempotencyKey?: Key;
  /** TTL of `idempotencyKey`. The default is one day. */
  readonly idempotencyTtlMs?: number;
}

/** A queue from `kv.queue`. */
export interface MessageSink<T> {
  newMessage(value: T): { readonly id: string; readonly key: string; readonly stored: unknown };
}

/** One run of a transaction. Its methods throw `TypeError` once the callback has ended. */
export interface Transaction {
  /** Returns the key's value, or undefined if it does not exist. Concurrent gets share a request. */
  get<T = unknown>(key: Key): Promise<T | undefined>;
  /** Returns keys and values in order. A key that another client adds to them is a conflict. */
  list<T = unknown>(
    selector: ListSelector | Key,
    options?: Pick<ListOptions, "limit" | "reverse">,
  ): Promise<{ key: Key; value: T }[]>;
  /** Sets a key at the commit. A `Blob` must be read first. */
  set(key: Key, value: unknown, options?: Omit<AtomicSetOptions, "lease">): void;
  delete(key: Key): void;
  /**
   * Adds to an integer without reading it, so it causes no conflict. Reading the key afterwards
   * throws `TypeError`. Outside its bounds, the commit throws `out-of-range`.
   */
  increment(key: Key, by?: number | bigint, options?: Omit<AtomicIncrementOptions, "lease">): void;
  /** Makes the commit throw `GuardError` unless the lock, leadership or lease is still held. */
  guard(held: { readonly guard: Compare }): void;
  /** Sends a message at the commit, and returns its ID. */
  enqueue<T>(queue: MessageSink<T>, value: T): string;
}
