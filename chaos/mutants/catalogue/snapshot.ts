// Mutants of snapshots: their contents, their durability and their installation.

import { killedBy, type Mutant } from "../types.ts";

const recoveryTest = killedBy("test/sim/scenarios/storage/snapshot_recovery_long_test.ts");

export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    name: "page-freed-under-a-clone",
    breaks: "a snapshot equals the replay of the log",
    seenIn: "use after free: memory is released while a reader still uses it",
    // The simulator cannot show this bug: the watch history pins pages for longer than a run lasts.
    recipe: "deno test -A --no-check test/store/records/records_long_test.ts",
    file: "src/store/records/record_heap.ts",
    target: "if (generation > page.begun) return true;",
    replacement: "if (generation > page.begun && page.used === 0) return true;",
  },
  {
    name: "order-changed-under-a-clone",
    breaks: "a snapshot equals the replay of the log",
    seenIn: "copy-on-write that fails to copy",
    recipe: "deno test -A --no-check test/store/records/ordered_index_test.ts",
    file: "src/store/records/ordered_index.ts",
    target: "    this.#owned = copy.#owned.slice();\n",
    replacement: "",
  },
  {
    name: "key-compared-by-an-old-hint",
    breaks: "a key that exists is found",
    seenIn: "prefix-compressed indexes that are not updated when the common prefix shrinks",
    recipe: "deno test -A --no-check test/store/records/ordered_index_test.ts",
    file: "src/store/records/ordered_index.ts",
    target: "      if (shared < leaf[SHARED]) this.#makeHints(leaf, shared);\n    }\n",
    replacement: "      if (shared < 0) this.#makeHints(leaf, shared);\n    }\n",
  },
  {
    name: "old-value-moved-by-the-cleaner",
    breaks: "equal state at equal index",
    seenIn: "log-structured stores that relocate a record that was concurrently replaced",
    recipe: "deno test -A --no-check test/store/records/records_long_test.ts",
    file: "src/store/records/compactor.ts",
    target: "this.#addresses.get(slot) === address",
    replacement: "this.#addresses.get(slot) !== 0",
  },
  {
    name: "dedupe-table-missing-from-snapshot",
    breaks: "a snapshot equals the replay of the log",
    seenIn: "Raft dissertation §6.3",
    file: "src/store/state.ts",
    target: "      idempotencyTable: this.idempotencyTable.clone(),",
    replacement: "      idempotencyTable: new IdempotencyTable(),",
  },
  {
    name: "dedupe-table-lost-in-load",
    breaks: "a snapshot equals the replay of the log",
    seenIn: "Raft dissertation §6.3",
    file: "src/store/state.ts",
    target:
      "    this.idempotencyTable = state.idempotencyTable;\n    this.history = state.history;\n",
    replacement:
      "    this.idempotencyTable = new IdempotencyTable();\n    this.history = state.history;\n",
  },
  {
    name: "snapshot-installed-over-newer-state",
    breaks: "the commit and applied indexes never decrease",
    seenIn: "Raft figure 13, InstallSnapshot step 6; Jepsen, Redis-Raft 1b3fbf6",
    theme: "late-snapshots",
    file: "src/raft/follower.ts",
    target: "if (index <= raft.log.committed) return false;",
    replacement: "if (index <= 0) return false;",
  },
  {
    name: "non-atomic-restore",
    breaks: "a snapshot equals the replay of the log",
    seenIn: "etcd issue 13766: the state and its applied index were not written atomically",
    theme: "late-snapshots",
    file: "src/store/state.ts",
    target: "    this.records = state.records;\n",
    replacement: `    for (const record of state.records.range("", undefined)) {
      this.records.set(record);
    }
`,
  },
  {
    name: "gap-between-log-and-snapshot",
    breaks: "no gap between snapshot and log",
    seenIn: "Jepsen, Redis-Raft 1b3fbf6, on snapshots and log compaction",
    recipe: recoveryTest("sole"),
    file: "src/replica/snapshotting.ts",
    target: "      await snapshots.write(point, { kind,",
    replacement: `      log.snapshotTaken(point, () => {});
      await snapshots.write(point, { kind,`,
  },
  {
    name: "received-snapshot-not-synced",
    breaks: "acknowledged writes survive power loss",
    seenIn: "etcd syncs a received snapshot before it renames the file",
    recipe: "deno task chaos --workload durability --nemesis power-cut-snapshot --time-limit 15s",
    file: "src/snapshot/sinks.ts",
    target: "      await paced.finish();\n",
    replacement: "",
  },
  {
    name: "snapshot-loaded-after-its-entries",
    breaks: "entries are applied in order, each once",
    seenIn: "etcd-raft: applies wait while a snapshot is restored",
    theme: "late-snapshots",
    file: "src/replica/applier.ts",
    target: "return this.#loading.isLoading || this.#lacksState ||",
    replacement: "return",
  },
];
