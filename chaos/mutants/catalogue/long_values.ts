// Mutants of large collections, whose items are stored outside their records.

import { killedBy, type Mutant } from "../types.ts";

const longValues = killedBy("test/store/long/long_values_test.ts");

export const LONG_VALUE_MUTANTS: readonly Mutant[] = [
  {
    name: "items-outlive-their-key",
    breaks: "a key that was deleted holds nothing when it comes back",
    seenIn: "Kvrocks: sub-keys of a structure that are left to a compaction",
    recipe: longValues("arrays"),
    file: "src/store/records/records.ts",
    target: "    if (isLongAt(page.bytes, page.valueAt(at))) this.#long.delete(page.key(at));",
    replacement: "    if (page.removal(at) !== undefined) this.#long.delete(page.key(at));",
  },
  {
    name: "copies-see-later-items",
    breaks: "a snapshot holds what was there at its index",
    seenIn: "copy-on-write trees that keep writing to nodes which a copy has",
    recipe: longValues("arrays"),
    file: "src/store/long/long_values.ts",
    target: "    this.#moment = nextMoment();\n    return copy;",
    replacement: "    return copy;",
  },
  {
    name: "edits-of-a-failed-transaction-stay",
    breaks: "a transaction is done whole or not at all",
    seenIn: "operations that change the state while the transaction is still being tried",
    recipe: longValues("arrays"),
    file: "src/store/commands/overlay.ts",
    target: "    if (!lists.take(edits)) return undefined;",
    replacement: `    if (!lists.take(edits)) return undefined;
    const [first] = this.#table.lists?.(key) ?? [];
    if (first !== undefined && first.size > 0) first.remove(0);`,
  },
  {
    name: "edits-beyond-the-end",
    breaks: "nothing that a client sends ends the replicas",
    seenIn: "places that are trusted because a leader has computed them",
    recipe: longValues("fit"),
    file: "src/store/long/edits.ts",
    target: "        : place + removed <= size;",
    replacement: "        : place >= 0;",
  },
  {
    name: "edits-of-changed-values",
    breaks: "an edit changes the items that its writer has looked at",
    seenIn: "places in a list that others have changed since",
    recipe: longValues("encoded"),
    file: "src/store/commands/txn_codec.ts",
    target: "edited.some(({ key }) => !compared?.has(key)) ||",
    replacement: "edited.some(() => compared === undefined) ||",
  },
  {
    name: "two-places-for-zero",
    breaks: "a member is found by its score",
    seenIn: "orders of bytes in which 0 and -0 are two numbers",
    recipe: longValues("scores"),
    file: "src/store/long/draft.ts",
    target: "value === 0 ? 0 : value",
    replacement: "value",
  },
];
