// Mutants of large collections, whose items are stored outside their records.

import { killedBy, type Mutant } from "../types.ts";

const longValues = killedBy("test/store/collections/collections_test.ts");

export const COLLECTION_MUTANTS: readonly Mutant[] = [
  {
    name: "items-outlive-their-key",
    breaks: "a deleted key is empty when it is recreated",
    seenIn: "Kvrocks: sub-keys of a collection that are left for compaction to remove",
    recipe: longValues("array"),
    file: "src/store/records/records.ts",
    target:
      "    if (isCollectionMarkerAt(page.bytes, page.valueAt(at))) this.#long.delete(page.key(at));",
    replacement: "    if (page.removal(at) !== undefined) this.#long.delete(page.key(at));",
  },
  {
    name: "copies-see-later-items",
    breaks: "a snapshot contains the state at its index",
    seenIn: "copy-on-write trees that modify nodes shared with a clone",
    recipe: longValues("array"),
    file: "src/store/collections/collection_table.ts",
    target: "    this.#generation = nextGeneration();\n    return copy;",
    replacement: "    return copy;",
  },
  {
    name: "edits-of-a-failed-transaction-stay",
    breaks: "transactions are atomic",
    seenIn: "operations that modify the state before the transaction commits",
    recipe: longValues("array"),
    file: "src/store/commands/overlay.ts",
    target: "    if (!lists.take(edits)) return undefined;",
    replacement: `    if (!lists.take(edits)) return undefined;
    const [first] = this.#table.lists?.(key) ?? [];
    if (first !== undefined && first.size > 0) first.remove(0);`,
  },
  {
    name: "edits-beyond-the-end",
    breaks: "no client input can crash the replicas",
    seenIn: "positions that are trusted because the leader computed them",
    recipe: longValues("fit"),
    file: "src/store/collections/edits.ts",
    target: "        : place + removed <= size;",
    replacement: "        : place >= 0;",
  },
  {
    name: "edits-of-changed-values",
    breaks: "an edit applies to the items that its writer read",
    seenIn: "positions in a list that has since been modified",
    recipe: longValues("encoding"),
    file: "src/store/commands/txn_codec.ts",
    target: "edited.some(({ key }) => !compared?.has(key)) ||",
    replacement: "edited.some(() => compared === undefined) ||",
  },
  {
    name: "two-places-for-zero",
    breaks: "a member is found by its score",
    seenIn: "byte encodings in which 0 and -0 differ",
    recipe: longValues("scores"),
    file: "src/store/collections/edit_builder.ts",
    target: "value === 0 ? 0 : value",
    replacement: "value",
  },
];
