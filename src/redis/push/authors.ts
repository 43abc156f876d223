// Records which connection made a change, for CLIENT TRACKING NOLOOP. Changes are read from the watch
// history, which does not name their authors, so a write is matched by its key and its revision. If
// there is any doubt, the author is unknown: a needless invalidation is safe, a missing one is not.

import type { Revision } from "../../base/ids.ts";
import { REDIS_TRACKED_KEYS_MAX } from "../../base/limits.ts";
import type { Key } from "../../store/types.ts";
import type { Client } from "../client.ts";

/** The author of a revision in which the commands of several connections were merged. */
const SEVERAL_CLIENTS = -1;

export class Authors {
  /** Client IDs by revision and key, oldest first. */
  readonly #authors = new Map<string, number>();
  readonly #inFlight = new WeakMap<Client, Set<Promise<unknown>>>();

  /** Notes a write that will `record` its keys before it settles. Its change may arrive first. */
  expect(client: Client, write: Promise<unknown>): void {
    const writes = this.#inFlight.get(client) ?? new Set();
    this.#inFlight.set(client, writes.add(write));
    const forget = () => writes.delete(write);
    write.then(forget, forget);
  }

  /** Resolves when the writes that the client has in flight now have settled. */
  settled(client: Client): Promise<unknown> {
    return Promise.allSettled(this.#inFlight.get(client) ?? []);
  }

  record({ id }: Client, key: Key, revision: Revision): void {
    const change = `${revision} ${key}`;
    const known = this.#authors.get(change) ?? id;
    this.#authors.set(change, known === id ? id : SEVERAL_CLIENTS);
    // Clearing is safe only between revisions: half of a merged one would have a false author.
    if (this.#authors.size <= REDIS_TRACKED_KEYS_MAX) return;
    for (const old of this.#authors.keys()) {
      if (!old.startsWith(`${revision} `)) this.#authors.delete(old);
      if (this.#authors.size <= REDIS_TRACKED_KEYS_MAX * 0.99) break;
    }
  }

  isSoleAuthor({ id }: Client, key: Key, revision: Revision): boolean {
    return this.#authors.get(`${revision} ${key}`) === id;
  }
}
