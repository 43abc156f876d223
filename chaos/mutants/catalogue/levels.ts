// Mutants of feature levels and of batched log entries.

import type { Mutant } from "../types.ts";

export const LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: "level-raised-too-early",
    breaks: "no node meets an entry that it does not know",
    seenIn: "a cluster that goes by its newest member",
    file: "src/node/cluster/level_keeper.ts",
    target: "common = Math.min(common, level);",
    replacement: "common = Math.max(common, level);",
  },
  {
    name: "entry-below-its-level",
    breaks: "no entry stands below its level",
    seenIn: "a program that writes what it knows as soon as it runs",
    file: "src/node/hosting/proposer.ts",
    target: "const shares = this.#logLevel >= Level.SharedEntries && mayShare(envelope);",
    replacement: "const shares = this.#logLevel >= Level.First && mayShare(envelope);",
  },
  {
    name: "level-by-the-map",
    breaks: "no entry stands below its level",
    seenIn: "a gate that looks at the cluster, not at the partition's own log",
    file: "src/node/hosting/proposer.ts",
    target:
      "return term === this.#replica.term ? Math.max(level, this.#store.level) : this.#store.level;",
    replacement: "return term < 0 ? level : this.#levelAllowed();",
  },
  {
    name: "apply-by-who-waits",
    breaks: "equal state at equal index",
    seenIn: "work that is left out where no client waits for its result",
    file: "src/store/store.ts",
    target: "        const applied = this.#applyOne(index, decodeEnvelope(change.envelope));",
    replacement: `        if (!wanted && change.envelope[2] !== 0) change.envelope[2] = 0;
        const applied = this.#applyOne(index, decodeEnvelope(change.envelope));`,
  },
  {
    name: "key-twice-in-an-entry",
    breaks: "an entry names a key at most once",
    seenIn: "a prototype of entries of many changes",
    file: "src/store/entries/shared_entry.ts",
    target: "if (this.#hashes[slot] === hash) return false;",
    replacement: "if (this.#hashes[slot] === hash) return true;",
  },
  {
    name: "waiter-settled-for-another-change",
    breaks: "linearizable",
    seenIn: "results that are handed out in the wrong order",
    file: "src/replica/proposals.ts",
    target: "      place += count;\n",
    replacement: "",
  },
];
