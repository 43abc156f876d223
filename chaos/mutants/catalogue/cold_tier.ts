// Mutants of the store's cold tier: merged reads, eviction and the prediction of value reads.

import type { Mutant } from "../types.ts";

const TIERING = "deno test -A --no-check test/store/cold/tiering_long_test.ts";
const RECORDS = { recipe: TIERING, file: "src/store/records/records.ts" };

export const COLD_TIER_MUTANTS: readonly Mutant[] = [
  {
    ...RECORDS,
    name: "overwritten-key-stays-cold",
    breaks: "a key is hot or cold, never both",
    seenIn: "tiered stores in which a delete resurrects an older version",
    target: "    this.cold?.remove(probe);\n",
    replacement: "",
  },
  {
    name: "fast-path-ignores-cold-keys",
    breaks: "a key is hot or cold, never both",
    recipe: TIERING,
    file: "src/store/apply.ts",
    target: "if (live === 0 && state.records.isCold(",
    replacement: "if (live !== 0 && state.records.isCold(",
  },
  {
    ...RECORDS,
    name: "cold-keys-expire-first-on-a-tie",
    breaks: "equal state at equal index",
    target: "a.expiresAtMs === b.expiresAtMs ? a.key < b.key : a.expiresAtMs! < b.expiresAtMs!",
    replacement: "a.expiresAtMs! < b.expiresAtMs!",
  },
  {
    name: "history-record-evicted",
    breaks: "equal state at equal index",
    recipe: TIERING,
    file: "src/store/records/record_heap.ts",
    target: "const isNamed = this.#pins[number] > 0;",
    replacement: "const isNamed = this.#pins[number] < 0;",
  },
  {
    name: "history-record-spilled-by-a-load",
    breaks: "a snapshot equals the replay of the log",
    recipe: TIERING,
    file: "src/store/snapshot_decoder.ts",
    target: "put.revision >= this.#lastChange.revision;",
    replacement: "put.revision > this.#lastChange.revision;",
  },
  {
    name: "commit-prefetched-at-its-own-time",
    breaks: "apply reads only values that are in memory",
    recipe: TIERING,
    file: "src/store/cold/value_reads.ts",
    target: "return { reads: listTxnReads(run), timeMs };",
    replacement: "return { reads: listTxnReads(run), timeMs: Math.max(timeMs, nowMs) };",
  },
];
