// Tests reading committed entries back from the WAL, and the retention of released segments.

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import type { Disk } from "../../src/platform/ports.ts";
import type { Entry, Wal } from "../../src/wal/mod.ts";
import { scale } from "../support/scale.ts";
import { entriesFrom, indexes, WalRig } from "./rig.ts";

const confState = new Uint8Array([1]);
const MIB = 1024 * 1024;

/** Reads `[from, to)` up to the first unavailable entry. */
async function read(
  rig: WalRig,
  wal: Wal,
  group: number,
  from: number,
  to: number,
  backlogBytesMax = Infinity,
): Promise<Entry[]> {
  const entries: Entry[] = [];
  while (from + entries.length < to) {
    const request = { from: from + entries.length, to, sizeBytesMax: 4096, backlogBytesMax };
    const more = await rig.scheduler.settle(wal.readEntries(group, request));
    if (more.length === 0) break;
    entries.push(...more);
  }
  return entries;
}

async function append(rig: WalRig, wal: Wal, group: number, entries: Entry[]): Promise<void> {
  wal.append({ group, entries }, () => {});
  await rig.settle(wal);
}

/** Writes entries 1 to 400 of group 1 over several segments, and releases them with a snapshot. */
async function withReleasedLog(seed: string, dataBytes = MIB) {
  const rig = new WalRig(seed);
  const { wal } = await rig.open();
  wal.retainFor(() => dataBytes);
  wal.createGroup(1, 1);
  for (let first = 1; first < 400; first += 10) {
    await append(rig, wal, 1, entriesFrom(first, 10, 1, 200));
  }
  wal.snapshotTaken(1, { index: 400, term: 1, confState });
  await rig.settle(wal, 200);
  return { rig, wal };
}

const retained = (rig: WalRig) =>
  rig.disk.list("wal").filter((name) => name.endsWith(".retained")).map((name) => `wal/${name}`);

/** Counts the bytes that are read from each file, and the blocking reads. */
function countReads(disk: Disk) {
  const counts = { bytes: 0, blocking: 0, paths: new Set<string>() };
  const open = disk.open.bind(disk);
  disk.open = (path, options) => {
    const file = open(path, options);
    const { read, readSync } = file;
    let isAsync = false;
    file.read = (into, offset) => {
      counts.bytes += into.length;
      isAsync = true;
      return read.call(file, into, offset);
    };
    file.readSync = (into, offset) => {
      counts.paths.add(path);
      if (!isAsync) counts.blocking++;
      return readSync.call(file, into, offset);
    };
    return file;
  };
  return counts;
}

Deno.test("readEntries() returns the final version of each entry, across restarts", async () => {
  for (let seed = 0; seed < scale(1, 6); seed++) {
    const rig = new WalRig(`model ${seed}`);
    const { random } = rig;
    let { wal } = await rig.open();
    wal.retainFor(() => MIB);
    // Each log holds the entries after `start`, the index of its last installed snapshot.
    const logs = [1, 2, 3].map((group) => {
      wal.createGroup(group, 1);
      return { group, start: 0, taken: 0, term: 1, entries: [] as Entry[] };
    });
    for (let step = 0; step < 250; step++) {
      const log = random.pick(logs);
      const { group } = log;
      const last = log.start + log.entries.length;
      if (random.chance(0.02)) {
        log.taken = log.start = log.taken + 1 + random.int(last - log.taken + 3);
        log.entries = [];
        const snapshot = { index: log.start, term: ++log.term, confState };
        wal.append({ group, entries: [], snapshot }, () => {});
      } else if (random.chance(0.1) && last > log.taken) {
        log.taken += 1 + random.int(last - log.taken);
        wal.snapshotTaken(group, { index: log.taken, term: log.term, confState });
      } else {
        const overwritten = random.chance(0.2) ? random.int(last - log.taken + 1) : 0;
        if (overwritten > 0) log.term++;
        const entries = entriesFrom(last + 1 - overwritten, 1 + random.int(6), log.term, 300);
        log.entries.splice(log.entries.length - overwritten, overwritten, ...entries);
        wal.append({ group, entries }, () => {});
      }
      if (random.chance(0.5)) continue;
      await rig.settle(wal, 50);
      if (random.chance(0.05)) {
        rig.kill({ powerCut: random.chance(0.5) });
        ({ wal } = await rig.open());
        wal.retainFor(() => MIB);
      }
      if (!random.chance(0.3)) continue;
      const to = log.start + log.entries.length + 1;
      const from = 1 + random.int(to);
      const expected = from <= log.start ? [] : log.entries.slice(from - log.start - 1);
      const describe = ({ index, term, data }: Entry) => `${index}/${term}/${data[299]}`;
      const found = await read(rig, wal, group, from, to);
      assertEquals(found.map(describe), expected.map(describe), `seed ${seed}, step ${step}`);
    }
    assert(retained(rig).length > 0);
  }
});

Deno.test("readEntries() never returns entries that a snapshot or a new replica voided", async () => {
  const voiders = [
    (wal: Wal) =>
      wal.append({ group: 1, entries: [], snapshot: { index: 8, term: 2, confState } }, () => {}),
    (wal: Wal) => {
      wal.removeGroup(1, 1);
      wal.createGroup(1, 2);
      wal.snapshotTaken(1, { index: 8, term: 2, confState });
    },
  ];
  for (const voidLog of voiders) {
    for (const fillerCount of [1, 100]) {
      const rig = new WalRig("void");
      const { wal } = await rig.open();
      wal.retainFor(() => MIB);
      wal.createGroup(1, 1);
      wal.createGroup(2, 1);
      await append(rig, wal, 1, entriesFrom(1, 10, 1));
      await append(rig, wal, 2, entriesFrom(1, fillerCount, 1, 200));
      await rig.settle(wal, 200);
      voidLog(wal);
      await append(rig, wal, 1, entriesFrom(9, 4, 2));
      await rig.settle(wal, 200);
      assertEquals(await read(rig, wal, 1, 5, 13), []);
      assertEquals(await read(rig, wal, 1, 9, 13), entriesFrom(9, 4, 2));
    }
  }
});

Deno.test("readEntries() never returns damaged entries, before or after the scan", async () => {
  for (const isScanned of [false, true]) {
    const { rig, wal } = await withReleasedLog("damage");
    const all = entriesFrom(1, 400, 1, 200);
    if (isScanned) assertEquals(await read(rig, wal, 1, 1, 401), all);
    const path = retained(rig)[1];
    const content = Buffer.from(rig.disk.dump().get(path)!);
    rig.disk.rot(path, content.indexOf(all[69].data) + 100, 4);
    const found = await read(rig, wal, 1, 1, 401);
    assert(found.length < 70, `${found.length} entries`);
    assertEquals(found, all.slice(0, found.length));
    assertEquals(await read(rig, wal, 1, 200, 401), all.slice(199));
    rig.kill();
    assertEquals((await rig.open()).recovered.damages, []);
  }
});

Deno.test("readEntries() never returns an entry whose overwrite is damaged or missing", async () => {
  for (const fault of ["rot", "remove"]) {
    const rig = new WalRig("hidden");
    const { wal } = await rig.open();
    wal.retainFor(() => MIB);
    wal.createGroup(1, 1);
    const old = entriesFrom(1, 50, 1, 200);
    const overwrite = entriesFrom(41, 10, 2, 1000);
    for (
      const entries of [old, overwrite, entriesFrom(51, 50, 2, 200), entriesFrom(101, 50, 2, 200)]
    ) {
      await append(rig, wal, 1, entries);
      await rig.settle(wal, 200);
    }
    wal.snapshotTaken(1, { index: 150, term: 2, confState });
    await rig.settle(wal, 200);
    const [path, content] = [...rig.disk.dump()]
      .find(([, bytes]) => Buffer.from(bytes).includes(Buffer.from(overwrite[0].data)))!;
    // The flipped bit assigns the frame to another group.
    const groupOffset = Buffer.from(content).indexOf(overwrite[0].data) - 16 - 48 - 4;
    if (fault === "rot") rig.disk.rot(path, groupOffset, 2);
    else rig.disk.remove(path);
    assertEquals(await read(rig, wal, 1, 41, 151), []);
    assertEquals((await read(rig, wal, 1, 51, 151)).length, 100);
  }
});

Deno.test("readEntries() declines a backlog above the caller's limit", async () => {
  const { rig, wal } = await withReleasedLog("backlog");
  assertEquals(await read(rig, wal, 1, 1, 401, 50_000), []);
  assertEquals((await read(rig, wal, 1, 201, 401, 50_000)).length, 200);
});

Deno.test("many groups catch up with one scan, and without a blocking read", async () => {
  const rig = new WalRig("shared");
  const disk = rig.disk.mount();
  const counts = countReads(disk);
  const { wal } = await rig.open({ disk, segmentSizeBytes: 256 * 1024 });
  const groups = Array.from({ length: 50 }, (_, i) => i + 1);
  for (const group of groups) wal.createGroup(group, 1);
  for (let index = 1; index <= 20; index++) {
    for (const group of groups) {
      wal.append({ group, entries: entriesFrom(index, 1, 1, 500) }, () => {});
    }
    await rig.settle(wal, 100);
  }
  counts.blocking = 0;
  for (const group of groups) assertEquals((await read(rig, wal, group, 1, 21)).length, 20);
  assert(counts.bytes < 2 * wal.sizeBytes, `${counts.bytes} of ${wal.sizeBytes} bytes`);
  assertEquals(counts.blocking, 0);
});

Deno.test("a restart reads no retained segment, and can serve them afterwards", async () => {
  const { rig } = await withReleasedLog("restart");
  rig.kill({ powerCut: true });
  const disk = rig.disk.mount();
  const counts = countReads(disk);
  const { wal, entries } = await rig.open({ disk });
  assertEquals(entries.get(1), []);
  assert(retained(rig).length > 3 && !retained(rig).some((path) => counts.paths.has(path)));
  assertEquals(indexes(await read(rig, wal, 1, 1, 401)), indexes(entriesFrom(1, 400, 1)));
});

Deno.test("retained segments expire unless a follower needs them", async () => {
  const { rig, wal } = await withReleasedLog("expiry");
  wal.hold(1, 200);
  await rig.settle(wal, 610_000);
  assertEquals(await read(rig, wal, 1, 1, 401), []);
  assertEquals((await read(rig, wal, 1, 200, 401)).length, 201);
  wal.hold(1, undefined);
  await rig.settle(wal, 2000);
  assertEquals([retained(rig), wal.retainedBytes], [[], 0]);
});

Deno.test("retained segments yield to a disk that is short of space, even if held", async () => {
  const { rig, wal } = await withReleasedLog("space");
  const { retainedBytes } = wal;
  wal.hold(1, 1);
  rig.disk.quotaBytes = rig.disk.usedBytes() + 2 * retainedBytes;
  await rig.settle(wal, 2000);
  assertEquals(wal.retainedBytes, retainedBytes);
  rig.disk.quotaBytes = rig.disk.usedBytes();
  await rig.settle(wal, 2000);
  assert(wal.retainedBytes <= retainedBytes / 2);
  wal.hold(1, undefined);
  await rig.settle(wal, 2000);
  assert(wal.retainedBytes <= retainedBytes / 4);
});

Deno.test("a node without replicated data retains no segment", async () => {
  const { rig } = await withReleasedLog("alone", 0);
  assertEquals(retained(rig), []);
});

Deno.test("a node that starts on a full disk deletes its retained segments", async () => {
  const { rig } = await withReleasedLog("full");
  rig.kill();
  rig.disk.quotaBytes = rig.disk.usedBytes() - 40_000;
  await rig.scheduler.settle(rig.open());
  assertEquals(retained(rig), []);
});
