// Incremental garbage collection for large sorted sets. Removing very many members in one command
// leaves orphaned index entries (invariant: sorted-set-indexes), which are deleted here in bounded
// steps. If the node stops first, the next command that changes the set restarts the collection.
//
// Only a node that stores the set collects it, because a step needs more items than an excerpt has.

import { REDIS_ITEMS_CHANGED_MAX } from "../../base/limits.ts";
import type { Key } from "../../store/types.ts";
import { LargeSortedSet } from "../../redis_data/large_collections.ts";
import {
  type Attempt,
  fromCollectionAccess,
  isReturned,
  type SpeculativeCommand,
} from "./speculative_command.ts";

export class SortedSetGc {
  readonly #execute: (speculation: SpeculativeCommand) => Promise<Attempt>;
  readonly #isStored: (key: Key) => boolean;
  readonly #delegate: (key: Key) => Promise<unknown>;
  /** Keys whose collection is in progress. */
  readonly #keys = new Set<Key>();

  /** `delegate` asks another node to collect a set for which `isStored` is false. */
  constructor(
    execute: (speculation: SpeculativeCommand) => Promise<Attempt>,
    isStored: (key: Key) => boolean,
    delegate: (key: Key) => Promise<unknown>,
  ) {
    this.#execute = execute;
    this.#isStored = isStored;
    this.#delegate = delegate;
  }

  async begin(key: Key): Promise<void> {
    if (this.#keys.has(key)) return;
    this.#keys.add(key);
    let after: string | undefined;
    for (let isTidy = false; !isTidy;) {
      if (!this.#isStored(key)) {
        await this.#delegate(key);
        break;
      }
      let last: string | undefined;
      const result = await this.#execute(fromCollectionAccess({
        keys: [key],
        run: (collections) => {
          const set = collections.find(key, "zset");
          isTidy = !(set instanceof LargeSortedSet);
          if (!(set instanceof LargeSortedSet)) return null;
          last = set.collectGarbage(after, REDIS_ITEMS_CHANGED_MAX);
          collections.changed(key);
          isTidy = !set.hasOrphans;
          return null;
        },
      }));
      if (isReturned(result) || !result.ok || result.reply !== null) break;
      after = last;
    }
    this.#keys.delete(key);
  }
}
