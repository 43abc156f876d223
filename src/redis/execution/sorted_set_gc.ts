// Incremental garbage collection for large sorted sets. Removing very many members in one command
// leaves orphaned index entries (invariant: sorted-set-indexes), which are deleted here in bounded
// steps. If the node stops first, the next command that changes the set restarts the collection.

import { REDIS_ITEMS_CHANGED_MAX } from "../../base/limits.ts";
import type { Key } from "../../store/types.ts";
import { LongSortedSet } from "../../redis_data/large_collections.ts";
import { type Draft, draftOfEdit } from "./speculative_command.ts";
import type { Drafted } from "./optimistic_executor.ts";

export class Tidying {
  readonly #carryOut: (draft: Draft) => Promise<Drafted>;
  /** Keys whose collection is in progress. */
  readonly #keys = new Set<Key>();

  constructor(carryOut: (draft: Draft) => Promise<Drafted>) {
    this.#carryOut = carryOut;
  }

  async begin(key: Key): Promise<void> {
    if (this.#keys.has(key)) return;
    this.#keys.add(key);
    let after: string | undefined;
    for (let isTidy = false; !isTidy;) {
      let last: string | undefined;
      const drafted = await this.#carryOut(draftOfEdit({
        keys: [key],
        run: (structures) => {
          const set = structures.find(key, "zset");
          isTidy = !(set instanceof LongSortedSet);
          if (!(set instanceof LongSortedSet)) return null;
          last = set.tidy(after, REDIS_ITEMS_CHANGED_MAX);
          structures.changed(key);
          isTidy = !set.hasLeftovers;
          return null;
        },
      }));
      if (!drafted.ok || drafted.reply !== null) break;
      after = last;
    }
    this.#keys.delete(key);
  }
}
