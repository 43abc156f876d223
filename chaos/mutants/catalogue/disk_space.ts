// Mutants of the bounds on disk space: the release of WAL segments, and the room that a node keeps.

import { killedBy, type Mutant } from "../types.ts";

const BOUNDED = "the WAL is bounded by the live data";
const DURABLE = "acknowledged writes survive power loss";

const byRelease = killedBy("test/wal/release_test.ts");
const byPolicy = killedBy("test/node/pressure/snapshot_policy_test.ts");

export const DISK_SPACE_MUTANTS: readonly Mutant[] = [
  {
    name: "overwritten-entries-pin-the-wal",
    breaks: BOUNDED,
    seenIn: "Pontoon: a network cut of two seconds filled a healthy node's disk",
    recipe: byRelease("overwritten"),
    file: "src/wal/log_state.ts",
    target: "    let first = current;\n",
    replacement: `    let first = current;
    for (const [segment, indexes] of this.#highest) {
      for (const [group, highest] of indexes) {
        const isPinned = highest >= (this.groups.get(group)?.firstIndex ?? Infinity);
        if (isPinned) first = Math.min(first, segment);
      }
    }
`,
  },
  {
    name: "leaderless-partition-pins-the-wal",
    breaks: BOUNDED,
    seenIn: "Pontoon: a partition without a majority filled the disks of all others",
    recipe: byPolicy("relogged"),
    file: "src/node/pressure/snapshot_policy.ts",
    target: "      if (pins.has(partition)) wal.relog(partition);\n",
    replacement: "      if (pins.has(partition) && relogBytes < 0) wal.relog(partition);\n",
  },
  {
    name: "damaged-replica-pins-the-wal",
    breaks: BOUNDED,
    recipe: byRelease("launder"),
    file: "src/wal/group_state.ts",
    target: "this.damage === null ? this.runs[0]?.segment ?? Infinity : Infinity;",
    replacement: "this.runs[0]?.segment ?? Infinity;",
  },
  {
    name: "full-wal-never-starts",
    breaks: "a node whose WAL has filled the disk recovers by itself",
    recipe: byRelease("fills"),
    file: "src/wal/make_room.ts",
    target: "  if (damages.length > 0) return;",
    replacement: "  if (damages.length >= 0) return;",
  },
  {
    name: "relog-spans-batches",
    breaks: DURABLE,
    recipe: byRelease("frames"),
    file: "src/wal/wal.ts",
    target: "for (const entries of frames) this.#batch.append(group, null, entries);",
    replacement: `for (const entries of frames) {
            this.#batch.append(group, null, entries);
            this.#record(undefined);
          }`,
  },
  {
    name: "relog-cuts-off-later-entries",
    breaks: DURABLE,
    recipe: byRelease("appended"),
    file: "src/wal/relogger.ts",
    target: "[...parts, copy.appended].flat()",
    replacement: "parts.flat()",
  },
  {
    name: "relog-revives-discarded-entries",
    breaks: "a log recovers the entries that were written last",
    recipe: byRelease("revives"),
    file: "src/wal/relogger.ts",
    target: "    if (this.#copy?.group === group) this.#copy = undefined;",
    replacement: "    if (this.#copy?.group === -1 - group) this.#copy = undefined;",
  },
];
