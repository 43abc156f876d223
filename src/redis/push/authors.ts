// Records which connection made a change, for CLIENT TRACKING NOLOOP. Changes are read from the
// watch history, which does not name their authors, so a write is matched by its key and its
// revision. If there is any doubt, the author is unknown: a needless invalidation is safe, a
// missing one is not.

import type { Revision } from "../../base/ids.ts";
import { REDIS_TRACKED_KEYS_MAX } from "../../base/limits.ts";
import type { Key } from "../../store/types.ts";
import type { Client } from "../client.ts";

/** The author of a revision in which the commands of several connections were merged. */
const SEVERAL_CLIENTS = Symbol("several clients");

export class Authors {
  /** The authors' marks by revision and key, oldest first. */
  readonly #authors = new Map<string, symbol>();
  /** A mark for each client. IDs are not unique: a forwarded command keeps the ID from its node. */
  readonly #marks = new WeakMap<Client, symbol>();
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

  record(client: Client, key: Key, revision: Revision): void {
    const mark = this.#markOf(client);
    const change = `${revision} ${key}`;
    const known = this.#authors.get(change) ?? mark;
    this.#authors.set(change, known === mark ? mark : SEVERAL_CLIENTS);
    // Clearing is safe only between revisions: half of a merged one would have a false author.
    if (this.#authors.size <= REDIS_TRACKED_KEYS_MAX) return;
    for (const old of this.#authors.keys()) {
      if (!old.startsWith(`${revision} `)) this.#authors.delete(old);
      if (this.#authors.size <= REDIS_TRACKED_KEYS_MAX * 0.99) break;
    }
  }

  isSoleAuthor(client: Client, key: Key, revision: Revision): boolean {
    return this.#authors.get(`${revision} ${key}`) === this.#markOf(client);
  }

  #markOf(client: Client): symbol {
    let mark = this.#marks.get(client);
    if (mark === undefined) this.#marks.set(client, mark = Symbol());
    return mark;
  }
}
