// Tests the slack gate against a model of a disk with one partition, whose snapshots follow each
// other while clients write as fast as they are allowed to.

import { assert, assertEquals } from "@std/assert";
import { SnapshotSpace } from "../../src/snapshot/space.ts";
import { FreeSpace } from "../../src/wal/free_space.ts";
import { SpaceLedger } from "../../src/wal/space_ledger.ts";
import { largeTest } from "../support/scale.ts";

const MIB = 1024 * 1024;

/** Returns the least free space, and the most steps of a snapshot for which writes waited. */
function overwrite(dataMiB, diskMiB, role: "leader" | "follower") {
  const dataBytes = dataMiB * MIB;
  const wal = {
    sizeBytes: 64 * MIB,
    retainedBytes: 0,
    queuedBytes: 0,
    measurePreallocatedBytes: () => 0,
  };
  let write = { writtenBytes: 0 };
  const disk = { freeBytes: () => diskMiB * MIB - dataBytes - write.writtenBytes - wal.sizeBytes };
  const clock = { monotonicMs: () => 0 };
  const space = new SnapshotSpace(() => dataBytes + write.writtenBytes);
  const freeSpace = new FreeSpace(disk, clock);
  const ledger = wal.space = new SpaceLedger({ freeSpace, clock, log: wal, onMeasured() {} });
  ledger.trackSnapshots(space);
  ledger.trackReplicas(() => [{ lastBytes: dataBytes, nextBytes: dataBytes }]);
  const seen = { leastMiB: Infinity, longestWait: 0 };
  for (let round = 0; round < 6; round++) {
    ledger.measure();
    assert(
      ledger.fitsSnapshot(dataBytes),
      `no room for snapshot ${round} of ${dataMiB} MiB`,
    );
    const coveredBytes = wal.sizeBytes;
    write = space.begin(1, dataBytes, dataBytes);
    for (let wait = 0; write.writtenBytes < dataBytes; write.writtenBytes += MIB) {
      ledger.measure();
      wait = ledger.holdsEntries(role) ? wait + 1 : 0;
      if (wait === 0) wal.sizeBytes += MIB;
      if (wait === 0) ledger.noteWritten(MIB);
      seen.longestWait = Math.max(seen.longestWait, wait);
      seen.leastMiB = Math.min(seen.leastMiB, disk.freeBytes() / MIB);
    }
    space.end(1);
    write = { writtenBytes: 0 };
    wal.sizeBytes -= coveredBytes;
  }
  return seen;
}

largeTest("a large partition on the minimum disk always has room for its snapshots", () => {
  for (const dataMiB of [600, 1200, 8000]) {
    for (const role of ["leader", "follower"] as const) {
      const { leastMiB, longestWait } = overwrite(dataMiB, 2 * dataMiB + 500, role);
      assert(
        leastMiB >= (role === "leader" ? 60 : 44),
        `${leastMiB} MiB free with ${dataMiB} MiB of data`,
      );
      assert(longestWait <= dataMiB / 50, `writes waited for ${longestWait} of ${dataMiB} MiB`);
    }
  }
});

Deno.test("writes never wait for a snapshot on a disk with room", () => {
  assertEquals(overwrite(1200, 6000, "leader").longestWait, 0);
});
