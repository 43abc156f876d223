// Tests the WAL's handling of failed syncs, a full disk, oversized batches and invalid appends.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { segmentName } from "../../src/wal/format.ts";
import { readMark } from "../../src/wal/durable_mark.ts";
import type { Log } from "../../src/platform/ports.ts";
import type { Wal } from "../../src/wal/mod.ts";
import { scale } from "../support/scale.ts";
import { LogModel } from "./model.ts";
import { entriesFrom, indexes, WalRig } from "./rig.ts";

Deno.test("a failed sync terminates the process without acknowledging the batch", async () => {
  const rig = new WalRig("sync error", { syncDelayMs: () => 1 });
  const { wal } = await rig.open();
  await rig.scheduler.runFor(1000);
  let durable = 0;
  wal.createGroup(1, 1, () => durable++);
  await rig.settle(wal);
  assertEquals(durable, 1);
  rig.disk.onCall = ({ kind }) => kind === "sync" ? "io" : undefined;
  wal.append({ group: 1, entries: entriesFrom(1, 3, 1) }, () => durable++);
  await rig.settle(wal);
  assertEquals(rig.ends.length, 1);
  assert(rig.ends[0].startsWith("Cannot sync the log"), rig.ends[0]);
  rig.disk.onCall = undefined;
  wal.append({ group: 1, entries: entriesFrom(4, 3, 1) }, () => durable++);
  wal.flush();
  await rig.scheduler.runFor(5000);
  assertEquals(durable, 1, "a failed sync must not be retried");
  // Data from the failed sync is only in the page cache, and no later sync writes it to disk.
  rig.kill({ powerCut: true });
  const again = await rig.open();
  assertEquals(again.recovered.damages, []);
  assertEquals(again.recovered.groups.get(1)!.replicaId, 1);
});

Deno.test("a failed sync of the mark, a new segment or the directory terminates the process", async () => {
  for (const [kind, part] of [["sync", "mark"], ["sync", "wal"], ["sync-directory", "wal"]]) {
    const rig = new WalRig(`${kind} ${part}`);
    const { wal } = await rig.open();
    rig.disk.onCall = (call) => call.kind === kind && call.path.endsWith(part) ? "io" : undefined;
    wal.createGroup(1, 1);
    await rig.settle(wal, 3000);
    assertEquals(rig.ends.length, 1, `${kind} ${part}`);
  }
});

Deno.test("Wal reports a full disk, waits, and resumes in order when space is freed", async () => {
  const rig = new WalRig("no space");
  const low: boolean[] = [];
  const { wal } = await rig.open({
    freeBytesMin: 20 * 1024,
    onDiskLow: (value) => low.push(value),
  });
  await rig.scheduler.runFor(1500);
  assertEquals(wal.diskLow, false);
  wal.createGroup(1, 1);
  await rig.settle(wal);
  rig.disk.quotaBytes = rig.disk.usedBytes();
  await rig.scheduler.runFor(1500);
  assertEquals([wal.diskLow, low], [true, [true]]);
  const order: number[] = [];
  // Preallocated space acts as a reserve, so some entries still become durable on a full disk.
  for (let i = 1; i <= 40; i++) {
    wal.append({ group: 1, entries: entriesFrom(i, 1, 1, 1000) }, () => order.push(i));
    await rig.settle(wal);
    if (i === 3) assertEquals(order, [1, 2, 3]);
  }
  await rig.scheduler.runFor(2000);
  assert(order.length >= 3 && order.length < 40, `${order.length} durable on a full disk`);
  assert(wal.queuedBytes > 0);
  assertEquals(rig.ends, []);
  rig.disk.quotaBytes += 200 * 1024;
  await rig.scheduler.runFor(3000);
  assertEquals(order, Array.from({ length: 40 }, (_, i) => i + 1));
  assertEquals([wal.diskLow, low], [false, [true, false]]);
  await rig.close(wal);
  rig.kill({ powerCut: true });
  const again = await rig.open();
  assertEquals(again.recovered.damages, []);
  assertEquals(indexes(again.entries.get(1)), order);
});

Deno.test("a disk that reports free space stays full for as long as its writes fail", async () => {
  const rig = new WalRig("quota");
  const low: boolean[] = [];
  const { wal } = await rig.open({ onDiskLow: (value) => low.push(value) });
  await rig.scheduler.runFor(500);
  rig.disk.onCall = ({ kind }) => kind === "write" ? "no-space" : undefined;
  let isDurable = false;
  wal.createGroup(1, 1, () => isDurable = true);
  await rig.settle(wal, 2000);
  assertEquals([low, wal.diskFull, isDurable], [[true], true, false]);
  rig.disk.onCall = undefined;
  await rig.scheduler.runFor(200);
  assertEquals([low, wal.diskFull, isDurable], [[true, false], false, true]);
});

Deno.test("Wal recovers after a crash on a full disk once space is freed", async () => {
  const rig = new WalRig("killed full");
  const model = new LogModel();
  let everLow = false;
  const { wal } = await rig.open({
    freeBytesMin: 20 * 1024,
    onDiskLow: (low) => everLow ||= low,
  });
  await rig.scheduler.runFor(1500);
  rig.disk.quotaBytes = rig.disk.usedBytes();
  for (let i = 0; i < 400; i++) {
    model.appendRandom(wal, rig.random, 300);
    if (i % 3 === 0) await rig.settle(wal, 2);
  }
  assert(everLow);
  await rig.close(wal);
  rig.kill({ powerCut: true });
  rig.disk.quotaBytes += 100 * 1024;
  model.matchRecovered(await rig.open(), "after the full disk");
});

/** Appends entries 1 to `count` one at a time, and returns the acknowledged indexes. */
async function appendEach(rig: WalRig, wal: Wal, count: number): Promise<number[]> {
  const acknowledged: number[] = [];
  for (let i = 1; i <= count; i++) {
    wal.append({ group: 1, entries: entriesFrom(i, 1, 1, 1000) }, () => acknowledged.push(i));
    await rig.settle(wal, 100);
  }
  return acknowledged;
}

/** Asserts that the acknowledged entries survive a power loss and that no damage is reported. */
async function assertSurvives(rig: WalRig, acknowledged: readonly number[]): Promise<void> {
  rig.kill({ powerCut: true });
  const again = await rig.open();
  assertEquals(again.recovered.damages, []);
  assertEquals(indexes(again.entries.get(1)), acknowledged);
}

Deno.test("Wal discards a segment whose preallocation ran out of space and keeps running", async () => {
  const calls = [["sync", 1], ["sync", 2], ["write", 1], ["write", 2], ["create", 1]] as const;
  for (const [kind, failing] of calls) {
    // The seed determines which unsynced data the power loss discards.
    for (let seed = 1; seed <= scale(2, 6); seed++) {
      const rig = new WalRig(seed);
      await rig.open();
      rig.kill();
      // The next segment is prepared as soon as the log is open.
      let count = 0;
      rig.disk.onCall = (call) => {
        if (call.kind !== kind || call.path !== `wal/${segmentName(3)}`) return undefined;
        if (++count !== failing) return undefined;
        return kind === "create" && seed % 2 === 0 ? "no-files" : "no-space";
      };
      const { wal } = await rig.open();
      await rig.scheduler.runFor(3000);
      assert(count >= failing, `${kind} call ${failing} was never made`);
      assertEquals(rig.ends, [], `${kind} ${failing}`);
      wal.createGroup(1, 1);
      const acknowledged = await appendEach(rig, wal, 40);
      assertEquals(acknowledged.length, 40);
      await assertSurvives(rig, acknowledged);
    }
  }
});

Deno.test("preallocation leaves the space that queued records need", async () => {
  const [segmentSizeBytes, freeBytesMin] = [64 * 1024, 256 * 1024];
  const rig = new WalRig("queued records", { syncDelayMs: () => 1 });
  const { wal } = await rig.open({ segmentSizeBytes, freeBytesMin });
  wal.createGroup(1, 1);
  wal.append({ group: 1, entries: entriesFrom(1, 1, 1) }, () => {});
  await rig.settle(wal, 3000);
  // The disk has room for another segment, or for the records, but not for both.
  rig.disk.quotaBytes = rig.disk.usedBytes() + freeBytesMin / 2 + segmentSizeBytes - 40_000;
  let isDurable = false;
  wal.append({ group: 1, entries: entriesFrom(2, 120, 1, 1000) }, () => isDurable = true);
  await rig.settle(wal, 3000);
  assert(isDurable);
  assert(rig.disk.freeBytes() >= freeBytesMin / 16, `${rig.disk.freeBytes()} bytes are free`);
});

Deno.test("a batch sync that fails with a full disk terminates the process", async () => {
  const rig = new WalRig("batch sync without room");
  const { wal } = await rig.open();
  wal.createGroup(1, 1);
  await rig.settle(wal, 3000);
  rig.disk.onCall = ({ kind }) => kind === "sync" ? "no-space" : undefined;
  let durable = 0;
  wal.append({ group: 1, entries: entriesFrom(1, 1, 1) }, () => durable++);
  await rig.settle(wal, 3000);
  assertEquals([durable, rig.ends.length], [0, 1]);
});

Deno.test("Wal keeps running and retries when a mark write finds the disk full", async () => {
  const rig = new WalRig("mark without room");
  const { wal } = await rig.open();
  wal.createGroup(1, 1);
  let rejected = 0;
  rig.disk.onCall = ({ kind, path }) => {
    if (kind !== "write" || path !== "wal/mark" || rejected === 3) return undefined;
    rejected++;
    return "no-space";
  };
  const acknowledged = await appendEach(rig, wal, 50);
  assertEquals([rejected, rig.ends], [3, []]);
  await rig.scheduler.runFor(2000);
  const mark = readMark(rig.disk, "wal");
  assertEquals(mark.kind === "ok" && mark.mark.segment > 1, true);
  await assertSurvives(rig, acknowledged);
});

Deno.test("startup on a full disk reclaims preallocated space", async () => {
  const rig = new WalRig("start full");
  const { wal } = await rig.open();
  wal.createGroup(1, 1);
  const acknowledged = await appendEach(rig, wal, 30);
  await rig.scheduler.runFor(3000);
  for (let start = 1; start <= 2; start++) {
    rig.kill({ powerCut: true });
    rig.disk.quotaBytes = rig.disk.usedBytes();
    const again = await rig.open();
    assertEquals(indexes(again.entries.get(1)), acknowledged, `start ${start}`);
    // A node writes a node record on every startup.
    let durable = false;
    again.wal.putNodeRecord(1, new Uint8Array(100), () => durable = true);
    await rig.settle(again.wal, 100);
    assertEquals(durable, true, `start ${start}`);
    await rig.scheduler.runFor(3000);
    assertEquals(rig.ends, []);
  }
});

Deno.test("a log takes its ballast back, and starts after a torn first write into it", async () => {
  for (let seed = 1; seed <= 24; seed++) {
    const rig = new WalRig(seed, { syncDelayMs: () => 5 });
    const { wal } = await rig.open();
    wal.createGroup(1, 1);
    // The checkpoint then spans several sectors.
    wal.putNodeRecord(1, new Uint8Array(1000).fill(1));
    const acknowledged = await appendEach(rig, wal, 2);
    await rig.scheduler.runFor(3000);
    wal.releasePreallocated();
    await rig.scheduler.runFor(3000);
    rig.disk.quotaBytes = rig.disk.usedBytes();
    await rig.scheduler.runFor(3000);
    assert(wal.fitsFlush, `seed ${seed}`);

    wal.rollEarly();
    await rig.scheduler.runFor(2);
    rig.kill({ powerCut: true });
    const again = await rig.open();
    assertEquals(again.recovered.damages, []);
    assertEquals(indexes(again.entries.get(1)), acknowledged, `seed ${seed}`);
  }
});

Deno.test("entries survive a start that crashes, and a power loss during the next", async () => {
  for (let seed = 1; seed <= 24; seed++) {
    const rig = new WalRig(seed, { syncDelayMs: () => 1 });
    const { disk } = rig;
    const { wal } = await rig.open();
    wal.createGroup(1, 1);
    await rig.settle(wal, 3000);
    const acknowledged: number[] = [];
    for (let i = 1; i <= 1 + seed % 4; i++) {
      wal.append({ group: 1, entries: entriesFrom(i, 1, 1, 5000) }, () => acknowledged.push(i));
      await rig.settle(wal);
    }
    rig.kill();
    disk.onCall = ({ kind }) => {
      if (kind === "rename") disk.onCall = () => void rig.kill();
    };
    await assertRejects(() => rig.open());
    disk.quotaBytes = disk.usedBytes();
    disk.onCall = ({ kind }) => {
      if (kind === "create") rig.kill({ powerCut: true });
    };
    await assertRejects(() => rig.open());
    disk.quotaBytes *= 10;
    await assertSurvives(rig, acknowledged);
  }
});

Deno.test("startup waits for space when a write, sync or rename finds the disk full", async () => {
  for (const kind of ["write", "sync", "sync-directory", "rename"]) {
    const rig = new WalRig(`start without ${kind}`);
    const first = await rig.open();
    first.wal.createGroup(1, 1);
    const acknowledged = await appendEach(rig, first.wal, 30);
    rig.kill();
    const reported: string[] = [];
    const log: Log = { log: (_level, message) => reported.push(message), with: () => log };
    rig.disk.onCall = (call) => call.kind === kind ? "no-space" : undefined;
    const opening = rig.open({ log });
    let isOpen = false;
    opening.then(() => isOpen = true);
    await rig.scheduler.runFor(5000);
    assertEquals([isOpen, rig.ends], [false, []], kind);
    assertEquals(reported, ["disk full; startup is waiting for free space"]);
    rig.disk.onCall = undefined;
    await rig.scheduler.runFor(2000);
    assertEquals(indexes((await opening).entries.get(1)), acknowledged, kind);
    await assertSurvives(rig, acknowledged);
  }
});

Deno.test("Wal splits buffered records into batches within the size limit", async () => {
  const rig = new WalRig("split", { syncDelayMs: () => 1 });
  const { wal } = await rig.open({ batchSizeBytesMax: 4096 });
  await rig.scheduler.runFor(100);
  wal.createGroup(1, 1);
  const order: number[] = [];
  for (let i = 1; i <= 60; i++) {
    // Every tenth record exceeds the batch limit and is written alone.
    const size = i % 10 === 0 ? 6000 : 500;
    wal.append({ group: 1, entries: entriesFrom(i, 1, 1, size) }, () => order.push(i));
  }
  wal.flush();
  await rig.scheduler.runFor(1.5);
  assert(order.length > 0 && order.length < 10, `${order.length} in the first batch`);
  await rig.scheduler.runFor(500);
  assertEquals(order.length, 60);
  await rig.close(wal);
  rig.kill();
  assertEquals(indexes((await rig.open()).entries.get(1)), order);
});

Deno.test("Wal rejects a replica ID covered by a tombstone and accepts a higher ID", async () => {
  const rig = new WalRig("tombstone");
  const { wal } = await rig.open();
  wal.createGroup(7, 3);
  wal.append({ group: 7, entries: entriesFrom(1, 5, 1) }, () => {});
  await rig.settle(wal);
  wal.removeGroup(7, 3);
  await rig.close(wal);
  rig.kill();
  const again = await rig.open();
  assertEquals([...again.recovered.tombstones], [[7, 3]]);
  assertEquals(again.recovered.groups.has(7), false);
  assertThrows(() => again.wal.createGroup(7, 3), InvariantError);
  again.wal.createGroup(7, 4);
  await rig.close(again.wal);
  rig.kill();
  assertEquals((await rig.open()).recovered.groups.get(7)!.lastIndex, 0);
});

Deno.test("Wal rejects unknown or duplicate groups, index gaps and decreasing terms", async () => {
  const rig = new WalRig("asserts");
  const { wal } = await rig.open();
  const append = (group: number, first: number, term?: number) =>
    wal.append({
      group,
      entries: first === 0 ? [] : entriesFrom(first, 1, 1),
      hardState: term === undefined ? null : { term, vote: 0, commit: 0 },
    }, () => {});
  assertThrows(() => append(1, 1), InvariantError, "never created");
  wal.createGroup(1, 1);
  assertThrows(() => wal.createGroup(1, 2), InvariantError, "already exists");
  append(1, 1, 5);
  assertThrows(() => append(1, 3), InvariantError, "gap before entry");
  assertThrows(() => append(1, 0, 4), InvariantError, "must not decrease");
  await rig.close(wal);
});
