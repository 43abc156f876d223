// Tests the WAL on a disk that is slow or busy.

import { assert, assertEquals } from "@std/assert";
import type { DiskFile } from "../../src/platform/ports.ts";
import { SimHandle } from "../sim/world/disk_handles.ts";
import { entriesFrom, indexes, WalRig } from "./rig.ts";

const MIB = 1024 * 1024;

/** Returns a rig whose disk counts the bytes of the writes that block the event loop. */
function createRig(syncDelayMs) {
  const rig = new WalRig("slow", { syncDelayMs });
  const counts = { blockingBytes: 0 };
  const { open } = rig.disk;
  rig.disk.open = (path, options): DiskFile => {
    const file = open.call(rig.disk, path, options);
    const writeSync = SimHandle.prototype.writeSync.bind(file);
    file.write = (bytes, offset) => rig.disk.complete(0, () => writeSync(bytes, offset));
    file.writeSync = (bytes, offset) => {
      counts.blockingBytes += bytes.length;
      writeSync(bytes, offset);
    };
    return file;
  };
  return { rig, counts };
}

Deno.test("no write of the WAL blocks the event loop while the disk has a queue", async () => {
  let syncs = 0;
  // Only some syncs wait behind other files.
  const { rig, counts } = createRig(() => syncs++ % 8 < 4 ? 100 : 1);
  const { wal } = await rig.open();
  counts.blockingBytes = 0;
  wal.createGroup(1, 1);
  const order = [];
  for (let i = 1; i <= 200; i++) {
    wal.append({ group: 1, entries: entriesFrom(i, 1, 1, 500) }, () => order.push(i));
    await rig.settle(wal, 20);
  }
  await rig.scheduler.runFor(2000);
  assertEquals([counts.blockingBytes, order.length], [0, 200]);
  rig.kill({ powerCut: true });
  assertEquals(indexes((await rig.open()).entries.get(1)), order);
});

Deno.test("a disk that is too slow for its log is saturated, but does not count as stalled", async () => {
  const rig = new WalRig("behind", { nowMs: () => rig.scheduler.nowMs, bytesPerSecond: MIB / 2 });
  const { wal } = await rig.open({ segmentSizeBytes: 4 * MIB, batchSizeBytesMax: 16 * MIB });
  wal.createGroup(1, 1);
  const data = new Uint8Array(64 * 1024);
  for (let index = 1; index <= 200; index++) {
    wal.append({ group: 1, entries: [{ term: 1, index, type: 0, data }] }, () => {});
    await rig.settle(wal, 50);
  }
  while (wal.queuedBytes > 0) {
    assertEquals(wal.diskStalled, false);
    await rig.scheduler.runFor(100);
  }
  const bytesPerSecond = wal.saturatedBytesPerSecond;
  assert(bytesPerSecond > MIB / 4 && bytesPerSecond <= MIB / 2, `${bytesPerSecond} per second`);
});

Deno.test("a log that waits for its next segment on a hung disk counts as stalled", async () => {
  const rig = new WalRig("hung");
  const { wal } = await rig.open({ segmentSizeBytes: 64 * 1024, batchSizeBytesMax: 32 * 1024 });
  wal.createGroup(1, 1);
  // Only the syncs of the segments that are prepared from now on hang.
  const { open } = rig.disk;
  rig.disk.open = (path, options) =>
    Object.assign(open.call(rig.disk, path, options), { sync: () => new Promise(() => {}) });
  for (let index = 1; index <= 30; index++) {
    wal.append({ group: 1, entries: entriesFrom(index, 1, 1, 8000) }, () => {});
    wal.flush();
    await rig.scheduler.runFor(20);
  }
  assertEquals([wal.queuedBytes > 0, wal.diskStalled], [true, false]);
  await rig.scheduler.runFor(10_000);
  assert(wal.diskStalled);
});

Deno.test("a log that waits for its next segment on a merely slow disk is not stalled", async () => {
  let syncMs = 1;
  const rig = new WalRig("crawling", { syncDelayMs: () => syncMs });
  const { wal } = await rig.open({ segmentSizeBytes: 64 * 1024, batchSizeBytesMax: 32 * 1024 });
  wal.createGroup(1, 1);
  // A new segment takes three syncs, which together last longer than a stalled one.
  syncMs = 3000;
  for (let index = 1; index <= 30; index++) {
    wal.append({ group: 1, entries: entriesFrom(index, 1, 1, 8000) }, () => {});
  }
  wal.flush();
  while (wal.queuedBytes > 0) {
    assertEquals(wal.diskStalled, false);
    await rig.scheduler.runFor(100);
  }
});

Deno.test("recovery keeps few files open, however many starts have added a segment", async () => {
  const rig = new WalRig("restarts");
  for (let start = 1; start <= 40; start++) {
    const { wal } = await rig.open();
    if (start === 1) wal.createGroup(1, 1);
    wal.append({ group: 1, entries: entriesFrom(start, 1, 1) }, () => {});
    await rig.settle(wal);
    rig.kill();
  }
  let openMax = 0;
  const { open } = rig.disk;
  rig.disk.open = (path, options) => {
    openMax = Math.max(openMax, rig.disk.openHandles.size + 1);
    return open.call(rig.disk, path, options);
  };
  const { wal, entries } = await rig.open();
  assertEquals(entries.get(1).length, 40);
  assert(wal.extraSegments > 20, `${wal.extraSegments} extra segments`);
  assert(openMax <= 6, `${openMax} open files`);
});
