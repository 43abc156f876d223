// A cache of the ends of the large collections that this node has recently read from their leaders.
// A command that only reads is *rehearsed* on such an outdated excerpt, so that its first read
// already asks for the items that it will miss. No reply depends on the cache.

import { REDIS_RECENT_EXCERPTS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key, RecordView } from "../../store/types.ts";

/** Length of the longest excerpt that is remembered. */
const EXCERPT_LENGTH_MAX = 8 * 1024;
/** Age at which the size and the ends of a collection are no longer a good guess. */
const AGE_MS_MAX = 10_000;

export interface RecentExcerpt {
  readonly record: RecordView;
  readonly excerpt: string;
  readonly readMs: number;
}

export class RecentExcerpts {
  readonly #clock: Clock;
  readonly #entries = new Map<Key, RecentExcerpt>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  find(key: Key): RecentExcerpt | undefined {
    const entry = this.#entries.get(key);
    return entry && this.#clock.monotonicMs() - entry.readMs < AGE_MS_MAX ? entry : undefined;
  }

  /** Records what a read without wanted items has found. Only a large collection has an excerpt. */
  note(key: Key, record: RecordView | undefined, excerpt: string | undefined): void {
    this.#entries.delete(key);
    if (record === undefined || excerpt === undefined || excerpt.length > EXCERPT_LENGTH_MAX) {
      return;
    }
    if (this.#entries.size === REDIS_RECENT_EXCERPTS_MAX) {
      this.#entries.delete(this.#entries.keys().next().value!);
    }
    this.#entries.set(key, { record, excerpt, readMs: this.#clock.monotonicMs() });
  }
}
