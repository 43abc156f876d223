// A bounded map whose entries expire, for what a node remembers of contended keys.

import { REDIS_CONTENDED_KEYS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";

export class RecentKeys<Value> {
  readonly #clock: Clock;
  /** Entries in the order of their last updates, which is also the order of their removal. */
  readonly #entries = new Map<Key, { readonly value: Value; readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Drops the entries that have expired or exceed the limit, and returns whether none is left. */
  prune(): boolean {
    if (this.#entries.size === 0) return true;
    const nowMs = this.#clock.monotonicMs();
    for (const [key, { untilMs }] of this.#entries) {
      const fits = this.#entries.size <= REDIS_CONTENDED_KEYS_MAX;
      if (fits && untilMs > nowMs) return false;
      this.#entries.delete(key);
    }
    return true;
  }

  /** Returns the key's value, which may have expired since the last call of `prune` or `set`. */
  get(key: Key): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  hasAny(keys: readonly Key[]): boolean {
    return keys.some((key) => this.#entries.has(key));
  }

  values(): IteratorObject<Value> {
    return this.#entries.values().map(({ value }) => value);
  }

  set(keys: readonly Key[], value: Value, forMs: number): void {
    const entry = { value, untilMs: this.#clock.monotonicMs() + forMs };
    this.delete(keys);
    for (const key of keys) this.#entries.set(key, entry);
    this.prune();
  }

  delete(keys: readonly Key[]): void {
    for (const key of keys) this.#entries.delete(key);
  }
}
