// Tests verification, repair, compaction and scrubbing, mostly on damaged files.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { VALUE_COMPACTION_RETRY_MS, VALUE_SCRUB_BYTES_PER_SECOND } from "../../src/base/limits.ts";
import { entrySize } from "../../src/values/format.ts";
import { ValueReadError } from "../../src/values/mod.ts";
import { expectedBytes, ValuesRig } from "./rig.ts";

async function filled(count, dataBytes = 30) {
  const rig = new ValuesRig();
  const replica = rig.open();
  return { rig, replica, values: await replica.fill(count, dataBytes) };
}

async function assertDamaged(rig, read) {
  assertEquals((await assertRejects(() => rig.settle(read), ValueReadError)).code, "damaged");
}

Deno.test("no flipped bit is served, and only its own key fails", async () => {
  const { rig, replica, values: [, value] } = await filled(3);
  for (let bit = 0; bit < 8 * entrySize(value); bit++) {
    replica.rot(value, bit >> 3, 1 << bit % 8);
    await assertDamaged(rig, replica.read(["k0", "k1", "k2"]));
    assertThrows(() => replica.get("k1"), ValueReadError);
    assertEquals(await rig.settle(replica.read(["k0", "k2"])), 2);
    replica.rot(value, bit >> 3, 1 << bit % 8);
  }
});

Deno.test("an intact entry is rejected under another address, revision or key", async () => {
  const { rig, replica, values: [value, next] } = await filled(2);
  const fetch = (value) => rig.store.createScope().fetch(replica.values, [value], "apply");
  // Otherwise the read would fall back on the address in the live index.
  replica.cold.delete("k0");
  const path = replica.pathOf(value);
  rig.disk.open(path).writeSync(rig.disk.dump().get(path).slice(0, 42), 42);
  await assertDamaged(rig, fetch({ ...value, address: next.address }));
  await assertDamaged(rig, fetch({ ...value, revision: value.revision + 1 }));
  await assertDamaged(rig, fetch({ ...value, revision: value.revision + 2 ** 32 }));
  await assertDamaged(rig, fetch({ ...value, key: "k9" }));
});

Deno.test("a read that fails once is retried without a repair", async () => {
  const { rig, replica } = await filled(1);
  const codes = ["io"];
  rig.onRead = () => codes.pop();
  await replica.verify();
  assertEquals([codes, rig.store.stats().damagedReads], [[], 0]);
});

Deno.test("damage in a value that only a placeholder led to does not fail the read", async () => {
  const { rig, replica, values } = await filled(2);
  replica.rot(values[1], 20);
  const read = rig.store.read(() => replica.get("k0") ?? replica.get("k1"));
  assertEquals(await rig.settle(read), expectedBytes(values[0]));
});

Deno.test("a repaired value is stored again, and its damaged file goes", async () => {
  const { rig, replica, values } = await filled(10);
  const clone = replica.clone();
  let requests = 0;
  replica.peer = (value) => (requests++, expectedBytes(value));
  replica.rot(values[3], 20);
  await rig.settle(Promise.all([replica.read(["k3"]), replica.read(["k3"])]));
  await replica.verify(clone);
  clone.release();
  assertEquals([requests, rig.store.stats().repairs, rig.store.stats().damagedFiles], [1, 1, 1]);
  assert(await rig.settle(replica.values.compact()));
  await replica.verify();
  assertEquals([requests, replica.files(), rig.store.stats().damagedFiles], [1, ["2.val"], 0]);
});

Deno.test("a repair does not bring back a value that was overwritten meanwhile", async () => {
  const { replica, values: [old] } = await filled(1);
  let fresh;
  replica.peer = (value) => (fresh = replica.put("k0"), expectedBytes(value));
  replica.rot(old, 20);
  await replica.verify();
  assertEquals(replica.cold.locate("k0"), fresh);
});

Deno.test("a repair hook that throws or returns another length leaves the value damaged", async () => {
  const { rig, replica, values: [value] } = await filled(1);
  replica.rot(value, 20);
  for (const peer of [() => Promise.reject(new Error("unreachable")), () => new Uint8Array(3)]) {
    replica.peer = peer;
    await assertDamaged(rig, replica.read(["k0"]));
  }
});

for (const keptBytes of [undefined, 0, 100, 419]) {
  const fault = keptBytes === undefined ? "missing" : `cut to ${keptBytes} bytes`;
  Deno.test(`compaction restores a file that is ${fault}`, async () => {
    const { rig, values } = await filled(10);
    rig.restart();
    if (keptBytes === undefined) rig.disk.remove("values/1-1/1.val");
    else rig.disk.open("values/1-1/1.val").truncateSync(keptBytes);
    const replica = rig.recover(1, values);
    await assertDamaged(rig, replica.read(["k9"]));
    replica.peer = expectedBytes;
    assert(await rig.settle(replica.values.compact()));
    assertEquals(rig.store.stats().repairs, 10 - Math.floor((keptBytes ?? 0) / 42));
    replica.peer = () => undefined;
    await rig.settle(replica.checkpoint());
    await replica.verify();
    assertEquals(replica.files(), ["2.val"]);
  });
}

Deno.test("compaction starts above 1.5 times the live bytes, or when forced", async () => {
  const { rig, replica } = await filled(9);
  assert(!replica.values.needsCompaction(true));
  for (const key of ["k0", "k1", "k2"]) replica.cold.delete(key);
  assertEquals(
    [await replica.values.compact(), replica.values.needsCompaction(true)],
    [false, true],
  );
  replica.cold.delete("k3");
  assert(await rig.settle(replica.values.compact()));
  const { fileBytes, liveBytes, compactedBytes, compactions } = rig.store.stats();
  assertEquals([fileBytes, liveBytes, compactedBytes, compactions], [210, 210, 210, 1]);
  await replica.verify();
});

Deno.test("compaction leaves behind the superseded versions of a live key", async () => {
  const { rig, replica } = await filled(1);
  for (let i = 0; i < 3; i++) await replica.fill(1, 30);
  assert(await rig.settle(replica.values.compact()));
  assertEquals(rig.store.stats().fileBytes, 42);
  await replica.verify();
});

Deno.test("compaction skips a value that is overwritten during its read", async () => {
  const { rig, replica, values } = await filled(4);
  replica.rot(values[0], 4, 0x80);
  replica.cold.delete("k0");
  // The damaged key length derails the parse, so the second read follows the index.
  let reads = 0;
  rig.onRead = () => void (++reads === 2 && replica.put("k1", 30));
  assert(await rig.settle(replica.values.compact(true)));
  assertEquals(rig.store.stats().fileBytes, 3 * 42);
  await replica.verify();
});

Deno.test("damage in any byte of a dead entry does not stop compaction", async () => {
  for (let offset = 0; offset < 42; offset++) {
    const { rig, replica, values } = await filled(4);
    replica.cold.delete("k1");
    replica.rot(values[1], offset, 1 << offset % 8);
    assert(await rig.settle(replica.values.compact(true)));
    await replica.verify();
    assertEquals(rig.store.stats().damagedReads, 0);
  }
});

Deno.test("compaction never launders damage, and returns to the file later", async () => {
  const { rig, replica, values } = await filled(4);
  replica.cold.delete("k0");
  replica.rot(values[2], 30);
  assert(!await rig.settle(replica.values.compact(true)));
  assertEquals(replica.cold.locate("k2"), values[2]);
  await assertDamaged(rig, replica.read(["k2"]));
  assert(!replica.values.needsCompaction(true));
  replica.peer = expectedBytes;
  await rig.scheduler.runFor(VALUE_COMPACTION_RETRY_MS + 1);
  assert(await rig.settle(replica.values.compact()));
  await replica.verify();
});

Deno.test("compaction gives up on a full disk, and loses nothing", async () => {
  const { rig, replica } = await filled(4, 300_000);
  replica.cold.delete("k0");
  rig.disk.quotaBytes = rig.disk.usedBytes();
  rig.readDelayMs = () => 5;
  assert(!await rig.settle(replica.values.compact(true)));
  await replica.verify();
});

Deno.test("compaction yields to the event loop between small entries", async () => {
  const { rig, replica } = await filled(5000, 1);
  replica.cold.delete("k0");
  let [last, most] = [0, 0];
  rig.scheduler.afterEvent = () => {
    const size = [...replica.cold.entries.values()].filter((v) => v.address >= 2 ** 27).length;
    [last, most] = [size, Math.max(most, size - last)];
  };
  assert(await rig.settle(replica.values.compact(true)));
  assertEquals([last, most], [4999, 1024]);
});

Deno.test("a scrub repairs damage in any byte of a live entry, and ignores dead ones", async () => {
  for (let offset = 0; offset < 42; offset++) {
    const { rig, replica, values } = await filled(4);
    replica.peer = expectedBytes;
    replica.cold.delete("k3");
    for (const i of [1, 3]) replica.rot(values[i], offset, 1 << offset % 8);
    while (await rig.settle(replica.values.scrub()));
    assertEquals(rig.store.stats().repairs, 1, `offset ${offset}`);
    replica.peer = () => undefined;
    await replica.verify();
  }
});

Deno.test("a scrub keeps to its rate in simulated time, and ends when the store closes", async () => {
  const { rig, replica } = await filled(300, 10_000);
  const pass = (async () => {
    while (await replica.values.scrub());
  })();
  await rig.scheduler.runFor(2000);
  const seconds = rig.store.stats().readBytes / VALUE_SCRUB_BYTES_PER_SECOND;
  assert(seconds > 1.5 && seconds <= 2.25, `${seconds}`);
  rig.store.close();
  await pass;
  assertEquals(rig.store.stats().damagedReads, 0);
});
