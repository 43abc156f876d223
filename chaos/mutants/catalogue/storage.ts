// Mutants of the write-ahead log: durability and crash recovery.

import type { Mutant } from "../types.ts";

const COMMITTED_ONLY = "a follower receives only committed entries from the WAL";

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "ack-before-fsync",
    breaks: "acknowledged writes survive power loss",
    seenIn: "etcd issue 14370; Raft §5.1",
    file: "src/wal/wal.ts",
    target: `hardState ?? null, entries);
    this.#record(onDurable);`,
    replacement: `hardState ?? null, entries);
    this.#record(undefined);
    Promise.resolve().then(onDurable);`,
    recipe: "deno task chaos --workload register --nemesis power-cut --time-limit 25s",
  },
  {
    name: "no-directory-fsync",
    breaks: "acknowledged writes survive power loss",
    seenIn: "Pillai et al., All File Systems Are Not Created Equal, OSDI '14",
    theme: "power-cuts",
    file: "src/wal/segment_preallocator.ts",
    target: "await disk.syncDirectory(folder);",
    replacement: "",
    recipe:
      "deno task chaos --workload register --nemesis power-cut --time-limit 25s --expect snapshot-sent",
  },
  {
    name: "torn-tail-accepted",
    breaks: "recovery accepts only complete batches",
    seenIn: "Pillai et al., All File Systems Are Not Created Equal, OSDI '14",
    theme: "power-cuts",
    file: "src/wal/recovery.ts",
    target: "const batch = reader.batchAt(offset, limit, this.#chain);",
    replacement: `const head = reader.batchAt(offset, limit, this.#chain);
      const batch = "commit" in head ? head : reader.findCommit(offset, limit) ?? head;`,
  },
  {
    name: "rot-truncated-as-a-tail",
    breaks: "corruption of acknowledged data is detected",
    seenIn: "Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage, FAST '18",
    file: "src/wal/recovery.ts",
    target: "this.#state.recordDamage(contents, reason);",
    replacement: "",
    recipe: "deno task chaos --workload register --nemesis damage --time-limit 25s",
  },
  {
    name: "recovered-tail-not-re-synced",
    breaks: "acknowledged writes survive power loss",
    seenIn: "after a kill, the page cache may hold data that is not on disk",
    file: "src/wal/open_log.ts",
    target: "    segment.file.syncSync();\n    disk.rename(temporary, segment.path);",
    replacement: "    disk.rename(temporary, segment.path);",
    recipe: "deno task chaos --workload register --nemesis kill-all+power-cut --time-limit 25s",
  },
  {
    name: "recovered-tail-dropped",
    breaks: "acknowledged writes survive a crash",
    seenIn: "etcd's WAL repair truncates only if no valid record follows",
    file: "src/wal/open_log.ts",
    target: "    const tail = copyTail(scan.pending);",
    replacement: "    const tail = copyTail([]);",
    recipe: "deno task chaos --workload register --nemesis kill-all --time-limit 25s",
  },
  {
    name: "failed-sync-taken-for-success",
    breaks: "acknowledged writes survive power loss",
    seenIn: "PostgreSQL's fsync errors, 2018; Rebello et al., ATC '20",
    theme: "power-cuts",
    file: "src/wal/wal.ts",
    target: `(cause) => this.#fail("Cannot sync the log", cause),
    ).catch`,
    replacement: `() => this.#onSynced(end, chain, callbacks),
    ).catch`,
    recipe: "deno task chaos --workload register --nemesis failing-sync --time-limit 25s",
  },
  {
    name: "prepared-segment-trusted-after-a-failed-sync",
    breaks: "acknowledged writes survive power loss",
    seenIn: "PostgreSQL's fsync errors, 2018; Rebello et al., ATC '20",
    theme: "out-of-room",
    file: "src/wal/segment_preallocator.ts",
    target: `      filled += slice.length;
      await file.sync();`,
    replacement: `      filled += slice.length;
      await file.sync().catch(() => {});`,
  },
  {
    name: "segment-removed-while-needed",
    breaks: "no gap between snapshot and log",
    seenIn: "races between snapshots and log purge, etcd and others",
    file: "src/wal/segment_purger.ts",
    target: "if (sequence >= current || this.#state.pins(sequence).length > 0) break;",
    replacement: "if (sequence >= current) break;",
  },
  {
    name: "lost-replicas-forgotten-by-a-restart",
    breaks: "a replica never restarts empty under its old ID",
    seenIn: "Pontoon: a node with a damaged log exited before it received the latest map",
    file: "src/wal/open_log.ts",
    target: "(state.nodeRecords.get(LOST_GROUPS_RECORD)?.length ?? 0) > 0",
    replacement: "scan.damages.some(({ groups }) => groups === null)",
  },
  {
    name: "catch-up-ignores-later-segments",
    breaks: COMMITTED_ONLY,
    seenIn: "Raft §5.3: a follower's conflicting entries are overwritten",
    recipe: "deno test -A --filter final test/wal/entry_reader_test.ts",
    file: "src/wal/entry_reader.ts",
    target: "        limit = span.first;",
    replacement: "        limit = Math.min(request.to, limit + 1);",
  },
  {
    name: "catch-up-keeps-overwritten-extents",
    breaks: COMMITTED_ONLY,
    seenIn: "Raft §5.3: a follower's conflicting entries are overwritten",
    recipe: "deno test -A --filter final test/wal/entry_reader_test.ts",
    file: "src/wal/segment_index.ts",
    target: "last !== undefined && !isOverwrite &&",
    replacement: "last !== undefined && (!isOverwrite || count > 0) &&",
  },
  {
    name: "catch-up-reads-before-an-installed-snapshot",
    breaks: COMMITTED_ONLY,
    seenIn: "Raft §7: a snapshot discards a conflicting log",
    recipe: "deno test -A --filter voided test/wal/entry_reader_test.ts",
    file: "src/wal/entry_reader.ts",
    target: "      if (span?.voidsEarlier) return [];\n",
    replacement: "",
  },
  {
    name: "catch-up-skips-the-checksum",
    breaks: COMMITTED_ONLY,
    seenIn: "bit rot in a log that is read back",
    recipe: "deno test -A --filter damaged test/wal/entry_reader_test.ts",
    file: "src/wal/entry_reader.ts",
    target: "if (!isFrameIntact(bytes, view, at, seed)) break;",
    replacement: "if (!isFrameIntact(bytes, view, at, seed) && at < 0) break;",
  },
];
