// Tests fetch scopes, the trial loop, and the scheduling of reads.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { VALUE_FETCHED_BYTES_MAX, VALUE_SCOPE_BYTES_MAX } from "../../src/base/limits.ts";
import { FetchBudget } from "../../src/values/fetch_budget.ts";
import { ValueReadError } from "../../src/values/mod.ts";
import { ValuesRig } from "./rig.ts";

async function filled(count, dataBytes = 100) {
  const rig = new ValuesRig();
  const replica = rig.open();
  const values = await replica.fill(count, dataBytes);
  return { rig, replica, values, keys: values.map(({ key }) => key) };
}

async function failureOf(rig, read) {
  return (await assertRejects(() => rig.settle(read), ValueReadError)).code;
}

Deno.test("read() is synchronous when nothing is cold, and passes on errors", () => {
  const { store } = new ValuesRig();
  assertEquals(store.read(() => 7), 7);
  assertThrows(() => store.read(() => JSON.parse("{")), SyntaxError);
});

Deno.test("read() follows dependent values and ignores errors caused by placeholders", async () => {
  const { rig, replica, keys } = await filled(5);
  const sum = () => keys.reduce((sum, key) => sum + replica.get(key).length, 0);
  assertEquals(await rig.settle(rig.store.read(sum)), 525);
  const { coldReads, blockingReads, fetchedBytes } = rig.store.stats();
  assertEquals([coldReads, blockingReads, fetchedBytes], [5, 0, 0]);
});

Deno.test("a scope keeps equal keys, revisions and addresses of two replicas apart", async () => {
  const rig = new ValuesRig();
  const [a, b] = [rig.open(1), rig.open(2)];
  await a.fill(1, 100);
  rig.revision = 0;
  await b.fill(1, 200);
  const lengths = rig.store.read(() => [a.get("k0")?.length, b.get("k0")?.length]);
  assertEquals(await rig.settle(lengths), [105, 205]);
});

Deno.test("one read can hold two revisions of a key", async () => {
  const { rig, replica } = await filled(1);
  const clone = replica.clone();
  await replica.fill(1, 200);
  const lengths = rig.store.read(() => [replica.get("k0", clone), replica.get("k0")]);
  assertEquals((await rig.settle(lengths)).map(({ length }) => length), [105, 205]);
});

Deno.test("adjacent values share a read, and distant ones do not", async () => {
  const { rig, replica, keys } = await filled(100, 1000);
  assertEquals(await rig.settle(replica.read(keys.toReversed())), 100);
  assertEquals(rig.store.stats().diskReads, 1);
  assertEquals(await rig.settle(replica.read(["k0", "k2", "k50"])), 3);
  assertEquals(rig.store.stats().diskReads, 3);
});

Deno.test("16 reads are in flight, apply goes first, and background work is not starved", async () => {
  const { rig, replica, values } = await filled(3);
  const priorities = ["apply", "request", "background"];
  const order = [];
  rig.readDelayMs = () => 50;
  rig.onRead = (_path, offset) => void order.push(priorities[offset / 112]);
  const fetch = (i) => rig.store.createScope().fetch(replica.values, [values[i]], priorities[i]);
  const wanted = [...Array(16).fill(1), 2, ...Array(40).fill(1), 0];
  await rig.settle(Promise.all(wanted.map(fetch)));
  assertEquals(
    [rig.io.readsMax, order.indexOf("apply"), order.indexOf("background")],
    [16, 16, 33],
  );
});

Deno.test("a value that nothing fetched is a counted blocking read", async () => {
  const { rig, replica, values } = await filled(3);
  const scope = rig.store.createScope();
  await rig.settle(scope.fetch(replica.values, [values[0]], "apply"));
  assert(scope.has(replica.values, [values[0], replica.put("buffered")]));
  assert(!scope.has(replica.values, values));
  scope.run(() => [replica.get("k0"), replica.get("buffered")]);
  assertEquals(rig.store.stats().blockingReads, 0);
  assertEquals([scope.run(() => replica.get("k1")).length, replica.get("k2").length], [105, 105]);
  assertEquals([rig.store.stats().blockingReads, rig.wrongReads], [2, 0]);
});

Deno.test("a read ends at its deadline, when its scope is released, and when the store closes", async () => {
  const { rig, replica } = await filled(1);
  rig.readDelayMs = () => 1000;
  const deadlineMs = rig.clock.monotonicMs() + 10;
  assertEquals(await failureOf(rig, replica.read(["k0"], { deadlineMs })), "timeout");
  const scope = rig.store.createScope();
  const aborted = rig.store.read(() => replica.get("k0"), {}, scope);
  scope.release();
  assertEquals(await failureOf(rig, aborted), "aborted");
  assertEquals([rig.io.reads, rig.store.stats().fetchedBytes], [2, 0]);
  rig.store.close();
  assertEquals(await failureOf(rig, replica.read(["k0"])), "closed");
  await rig.scheduler.runFor(2000);
  assertEquals([rig.io.handles, rig.io.misuses, rig.store.stats().damagedReads], [0, [], 0]);
});

Deno.test("a fetched value stays valid when compaction moves it", async () => {
  const { rig, replica } = await filled(2);
  replica.cold.delete("k1");
  rig.readDelayMs = () => 500;
  const read = replica.read(["k0"]);
  rig.readDelayMs = () => 0;
  assert(await rig.settle(replica.values.compact(true)));
  assertEquals([await rig.settle(read), rig.store.stats().coldReads], [1, 1]);
});

Deno.test("a read finishes although its key is overwritten and evicted during each fetch", async () => {
  const { rig, replica } = await filled(1);
  rig.readDelayMs = () => 50;
  let isDone = false;
  replica.read(["k0"]).then(() => isDone = true);
  for (let i = 0; i < 100 && !isDone; i++) {
    // Without room, the new version stays hot.
    if (rig.store.hasRoom) replica.put("k0");
    else replica.cold.delete("k0");
    await rig.scheduler.runFor(7);
  }
  assertEquals([isDone, rig.store.hasRoom], [true, true]);
});

Deno.test("a trial that runs ahead on placeholders fetches little more than it needs", async () => {
  const { rig, replica, keys } = await filled(12, 1_000_000);
  const firstPage = () => keys.find((key) => replica.get(key) !== undefined);
  assertEquals(await rig.settle(rig.store.read(firstPage)), "k0");
  assertEquals(rig.store.stats().coldReads, 5);
});

Deno.test("a fetch beyond the scope's limit is rejected before it reads", async () => {
  const { rig, replica, values: [value] } = await filled(1);
  const huge = { ...value, length: VALUE_SCOPE_BYTES_MAX };
  const fetched = rig.store.createScope().fetch(replica.values, [huge], "request");
  assertEquals(await failureOf(rig, fetched), "too-large");
  assertEquals(
    await failureOf(rig, rig.store.read(() => replica.values.valueOf(huge))),
    "too-large",
  );
  assertEquals([rig.store.stats().diskReads, rig.store.stats().fetchedBytes], [0, 0]);
});

Deno.test("scopes that all want more memory take turns instead of deadlocking", async () => {
  const budget = new FetchBudget();
  const share = VALUE_FETCHED_BYTES_MAX / 4;
  let mostBytes = 0;
  await Promise.all(Array.from({ length: 10 }, async () => {
    const account = { budget, sizeBytes: 0 };
    for (let i = 0; i < 3; i++) {
      await budget.reserve(account, share);
      mostBytes = Math.max(mostBytes, budget.usedBytes);
    }
    budget.close(account);
  }));
  assertEquals([mostBytes, budget.usedBytes], [7 * share, 0]);
});

Deno.test("a lack of descriptors delays a read, and is not damage", async () => {
  const { rig, values } = await filled(1);
  rig.restart();
  const replica = rig.recover(1, values);
  let failures = 7;
  rig.onOpen = () => failures-- > 0 ? "no-files" : undefined;
  await replica.verify();
  assertEquals([failures < 0, rig.store.stats().damagedReads], [true, 0]);
});
