// Mutants of the bounds on disk space: the release of WAL segments, and the room that a node keeps.

import { killedBy, type Mutant } from "../types.ts";

const BOUNDED = "the WAL is bounded by the live data";
const RECOVERS = "a full follower keeps the room to recover";
const OVERWRITES = "overwrites succeed on the minimum disk";
const ONE_DISK = "one full disk is no worse than one dead node";
const DURABLE = "acknowledged writes survive power loss";

const byShortDisk = (word: string) =>
  killedBy("test/sim/scenarios/storage/short_disk.ts")(word)
    .replace("--filter", "--import-map=test/sim/import_map.json --filter");
const byTiering = killedBy("test/sim/scenarios/storage/tiering_limits_long_test.ts");
const byGate = killedBy("test/wal/slack_gate_test.ts");
const bySnapshotting = killedBy("test/replica/snapshotting_test.ts");
const byLedger = killedBy("test/wal/space_ledger_test.ts");
const byRelease = killedBy("test/wal/release_test.ts");
const byMembership = killedBy("test/node/cluster/membership/membership_test.ts");
const byPolicy = killedBy("test/node/disk/snapshot_policy_test.ts");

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
    file: "src/node/disk/snapshot_policy.ts",
    target: "      if (pins.has(partition)) wal.relog(partition);\n",
    replacement: "      if (pins.has(partition) && relogBytes < 0) wal.relog(partition);\n",
  },
  {
    name: "discarded-entries-prevent-a-relog",
    breaks: BOUNDED,
    recipe: byRelease("omits"),
    file: "src/wal/group_state.ts",
    target: "    this.bytesSinceSnapshot = 0;\n    for (",
    replacement: "    this.bytesSinceSnapshot *= 5 / 6;\n    for (",
  },
  {
    name: "new-replica-snapshots-instead-of-catching-up",
    breaks: "a new replica catches up on a disk that is as fast as the voters'",
    recipe: killedBy("test/sim/scenarios/storage/slow_disk_long_test.ts")("saturates"),
    file: "src/replica/snapshotting.ts",
    target: "    if (!this.#isRequested && this.#options.isBeingAdded?.()) return;\n",
    replacement: "",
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
  {
    name: "unused-snapshot-file-pins-the-wal",
    breaks: BOUNDED,
    recipe: bySnapshotting("unused"),
    file: "src/replica/snapshotting.ts",
    target: " && index >= (this.#options.snapshots.latest?.point.index ?? 0);",
    replacement: ";",
  },
  {
    name: "short-follower-fills-its-disk",
    breaks: RECOVERS,
    seenIn: "Pontoon: a follower appended until no byte was free, and never saw the deletes",
    recipe: byShortDisk("returns"),
    file: "src/node/disk/replication_pause.ts",
    target: "    hosting.pause(paused);\n",
    replacement: "",
  },
  {
    name: "paused-follower-never-sees-deletes",
    breaks: RECOVERS,
    recipe: byShortDisk("newer"),
    file: "src/node/disk/replication_pause.ts",
    target: "leaderBytes < SHRUNK_SHARE * ownBytes &&",
    replacement: "leaderBytes < -SHRUNK_SHARE * ownBytes &&",
  },
  {
    name: "leader-repeats-an-outsized-snapshot",
    breaks: RECOVERS,
    recipe: byShortDisk("newer"),
    file: "src/replica/catch_up.ts",
    target: "    if (isOutsized) return false;",
    replacement: "    if (isOutsized && index < 0) return false;",
  },
  {
    name: "catch-up-takes-the-last-room",
    breaks: RECOVERS,
    recipe: byShortDisk("behind"),
    file: "src/node/disk/replication_pause.ts",
    target: "!this.#mayCatchUp(partition))",
    replacement: "!this.#mayCatchUp(partition) && partition < 0)",
  },
  {
    name: "leader-fills-a-needed-follower",
    breaks: RECOVERS,
    recipe: byShortDisk("growth"),
    file: "src/node/disk/member_disks.ts",
    target: '    if (this.shortMembers.size === 0) return "ok";',
    replacement: '    if (this.shortMembers.size >= 0) return "ok";',
  },
  {
    name: "short-node-never-becomes-ready",
    breaks: ONE_DISK,
    recipe: byShortDisk("restarts"),
    file: "src/node/report/readiness.ts",
    target: "hosting.awaitsRoom(partition)",
    replacement: "hosting.awaitsRoom(-partition)",
  },
  {
    name: "short-follower-relies-on-a-hung-voter",
    breaks: "a partition with a working majority is available",
    recipe: byShortDisk("hung"),
    file: "src/node/disk/member_disks.ts",
    target: "!memberPolls.isStalled(nodeId) &&",
    replacement: "!memberPolls.isStalled(`-${nodeId}`) &&",
  },
  {
    name: "short-followers-rely-on-each-other",
    breaks: "a partition with a working majority is available",
    recipe: byShortDisk("moment"),
    file: "src/node/disk/member_disks.ts",
    target: '(member), "short");',
    replacement: '(member), this.#short.has(member) ? "short" : "ok");',
  },
  {
    name: "move-fills-a-short-follower",
    breaks: RECOVERS,
    recipe: byShortDisk("moved"),
    file: "src/node/disk/replication_pause.ts",
    target: "return !replacesInPlace(entry.move, nodeId) &&",
    replacement: "return entry.move === undefined &&",
  },
  {
    name: "one-reserve-rejects-all-growth",
    breaks: ONE_DISK,
    recipe: byTiering("small"),
    file: "src/node/disk/member_disks.ts",
    target: "short.length === 0 || this.hasMajority(entry)",
    replacement: "short.length === 0",
  },
  {
    name: "tiered-follower-misses-small-deletions",
    breaks: RECOVERS,
    recipe: byTiering("small"),
    file: "src/node/disk/replication_pause.ts",
    target: "space.isTiered &&",
    replacement: "!space.isTiered &&",
  },
  {
    name: "hopeless-snapshot-takes-the-last-room",
    breaks: RECOVERS,
    recipe: bySnapshotting("fit"),
    file: "src/replica/snapshotting.ts",
    target: "    if (!this.#isRequested && disk?.fits(disk.snapshotBytes()) === false) return;",
    replacement: "    disk?.fits(disk.snapshotBytes());",
  },
  {
    name: "snapshot-in-progress-counts-as-used",
    breaks: OVERWRITES,
    seenIn: "Pontoon: each snapshot of a large partition made the disk seem full",
    recipe: killedBy("test/sim/scenarios/storage/short_disk_long_test.ts")("borrows"),
    file: "src/snapshot/space.ts",
    target: "sum += Math.min(writtenBytes, replacedBytes);",
    replacement: "sum += Math.min(writtenBytes, replacedBytes, 0);",
  },
  {
    name: "wal-takes-the-room-of-a-snapshot",
    breaks: OVERWRITES,
    seenIn: "Pontoon: overwrites left a disk on which no snapshot fitted",
    recipe: byGate("minimum"),
    file: "src/wal/slack_gate.ts",
    target: "    if (neededBytes === 0) return false;",
    replacement: "    if (neededBytes >= 0) return false;",
  },
  {
    name: "growth-takes-the-space-for-cleaning",
    breaks: "cleaning-always-fits",
    seenIn: "Pontoon: deleting half of the data on a full disk freed nothing",
    recipe: byLedger("whatever"),
    file: "src/wal/space_ledger.ts",
    target: "this.#count.cleanBytes - this.#count.debtBytes",
    replacement: "this.#count.cleanBytes - 0 * this.#count.debtBytes",
  },
  {
    name: "burst-outruns-the-pause",
    breaks: RECOVERS,
    seenIn: "Pontoon: large writes filled a follower's disk before it stopped following",
    recipe: byShortDisk("burst"),
    file: "src/node/hosting/replica_manager.ts",
    target: "message.entries.length > 0 && !this.isPaused(partition)",
    replacement: "message.entries.length < 0 && !this.isPaused(partition)",
  },
  {
    name: "deleted-snapshot-hides-growth",
    breaks: RECOVERS,
    seenIn: "Pontoon: for 2 s after each snapshot, a disk that was filling seemed to have room",
    recipe: byLedger("hides"),
    file: "src/wal/free_space.ts",
    target: "Math.max(0, freeBytes - this.#lastFreeBytes)",
    replacement: "0 * this.#lastFreeBytes",
  },
  {
    name: "shortage-waits-for-gossip",
    breaks: RECOVERS,
    recipe: byShortDisk("flood"),
    file: "src/node/disk/replication_pause.ts",
    target: "lacksRoom ? space.roomBytes : undefined",
    replacement: "lacksRoom ? undefined : undefined",
  },
  {
    name: "low-space-waits-for-a-timer",
    breaks: ONE_DISK,
    recipe: byShortDisk("crosses"),
    file: "src/wal/wal.ts",
    target: "    this.space.measureIfDue();\n",
    replacement: "",
  },
  {
    name: "entries-before-a-deletion-fill-the-disk",
    breaks: RECOVERS,
    recipe: byShortDisk("nearly"),
    file: "src/node/disk/replication_pause.ts",
    target: "behind.push(this.#shrinking.partition);",
    replacement: "behind.push();",
  },
  {
    name: "full-follower-keeps-its-preallocated-space",
    breaks: RECOVERS,
    recipe: byShortDisk("completely"),
    file: "src/node/disk/replication_pause.ts",
    target: "wal.releasePreallocated();",
    replacement: "void wal;",
  },
  {
    name: "removed-replica-keeps-a-full-disk-full",
    breaks: "snapshot-leaves-log-room",
    recipe: byShortDisk("tombstone"),
    file: "src/node/hosting/replica_manager.ts",
    target: "if (wal.isExhausted) store.removeGroup(partition);",
    replacement: "",
  },
  {
    name: "full-leader-pauses-without-a-handover",
    breaks: "a leader without disk space hands over as soon as a follower can lead",
    recipe: byShortDisk("hands"),
    file: "src/node/cluster/placement/leader_handover.ts",
    target: "if (better.size === 0) return;",
    replacement: "if (better.size === 0) return void (this.#nextMs += 2000);",
  },
  {
    name: "full-node-awaits-its-map-from-the-log",
    breaks: "a node without disk space learns that its replicas have moved",
    recipe: byMembership("exhausted"),
    file: "src/node/cluster/membership/membership.ts",
    target: "if (this.#deps.wal.isExhausted) return false;",
    replacement: "",
  },
];
