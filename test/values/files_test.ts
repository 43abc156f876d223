// Tests the writing, lifetime and recovery of value files.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { VALUE_BUFFERED_BYTES_MAX, VALUE_FILES_OPEN_MAX } from "../../src/base/limits.ts";
import { DiskError } from "../../src/platform/ports.ts";
import { fileNumberAt } from "../../src/values/format.ts";
import { NO_QUOTA_BYTES } from "../sim/world/disk.ts";
import { largeTest } from "../support/scale.ts";
import { ValuesRig } from "./rig.ts";

Deno.test("an appended value is readable at once, without the disk", () => {
  const rig = new ValuesRig();
  const replica = rig.open();
  replica.put("a");
  replica.put("large", 300_000);
  assertEquals([replica.get("a").length, replica.get("large").length], [105, 300_005]);
  assertEquals([rig.store.stats().diskReads, rig.wrongReads, rig.disk.list("")], [0, 0, []]);
});

Deno.test("small partitions close their files at 1 MiB", async () => {
  const replica = new ValuesRig().open();
  await replica.fill(9, 300_000);
  assertEquals(replica.files(), ["1.val", "2.val", "3.val"]);
  await replica.verify();
});

largeTest("a full disk causes backpressure, loses nothing, and is retried", async () => {
  const rig = new ValuesRig(1, { quotaBytes: 100_000 });
  const replica = rig.open();
  for (let i = 0; rig.store.hasRoom; i++) {
    replica.put(`k${i}`, 200_000);
    await rig.scheduler.runFor(1);
  }
  let hasResumed = false;
  rig.store.whenRoom().then(() => hasResumed = true);
  const error = await assertRejects(() => rig.settle(replica.values.sync()), DiskError);
  await replica.verify();
  const { bufferedBytes, isWriteStalled } = rig.store.stats();
  assertEquals([error.code, hasResumed, isWriteStalled], ["no-space", false, true]);
  assertEquals(bufferedBytes, VALUE_BUFFERED_BYTES_MAX);
  assertEquals(rig.events, ["values.write_failed"]);

  rig.disk.quotaBytes = NO_QUOTA_BYTES;
  await rig.scheduler.runFor(1000);
  assertEquals([hasResumed, rig.store.stats().bufferedBytes], [true, 0]);
  await replica.verify();
});

Deno.test("on a full disk, deletes free the buffers and allow a checkpoint", async () => {
  const rig = new ValuesRig(1, { quotaBytes: 0 });
  const replica = rig.open();
  replica.put("a");
  await rig.scheduler.runFor(10);
  replica.cold.delete("a");
  await rig.settle(replica.checkpoint());
  replica.values.collect();
  const { bufferedBytes, isWriteStalled } = rig.store.stats();
  assertEquals([bufferedBytes, isWriteStalled, replica.files()], [0, false, []]);
});

for (const kind of ["sync", "sync-directory"]) {
  Deno.test(`a failed ${kind} ends the process, and sync() never returns`, async () => {
    const rig = new ValuesRig();
    const replica = rig.open();
    replica.put("a");
    rig.disk.onCall = (call) => call.kind === kind ? "io" : undefined;
    let hasReturned = false;
    replica.values.sync().finally(() => hasReturned = true);
    await rig.scheduler.runFor(1000);
    assertEquals([rig.fatalReasons, hasReturned], [["Cannot sync a value file"], false]);
  });
}

Deno.test("sync() rejects after close() instead of claiming durability", async () => {
  const rig = new ValuesRig();
  const replica = rig.open();
  await replica.fill(1);
  replica.put("a");
  await rig.scheduler.runFor(10);
  rig.store.close();
  await assertRejects(() => rig.settle(replica.values.sync()), DiskError);
  assertEquals(rig.io.handles, 0);
});

Deno.test("many replicas share a bounded number of descriptors", async () => {
  const rig = new ValuesRig();
  const replicas = Array.from({ length: 300 }, (_, i) => rig.open(i + 1));
  for (const replica of replicas) {
    await rig.settle(rig.store.whenRoom());
    replica.put("a");
  }
  await rig.settle(Promise.all(replicas.map((replica) => replica.values.sync())));
  rig.readDelayMs = () => 5;
  await rig.settle(Promise.all(replicas.map((replica) => replica.read(["a"]))));
  assertEquals([rig.io.handlesMax, rig.io.misuses], [VALUE_FILES_OPEN_MAX, []]);

  rig.restart(true);
  for (const [i, { cold }] of replicas.entries()) await rig.recover(i + 1, cold.values()).verify();
});

Deno.test("value files use only spare descriptors, and return them on demand", async () => {
  const rig = new ValuesRig();
  rig.spareDescriptors = 5;
  const replicas = Array.from({ length: 40 }, (_, i) => rig.open(i + 1));
  for (const replica of replicas) replica.put("a");
  await rig.settle(Promise.all(replicas.map((replica) => replica.values.sync())));
  for (const replica of replicas) await rig.settle(replica.read(["a"]));
  assertEquals([rig.io.handlesMax, rig.io.handles, rig.io.misuses], [5, 5, []]);
  rig.reclaimDescriptors();
  assertEquals(rig.io.handles, 0);
  for (const replica of replicas) await replica.verify();
});

Deno.test("a file outlives the live index while a clone names it", async () => {
  const replica = new ValuesRig().open();
  await replica.fill(1);
  const clone = replica.clone();
  replica.cold.delete("k0");
  assertEquals([replica.values.collect(), replica.values.usage().pinnedBytes], [0, 112]);
  await replica.verify(clone);
  clone.release();
  replica.values.collect();
  assertEquals(replica.files(), []);
});

Deno.test("a file stays until a durable checkpoint stops naming it", async () => {
  const rig = new ValuesRig();
  const replica = rig.open();
  await replica.fill(1);
  await rig.settle(replica.checkpoint());
  replica.cold.delete("k0");
  assertEquals([replica.values.collect(), replica.files()], [112, ["1.val"]]);
  await rig.settle(replica.checkpoint());
  assertEquals([replica.values.collect(), replica.files()], [0, []]);
});

Deno.test("a queued read keeps its file, even if the replica is destroyed", async () => {
  const rig = new ValuesRig();
  const [replica, other] = [rig.open(1), rig.open(2)];
  const [value] = await replica.fill(1);
  await other.fill(1);
  rig.readDelayMs = () => 50;
  const others = Array.from({ length: 16 }, () => other.read(["k0"]));
  const scope = rig.store.createScope();
  const fetched = scope.fetch(replica.values, [value], "request").catch((error) => error);
  replica.values.destroy();
  assertEquals(replica.files(), ["1.val"]);
  assertEquals((await rig.settle(Promise.all([fetched, ...others])))[0], undefined);
  await rig.scheduler.runFor(1);
  assertEquals(rig.disk.list("values"), ["2-1"]);
  const late = await rig.settle(replica.read(["k0"]).catch((error) => error));
  assertEquals([late.code, rig.store.stats().damagedReads], ["closed", 0]);
});

Deno.test("a destroyed replica's folder goes after its last clone and write", async () => {
  for (const delayMs of [0, 0.5, 10]) {
    const rig = new ValuesRig();
    const replica = rig.open();
    replica.put("a");
    const clone = replica.clone();
    const synced = replica.values.sync();
    await rig.scheduler.runFor(delayMs);
    replica.values.destroy();
    await replica.verify(clone);
    clone.release();
    await rig.settle(synced);
    await rig.scheduler.runFor(10);
    assertEquals([rig.disk.list("values"), rig.io.handles, rig.fatalReasons], [[], 0, []]);
  }
});

Deno.test("removeOrphans() deletes only the folders of replicas that are gone", async () => {
  const rig = new ValuesRig();
  for (const partition of [1, 2, 3]) await rig.open(partition).fill(1);
  rig.disk.mkdir("values/lost+found");
  rig.restart();
  rig.open(3);
  rig.store.removeOrphans((partition) => partition === 1);
  assertEquals(rig.disk.list("values"), ["1-1", "3-1", "lost+found"]);
});

Deno.test("nothing old is deleted or extended before a checkpoint is verified", async () => {
  const rig = new ValuesRig();
  const checkpoint = await rig.open().fill(1);
  rig.restart();
  const replica = rig.open();
  replica.values.collect();
  await replica.fill(1);
  assertEquals(replica.files(), ["1.val", "2.val"]);
  rig.restart();
  const recovered = rig.recover(1, checkpoint);
  assertEquals(recovered.files(), ["1.val"]);
  await recovered.verify();
});

Deno.test("the number of a missing file is not reused while the checkpoint names it", async () => {
  const rig = new ValuesRig();
  const checkpoint = await rig.open().fill(1);
  rig.restart();
  rig.disk.remove("values/1-1/1.val");
  const replica = rig.recover(1, checkpoint);
  replica.cold.delete("k0");
  assertEquals([replica.missing, fileNumberAt(replica.put("a").address)], [[1], 2]);
});

Deno.test("a checkpoint succeeds although the folder of its value files is missing", async () => {
  const rig = new ValuesRig();
  const checkpoint = await rig.open().fill(1);
  rig.restart();
  rig.disk.remove("values/1-1/1.val");
  rig.disk.remove("values/1-1");
  const replica = rig.recover(1, checkpoint);
  await rig.settle(replica.checkpoint()).catch(() => {});
  assertEquals(rig.fatalReasons, []);
  const added = replica.put("a");
  await rig.settle(replica.checkpoint());
  rig.restart(true);
  await rig.recover(1, [added]).verify();
});

Deno.test("a failed deletion is retried by the next collection", async () => {
  const rig = new ValuesRig();
  const replica = rig.open();
  await replica.fill(1);
  replica.cold.delete("k0");
  rig.disk.onCall = () => "io";
  replica.values.collect();
  assert(rig.events.includes("values.remove_failed"));
  rig.disk.onCall = undefined;
  replica.values.collect();
  assertEquals(replica.files(), []);
});
