// A bounded map of the keys on which conflicts have occurred recently.

import { REDIS_CONTENDED_KEYS_MAX, REDIS_CONTENDED_MS } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";

/** Values that expire `REDIS_CONTENDED_MS` after they were set, by key. */
export class RecentKeys<Value> {
  readonly #clock: Clock;
  /** Entries in the order of expiry. */
  readonly #entries = new Map<Key, { readonly value: Value; readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether no value has been set, or all have been removed. */
  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  delete(key: Key): void {
    this.#entries.delete(key);
  }

  get(key: Key): Value | undefined {
    const entry = this.#entries.get(key);
    return entry !== undefined && entry.untilMs > this.#clock.monotonicMs()
      ? entry.value
      : undefined;
  }

  set(key: Key, value: Value): void {
    const nowMs = this.#clock.monotonicMs();
    this.#entries.delete(key);
    this.#entries.set(key, { value, untilMs: nowMs + REDIS_CONTENDED_MS });
    for (const [oldest, { untilMs }] of this.#entries) {
      if (untilMs > nowMs && this.#entries.size <= REDIS_CONTENDED_KEYS_MAX) break;
      this.#entries.delete(oldest);
    }
  }
}
