// Mutants of maintenance operations: the safe-to-stop check, disaster recovery and history
// trimming.

import type { Mutant } from "../types.ts";

export const MAINTENANCE_MUTANTS: readonly Mutant[] = [
  {
    name: "counts-on-a-replica-that-still-learns",
    breaks: "a node is safe to stop only if a majority of caught-up voters remains",
    seenIn: "two disks replaced in quick succession: six of eight partitions were lost",
    recipe: "deno test -A --no-check test/node/report/tolerance_test.ts",
    file: "src/node/report/tolerance.ts",
    target: '["leader", "voter"].includes(',
    replacement: '["leader", "voter", "learner"].includes(',
  },
  {
    name: "counts-on-a-replica-that-lags",
    breaks: "a node is safe to stop only if a majority of caught-up voters remains",
    recipe: "deno test -A --no-check test/node/report/tolerance_test.ts",
    file: "src/node/report/tolerance.ts",
    target: "<= BEHIND_MAX &&",
    replacement: "<= BEHIND_MAX * 1e9 &&",
  },
  {
    name: "recovers-from-the-longest-log",
    breaks: "recovered data includes everything that was committed",
    seenIn: "Raft §5.4.1: a later term takes precedence over a longer log",
    recipe: "deno test -A --no-check test/cli/survivors_test.ts",
    file: "src/cli/backup/recover.ts",
    target: "if (term < end.term || term === end.term && index <= end.index) continue;",
    replacement: "if (index <= end.index && term >= 0) continue;",
  },
  {
    name: "history-shortened-beyond-its-entry",
    breaks: "the watch history is determined by the log",
    recipe: "deno test -A --no-check test/store/history_test.ts",
    file: "src/store/watch_history.ts",
    target: "i < limit && this.#count > 0 && this.#sizeBytes > sizeBytes",
    replacement: "i < limit && this.#count > 0 && sizeBytes >= 0",
  },
];
