// Tests `SnapshotStore` on a simulated disk, including corruption, crashes and a full disk.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { crc32 } from "node:zlib";
import { bytesEqual } from "../../src/base/bytes.ts";
import { DiskError } from "../../src/platform/ports.ts";
import { SnapshotError } from "../../src/snapshot/mod.ts";
import { largeTest } from "../support/scale.ts";
import { chunksOf, confState, readAll, SnapshotRig, source } from "./rig.ts";

/** Compares chunk lists. `assertEquals` would print megabytes on failure. */
function same(a: Uint8Array[] | undefined, b: Uint8Array[]): boolean {
  return a?.length === b.length && b.every((chunk, i) => bytesEqual(chunk, a[i]));
}

const SIZES = [0, 1, 100, 300_000, 17, 1_200_000, 3];
const PATH = "snapshots/1-0000000000000010-2.snap";

Deno.test("SnapshotStore returns the written chunks before and after a restart", async () => {
  const rig = new SnapshotRig("round trip");
  const store = rig.open();
  const chunks = chunksOf(10, SIZES);
  const file = await rig.scheduler.settle(store.write(source(10, chunks)));
  assertEquals(file.path, PATH);
  assertEquals(await rig.scheduler.settle(readAll(store)), chunks);
  rig.kill({ powerCut: true });
  const again = rig.open();
  assertEquals(again.latest(1), file);
  assertEquals(again.latest(1)!.metadata.confState, confState);
  assertEquals(again.latest(2), undefined);
  assertEquals(await rig.scheduler.settle(readAll(again)), chunks);
  assert(await rig.scheduler.settle(again.verify(file)));
});

Deno.test("SnapshotStore.removeOlder() and removeGroup() delete their files", async () => {
  const rig = new SnapshotRig("remove");
  const store = rig.open();
  for (const index of [10, 20, 30]) {
    await rig.scheduler.settle(store.write(source(index, chunksOf(index, [5]))));
  }
  assertEquals(store.latest(1)!.metadata.index, 30);
  assertEquals(store.find(1, 20)!.metadata.index, 20);
  store.removeOlder(1, 20);
  assertEquals(rig.disk.list("snapshots").length, 2);
  assertEquals(store.find(1, 10), undefined);
  store.removeGroup(1);
  assertEquals(rig.disk.list("snapshots"), []);
  assertEquals(store.latest(1), undefined);
});

Deno.test("SnapshotStore detects a bit flip in any byte and a truncation at any length", async () => {
  const rig = new SnapshotRig("flip");
  await rig.scheduler.settle(rig.open().write(source(10, chunksOf(10, [40, 0, 25]))));
  const sizeBytes = rig.disk.dump().get(PATH)!.length;
  for (let offset = 0; offset < sizeBytes; offset++) {
    rig.disk.rot(PATH, offset, 1 << (offset % 8));
    const store = rig.open();
    if (store.latest(1) !== undefined) {
      const error = await assertRejects(() => rig.scheduler.settle(readAll(store)), SnapshotError);
      assertEquals(error.code, "damaged", `byte ${offset}`);
    }
    rig.disk.rot(PATH, offset, 1 << (offset % 8));
  }
  assertEquals((await rig.scheduler.settle(readAll(rig.open())))!.length, 3);
  for (let length = sizeBytes - 1; length >= 0; length--) {
    rig.disk.open(PATH).truncateSync(length);
    assertEquals(rig.open().latest(1), undefined, `truncated to ${length}`);
  }
});

Deno.test("SnapshotStore.markDamaged() falls back to the previous file", async () => {
  const rig = new SnapshotRig("fall back");
  const store = rig.open();
  await rig.scheduler.settle(store.write(source(10, chunksOf(10, [50]))));
  const newer = await rig.scheduler.settle(store.write(source(20, chunksOf(20, [50]))));
  rig.disk.rot(newer.path, newer.sizeBytes - 60, 4);
  assertEquals(await rig.scheduler.settle(store.verify(newer)), false);
  store.markDamaged(newer);
  assertEquals(store.latest(1)!.metadata.index, 10);
});

Deno.test("SnapshotStore.open() rejects a newer format and names the file", async () => {
  const rig = new SnapshotRig("version");
  await rig.scheduler.settle(rig.open().write(source(10, chunksOf(10, [5]))));
  const file = rig.disk.open(PATH);
  const preamble = new Uint8Array(16);
  file.readSync(preamble, 0);
  new DataView(preamble.buffer).setUint32(8, 9, true);
  new DataView(preamble.buffer).setUint32(12, crc32(preamble.subarray(0, 12)), true);
  file.writeSync(preamble, 0);
  const error = assertThrows(() => rig.open(), SnapshotError);
  assertEquals(error.code, "newer-version");
  assert(error.message.includes(PATH) && error.message.includes("version 9"), error.message);
});

largeTest("SnapshotStore.write() survives a crash at every disk call", async () => {
  for (const powerCut of [false, true]) {
    for (let call = 1;; call++) {
      const rig = new SnapshotRig(`crash ${powerCut} ${call}`);
      const store = rig.open();
      const old = chunksOf(10, [3000, 10]);
      const young = chunksOf(20, [1_300_000, 10]);
      await rig.scheduler.settle(store.write(source(10, old)));
      let calls = 0;
      let finished = false;
      rig.disk.onCall = () => {
        if (++calls === call) rig.kill({ powerCut });
        return undefined;
      };
      store.write(source(20, young)).then(() => finished = true, () => {});
      await rig.scheduler.runFor(500);
      rig.disk.onCall = undefined;
      const again = rig.open();
      const found = await rig.scheduler.settle(readAll(again));
      if (finished) {
        assert(same(found, young));
        break;
      }
      const { index } = again.latest(1)!.metadata;
      assert(same(found, index === 20 ? young : old), `crash at call ${call}`);
      assertEquals(rig.disk.list("snapshots").filter((name) => name.endsWith(".tmp")), []);
    }
  }
});

Deno.test("SnapshotStore.write() cleans up on a full disk and treats a failed sync as fatal", async () => {
  const rig = new SnapshotRig("full", undefined, { quotaBytes: 64 * 1024 });
  const store = rig.open();
  const write = store.write(source(10, chunksOf(10, [200_000])));
  const error = await assertRejects(() => rig.scheduler.settle(write), DiskError);
  assertEquals(error.code, "no-space");
  assertEquals(rig.disk.list("snapshots"), []);
  rig.disk.onCall = ({ kind }) => kind === "sync" ? "io" : undefined;
  let settled = false;
  store.write(source(10, chunksOf(10, [200]))).finally(() => settled = true);
  await rig.scheduler.runFor(1000);
  assertEquals(rig.ends.length, 1);
  assertEquals(settled, false);
  assertEquals(store.latest(1), undefined);
});

Deno.test("a snapshot gives way as soon as other writers have taken the space for its rest", async () => {
  const rig = new SnapshotRig("crowded");
  const store = rig.open();
  const write = (...freeMB) => {
    const written = store.write({ ...source(10, chunksOf(10, [2e6])), expectedBytes: 9e6 });
    for (const size of freeMB) store.space.noteFree(size * 1e6, 1e6);
    return rig.scheduler.settle(written);
  };
  assertEquals((await assertRejects(() => write(10, 8), DiskError)).code, "no-space");
  assertEquals(rig.disk.list("snapshots"), []);
  await write(20, 10);
  // An estimate that was too high from the start is no reason to give up.
  await write(8, 7.5);
});

Deno.test("a checkpoint replaces the image of its index, and has format version 2", async () => {
  const rig = new SnapshotRig("checkpoint");
  const store = rig.open();
  const version = () => new DataView(rig.disk.dump().get(PATH)!.buffer).getUint32(8, true);
  await rig.scheduler.settle(store.write(source(10, chunksOf(10, [5]))));
  assertEquals([store.latest(1)!.kind, version()], ["image", 1]);
  await rig.scheduler.settle(store.write({ ...source(10, chunksOf(11, [7])), kind: "checkpoint" }));
  rig.kill({ powerCut: true });
  const reopened = rig.open();
  assertEquals([reopened.latest(1)!.kind, version()], ["checkpoint", 2]);
  assertEquals(await rig.scheduler.settle(readAll(reopened)), chunksOf(11, [7]));
});

Deno.test("SnapshotStore.write() does not install an abandoned snapshot", async () => {
  const rig = new SnapshotRig("abandoned");
  const write = rig.open().write({ ...source(10, chunksOf(10, [5])), isAbandoned: () => true });
  assertEquals(await rig.scheduler.settle(write.catch((error) => error.code)), "abandoned");
  assertEquals(rig.disk.list("snapshots"), []);
});

Deno.test("SnapshotStore.removeLeftovers() keeps the named file and the newest image", async () => {
  const rig = new SnapshotRig("recovery");
  const store = rig.open();
  const indexes = [3, 5, 10, 12, 15, 20];
  for (const index of indexes) {
    const kind = [3, 12, 15].includes(index) ? "image" : "checkpoint";
    await rig.scheduler.settle(store.write({ ...source(index, chunksOf(index, [5])), kind }));
  }
  store.removeLeftovers(1, 10);
  for (const one of [store, rig.open()]) {
    assertEquals(indexes.filter((index) => one.find(1, index)), [10, 15]);
  }
});

Deno.test("SnapshotStore.write() removes its temporary file if the rename fails", async () => {
  const rig = new SnapshotRig("rename");
  const store = rig.open();
  rig.disk.onCall = ({ kind }) => kind === "rename" ? "no-space" : undefined;
  const write = store.write(source(10, chunksOf(10, [200])));
  await assertRejects(() => rig.scheduler.settle(write), DiskError);
  assertEquals(rig.disk.list("snapshots"), []);
});
