// Tests that only live entries keep a WAL segment, and that relogging them loses nothing.

import { assert, assertEquals } from "@std/assert";
import { segmentName } from "../../src/wal/format.ts";
import { SimDisk } from "../sim/world/disk.ts";
import { largeTest } from "../support/scale.ts";
import { digestOf } from "./model.ts";
import { BUSY, CONF, OPTIONS, pinnedLog, STUCK, stuckEntries } from "./pinned_log.ts";
import { RecordingDisk } from "./recording_disk.ts";
import { entriesFrom, indexes, WalRig } from "./rig.ts";

const countSegments = (rig) => rig.disk.list("wal").filter((name) => name.endsWith(".wal")).length;

/** Cuts the power, and returns what the log recovers, which must not be damaged. */
async function recover(rig, context = "") {
  rig.kill({ powerCut: true });
  const opened = await rig.open(OPTIONS);
  assertEquals(opened.recovered.damages, [], context);
  for (const { damage } of opened.recovered.groups.values()) assertEquals(damage, null, context);
  return opened;
}

async function assertRecovers(rig, expected, context = "") {
  const { entries } = await recover(rig, context);
  assertEquals(entries.get(STUCK).map(digestOf), expected.map(digestOf), context);
}

/** Flips a bit in the data of the first entry that fills its bytes with `index`. */
function rotEntry(disk, index) {
  for (const [path, bytes] of disk.dump()) {
    const at = bytes.findIndex((_, i) => bytes.subarray(i, i + 40).every((b) => b === index));
    if (at >= 0 && at + 40 <= bytes.length) return disk.rot(path, at + 20, 1);
  }
  throw new Error(`no entry ${index}`);
}

Deno.test("overwritten entries keep no segment", async () => {
  const { rig, wal } = await pinnedLog("overwritten");
  const kept = entriesFrom(1, 2, 2);
  wal.append({ group: STUCK, entries: kept }, () => {});
  await rig.settle(wal, 200);
  assert(countSegments(rig) <= 3, `${countSegments(rig)} segments`);
  await assertRecovers(rig, kept);
});

Deno.test("the size of a log, which decides on relogging it, omits discarded entries", async () => {
  const discards = [
    (wal) => wal.snapshotTaken(STUCK, { index: 40, term: 1, confState: CONF }),
    (wal) => wal.append({ group: STUCK, entries: entriesFrom(2, 1, 2) }, () => {}),
  ];
  for (const discard of discards) {
    const rig = new WalRig("size");
    const { wal } = await rig.open(OPTIONS);
    wal.createGroup(STUCK, 1);
    for (let index = 1; index <= 40; index++) {
      wal.append({ group: STUCK, entries: entriesFrom(index, 1, 1, 6500) }, () => {});
      await rig.settle(wal, 60);
    }
    wal.append({ group: STUCK, entries: entriesFrom(41, 200, 1, 1) }, () => {});
    discard(wal);
    await rig.settle(wal, 60);
    const sizeBytes = wal.bytesSinceSnapshot(STUCK);
    assert(0 < sizeBytes && sizeBytes < 2 * OPTIONS.segmentSizeBytes, `${sizeBytes} bytes`);
  }
});

Deno.test("relogged entries keep no old segment, and followers can still read them", async () => {
  const { rig, wal } = await pinnedLog("relogged");
  const sizeBytes = wal.bytesSinceSnapshot(STUCK);
  wal.relog(STUCK);
  await rig.scheduler.runFor(200);
  assert(countSegments(rig) <= 3, `${countSegments(rig)} segments`);
  assert(wal.bytesSinceSnapshot(STUCK) <= sizeBytes);
  const request = { from: 2, to: 13, sizeBytesMax: Infinity, backlogBytesMax: Infinity };
  const read = await rig.scheduler.settle(wal.readEntries(STUCK, request));
  assertEquals(read, stuckEntries().slice(1));
  await assertRecovers(rig, stuckEntries());
});

largeTest("a power cut at any step of relogging loses no entry", async () => {
  for (let step = 0, isCut = true; isCut; step++) {
    for (let variant = 0; variant < 4; variant++) {
      const { rig, wal } = await pinnedLog(`cut ${step} ${variant}`);
      let calls = 0;
      isCut = false;
      rig.disk.onCall = () => {
        if (calls++ !== step) return undefined;
        isCut = true;
        rig.kill({ powerCut: variant > 0 });
      };
      wal.relog(STUCK);
      await rig.scheduler.runFor(200);
      assert(isCut || countSegments(rig) <= 3);
      await assertRecovers(rig, stuckEntries(), `step ${step}, variant ${variant}`);
    }
  }
});

Deno.test("a relogged log of many frames is never recovered in part", async () => {
  const rig = new WalRig("frames");
  const disk = new RecordingDisk(rig.disk.mount(), () => ({ durableCount: 0, recordCount: 0 }));
  const { wal } = await rig.open({ ...OPTIONS, disk });
  const entries = entriesFrom(1, 5, 1, 600 * 1024);
  wal.createGroup(STUCK, 1);
  wal.append({ group: STUCK, entries }, () => {});
  await rig.settle(wal, 200);
  const image = rig.disk.clone();
  disk.changes.length = 0;
  wal.relog(STUCK);
  await rig.scheduler.runFor(200);
  assert(disk.changes.some(({ bytes }) => bytes?.length! > 1024 * 1024));
  for (const change of disk.changes) {
    change.apply(image);
    await assertRecovers(new WalRig("image", {}, image.clone()), entries, change.path);
  }
});

Deno.test("relogging keeps the entries that are appended meanwhile", async () => {
  const { rig, wal } = await pinnedLog("appending", { readDelayMs: () => 3 });
  const expected = stuckEntries();
  wal.relog(STUCK);
  for (let index = 13; index < 60; index++) {
    const entries = entriesFrom(index, 1, 1);
    expected.push(...entries);
    wal.append({ group: STUCK, entries }, () => {});
    await rig.settle(wal, 2);
  }
  await rig.settle(wal, 20);
  assert(countSegments(rig) <= 4, `${countSegments(rig)} segments`);
  await assertRecovers(rig, expected);
});

Deno.test("relogging never revives entries that are discarded meanwhile", async () => {
  const marker = { index: 5, term: 1, confState: CONF };
  const later = entriesFrom(4, 2, 2);
  const changes = [
    [(wal) => wal.append({ group: STUCK, entries: later }, () => {}), [1, 2, 3, 4, 5]],
    [(wal) => wal.snapshotTaken(STUCK, marker), [6, 7, 8, 9, 10, 11, 12]],
    [(wal) => wal.append({ group: STUCK, entries: [], snapshot: marker }, () => {}), []],
    [(wal) => (wal.removeGroup(STUCK, 1), wal.createGroup(STUCK, 2)), []],
  ] as const;
  for (const [change, expected] of changes) {
    for (const delayMs of [0, 4, 10, 16]) {
      const { rig, wal } = await pinnedLog("discarding", { readDelayMs: () => 3 });
      wal.relog(STUCK);
      await rig.scheduler.runFor(delayMs);
      change(wal);
      await rig.settle(wal, 200);
      const { entries } = await recover(rig);
      assertEquals(indexes(entries.get(STUCK)), [...expected], `${change} after ${delayMs} ms`);
    }
  }
});

Deno.test("relogging does not launder a damaged entry, whose replica then keeps no segment", async () => {
  const { rig, wal } = await pinnedLog("damaged");
  const count = countSegments(rig);
  rotEntry(rig.disk, 6);
  wal.relog(STUCK);
  await rig.scheduler.runFor(2000);
  assertEquals([countSegments(rig), rig.ends], [count, []]);
  for (let start = 0; start < 2; start++) {
    rig.kill({ powerCut: true });
    const { groups } = (await rig.open(OPTIONS)).recovered;
    assert(groups.get(STUCK)!.damage !== null);
    assertEquals(groups.get(BUSY)!.damage, null);
    await rig.scheduler.runFor(2000);
    assert(countSegments(rig) <= 2, `${countSegments(rig)} segments`);
  }
});

Deno.test("damage to a copy is detected, even before the mark has passed it", async () => {
  const { rig, wal } = await pinnedLog("copy");
  wal.relog(STUCK);
  await rig.scheduler.runFor(20);
  assert(countSegments(rig) <= 3);
  rig.kill();
  rotEntry(rig.disk, 6);
  assert((await rig.open(OPTIONS)).recovered.groups.get(STUCK)!.damage !== null);
});

Deno.test("a copy that does not fit the disk does not block the log", async () => {
  const rig = new WalRig("tight");
  const { wal } = await rig.open(OPTIONS);
  wal.createGroup(STUCK, 1);
  wal.append({ group: STUCK, entries: entriesFrom(1, 30, 1, 1000) }, () => {});
  await rig.settle(wal, 200);
  rig.disk.quotaBytes = rig.disk.usedBytes() + 4096;
  wal.relog(STUCK);
  await rig.scheduler.runFor(200);
  let isDurable = false;
  wal.createGroup(BUSY, 1, () => isDurable = true);
  await rig.settle(wal, 200);
  assert(isDurable);
});

largeTest(
  "a log that fills its disk starts and shrinks, with a power cut at any step",
  async () => {
    const { rig: filled } = await pinnedLog("filled");
    await filled.scheduler.runFor(200);
    filled.kill();
    // The last start or roll has found no room for the next segment.
    filled.disk.remove(`wal/${segmentName(countSegments(filled))}`);
    for (let step = 0, isCut = true; isCut; step++) {
      const scheduled = new WalRig(`start ${step}`);
      const disk: SimDisk = filled.disk.clone({
        schedule: (delayMs, callback) => scheduled.scheduler.schedule(delayMs, callback),
      });
      const rig = Object.assign(scheduled, { disk });
      disk.quotaBytes = disk.usedBytes();
      let calls = 0;
      isCut = false;
      disk.onCall = () => {
        if (calls++ !== step) return undefined;
        isCut = true;
        rig.kill({ powerCut: true });
      };
      const run = async () => {
        rig.open(OPTIONS).then(({ wal }) => wal.relog(STUCK), () => {});
        await rig.scheduler.runFor(3000);
      };
      await run();
      if (isCut) await run();
      assert(countSegments(rig) <= 4, `${countSegments(rig)} segments after step ${step}`);
      await assertRecovers(rig, stuckEntries(), `step ${step}`);
    }
  },
);
