// Mutants of feature levels and of batched log entries.

import { killedBy, type Mutant } from "../types.ts";

export const LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: "level-raised-too-early",
    breaks: "no node receives an entry that it cannot decode",
    seenIn: "a cluster that uses the feature level of its newest member",
    file: "src/node/cluster/membership/feature_level_manager.ts",
    target: "common = Math.min(common, level);",
    replacement: "common = Math.max(common, level);",
  },
  {
    name: "entry-below-its-level",
    breaks: "an entry is logged only after its feature level is enabled",
    seenIn: "a new version that writes new formats as soon as it starts",
    recipe: "deno test -A --no-check test/node/serving/data_partition_test.ts",
    file: "src/node/serving/proposer.ts",
    target:
      "    this.raise();\n    // No write precedes the entry that raises the level (invariant: serving-floor).\n    if (this.#logLevel < SERVING_FLOOR && !(envelope && unblocksReads(envelope))) return false;\n",
    replacement: "",
  },
  {
    name: "level-by-the-map",
    breaks: "an entry is logged only after its feature level is enabled",
    seenIn: "a feature gate that checks the cluster map instead of the partition's log",
    recipe: killedBy("test/node/serving/proposer_test.ts")("behind"),
    file: "src/node/serving/proposer.ts",
    target:
      "return term === this.#replica.term ? Math.max(level, this.#store.level) : this.#store.level;",
    replacement: "return term < 0 ? level : this.#levelAllowed();",
  },
  {
    name: "apply-by-who-waits",
    breaks: "equal state at equal index",
    seenIn: "skipping work when no client is waiting for the result",
    file: "src/store/apply.ts",
    target: "      const applied = applyOne(state, decodeEnvelope(change.envelope));",
    replacement:
      "      if (!needsResult && change.envelope[2] !== 0) change.envelope[2] = 0;\n      const applied = applyOne(state, decodeEnvelope(change.envelope));",
  },
  {
    name: "key-twice-in-an-entry",
    breaks: "an entry contains each key at most once",
    seenIn: "a prototype of batched entries",
    file: "src/store/entries/batched_entry.ts",
    target: "if (this.#hashes[slot] === hash) return false;",
    replacement: "if (this.#hashes[slot] === hash) return true;",
  },
  {
    name: "waiter-settled-for-another-change",
    breaks: "linearizable",
    seenIn: "results delivered to the wrong waiters",
    file: "src/replica/proposals.ts",
    target: "      position += count;\n",
    replacement: "",
  },
];
