// Mutants of maintenance operations: the safe-to-stop check, disaster recovery and history
// trimming.

import type { Mutant } from "../types.ts";

export const UPKEEP_MUTANTS: readonly Mutant[] = [
  {
    name: "counts-on-a-replica-that-still-learns",
    breaks: "a node may be stopped only if a majority of whole replicas is left",
    seenIn: "two disks replaced one right after the other: six of eight partitions lost",
    recipe: "deno test -A test/node/stoppable_test.ts",
    file: "src/node/report/stoppable.ts",
    target: '(replica.role === "leader" || replica.role === "voter")',
    replacement: 'replica.role !== "none"',
  },
  {
    name: "counts-on-a-replica-that-lags",
    breaks: "a node may be stopped only if a majority of whole replicas is left",
    recipe: "deno test -A test/node/stoppable_test.ts",
    file: "src/node/report/stoppable.ts",
    target: "<= BEHIND_MAX;",
    replacement: "<= BEHIND_MAX * 1e9;",
  },
  {
    name: "recovers-from-the-longest-log",
    breaks: "what is recovered holds what was committed",
    seenIn: "Raft §5.4.1: a later term counts for more than a longer log",
    recipe: "deno test -A test/cli/survivors_test.ts",
    file: "src/cli/backup/recover.ts",
    target: "if (term < end.term || term === end.term && index <= end.index) continue;",
    replacement: "if (index <= end.index && term >= 0) continue;",
  },
  {
    name: "history-shortened-beyond-its-entry",
    breaks: "the watch history is what the log makes it",
    recipe: "deno test -A test/store/history_test.ts",
    file: "src/store/history.ts",
    target: "i < limit && this.#count > 0 && this.#sizeBytes > sizeBytes",
    replacement: "i < limit && this.#count > 0 && sizeBytes >= 0",
  },
];
