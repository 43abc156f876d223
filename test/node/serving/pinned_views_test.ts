// Tests of pinned views: they are immutable, limited in number, and expire.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import {
  PINNED_VIEWS_MAX,
  PINNED_VIEWS_RETAINED_BYTES_MAX,
  SNAPSHOTS_PER_TOKEN_MAX,
} from "../../../src/base/limits.ts";
import { PinnedViews } from "../../../src/node/serving/pinned_views.ts";
import { formatCutName } from "../../../src/node/api/cut_name.ts";
import { Store } from "../../../src/store/mod.ts";
import { Scheduler } from "../../sim/world/clock.ts";
import { TieredDriver } from "../../store/cold/support.ts";
import { Driver, put } from "../../store/support.ts";
import { repeat } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const AT = { appliedIndex: 1, timeMs: 0 };

function rig() {
  const scheduler = new Scheduler();
  const setTimer = (delayMs: number, callback: () => void) => scheduler.schedule(delayMs, callback);
  const driver = new Driver(NEWEST_LEVEL);
  driver.put("k", "then");
  return { scheduler, driver, pinnedViews: new PinnedViews({ setTimer }) };
}

Deno.test("a pinned view is unaffected by later writes, and belongs to one cut and partition", () => {
  const { driver, pinnedViews } = rig();
  pinnedViews.keep("a", 1, driver.store, AT);
  assertEquals(pinnedViews.get("a", 1), undefined, "the view has not been validated");
  pinnedViews.prove("a", 1);
  driver.put("k", "now");
  assertEquals(pinnedViews.get("a", 1)?.store.get("k")?.value, "then");
  assertEquals([pinnedViews.get("a", 2), pinnedViews.get("b", 1)], [undefined, undefined]);
});

Deno.test("the limit counts cuts, not their partitions", () => {
  const { driver, pinnedViews } = rig();
  const kept = Array.from(
    { length: PINNED_VIEWS_MAX + 1 },
    (_, i) => pinnedViews.keep(`m${i}`, 1, driver.store, AT),
  );
  assertEquals(kept.indexOf(false), PINNED_VIEWS_MAX);
  assertEquals(pinnedViews.keep("m0", 2, driver.store, AT), true);
  pinnedViews.drop("m1", 1);
  assertEquals(pinnedViews.keep("later", 1, driver.store, AT), true);
});

Deno.test("an idle view expires, and sooner if it was never read", async () => {
  const { scheduler, driver, pinnedViews } = rig();
  pinnedViews.keep("a", 1, driver.store, AT);
  pinnedViews.keep("b", 1, driver.store, AT);
  pinnedViews.prove("a", 1);
  pinnedViews.prove("b", 1);
  pinnedViews.get("a", 1);
  await scheduler.runFor(60_000);
  assertEquals([pinnedViews.get("a", 1) !== undefined, pinnedViews.get("b", 1)], [true, undefined]);
  await scheduler.runFor(400_000);
  assertEquals(pinnedViews.get("a", 1), undefined);
});

const ADA = "a".repeat(16);
const BOB = "b".repeat(16);

/** Keeps, proves and reads `count` snapshots of an owner, and returns the names that were admitted. */
function keepMany(
  pinnedViews: PinnedViews,
  driver: Driver,
  id: string,
  count: number,
  owner?: string,
) {
  return Array.from({ length: count }, (_, i) => formatCutName(`${id}${i}`, owner)).filter(
    (name) => {
      pinnedViews.keep(name, 1, driver.store, AT);
      pinnedViews.prove(name, 1);
      return pinnedViews.get(name, 1) !== undefined;
    },
  );
}

Deno.test("a new snapshot evicts the released snapshot that was read least recently", () => {
  const { driver, pinnedViews } = rig();
  const names = keepMany(pinnedViews, driver, "m", PINNED_VIEWS_MAX);
  pinnedViews.release(names[1]);
  pinnedViews.release(names[2]);
  pinnedViews.get(names[1], 1);
  assertEquals(keepMany(pinnedViews, driver, "new", 1).length, 1);
  assertEquals(names.filter((name) => pinnedViews.get(name, 1) === undefined), [names[2]]);
  assertEquals(keepMany(pinnedViews, driver, "more", 2).length, 1);
});

Deno.test("one token can neither use up a node's snapshots nor evict those of another token", () => {
  const { driver, pinnedViews } = rig();
  const adas = keepMany(pinnedViews, driver, "a", PINNED_VIEWS_MAX, ADA);
  assertEquals(adas.length, SNAPSHOTS_PER_TOKEN_MAX);
  const bobs = keepMany(pinnedViews, driver, "b", SNAPSHOTS_PER_TOKEN_MAX, BOB);
  assertEquals(bobs.length, SNAPSHOTS_PER_TOKEN_MAX);
  for (const name of bobs) pinnedViews.release(name);
  assertEquals(keepMany(pinnedViews, driver, "full", 1, ADA), []);
  pinnedViews.release(adas[0]);
  for (let i = 0; i < 2 * PINNED_VIEWS_MAX; i++) {
    pinnedViews.release(keepMany(pinnedViews, driver, `churn${i}-`, 1, ADA)[0]);
  }
  assertEquals(bobs.filter((name) => pinnedViews.get(name, 1) === undefined), []);
});

Deno.test("a view's value files count only against a disk that is short of space", async () => {
  const { scheduler, pinnedViews } = rig();
  const driver = new TieredDriver();
  driver.apply(put("k", "v".repeat(100)));
  driver.spill();
  // The view then names far more than the memory limit, in a file that the store no longer needs.
  driver.store.cold.liveBytes.set(99, 20 * 2 ** 30);
  pinnedViews.keep("a", 1, driver.store, AT);
  pinnedViews.prove("a", 1);
  driver.store.cold.liveBytes.delete(99);
  await scheduler.runFor(2000);
  assertEquals(pinnedViews.get("a", 1)?.appliedIndex, 1);
  Object.assign(driver.log, { isDiskShort: true });
  await scheduler.runFor(2000);
  assertEquals(pinnedViews.get("a", 1), undefined);
});

/** Creates views of fake stores. `freed` lists the views whose records were released. */
function createViews() {
  const clock = new VirtualClock();
  const views = new PinnedViews(clock);
  const freed = [];
  const keep = (name, partition = 1, outlivedBytes = 0) => {
    const source = new Store(undefined, NEWEST_LEVEL);
    source.documentSizeBytesMax = 77;
    const state = source.freeze();
    const release = () => freed.push(`${name}/${partition}`);
    Object.defineProperties(state.records, {
      outlivedBytes: { value: outlivedBytes },
      release: { value: release },
    });
    source.freeze = () => state;
    const isKept = views.keep(name, partition, source, AT);
    views.prove(name, partition);
    return isKept;
  };
  return { clock, views, freed, keep };
}

Deno.test("a repeated request replaces its view, which has its source's document limit", async () => {
  const { clock, views, freed, keep } = createViews();
  repeat(2, () => keep("a"));
  assertEquals([freed, clock.pendingMs], [["a/1"], [1000, 10_000]]);
  assertEquals(views.get("a", 1).store.documentSizeBytesMax, 77);
  assertEquals(clock.pendingMs, [1000, 300_000]);
  views.drop("a", 1);
  await clock.advance(1000);
  assertEquals([views.pinned, clock.pendingMs], [[], []]);
  keep("b");
  assertEquals(clock.pendingMs, [1000, 10_000], "the memory checks start again");
});

Deno.test("a shared snapshot is freed by its last holder, or for all holders at once", () => {
  const { views, freed, keep } = createViews();
  for (const name of ["a-x2", "b-x2"]) for (const partition of [1, 2]) keep(name, partition);
  for (const name of ["unknown", "a-x2", "b-x2!"]) views.release(name);
  assertEquals(freed.splice(0), ["b-x2/1", "b-x2/2"]);
  views.release("a-x2");
  assertEquals([freed, views.pinned], [["a-x2/1", "a-x2/2"], []]);
});

Deno.test("a shared snapshot is pinned for 5 s after each read, and a scan until its release", async () => {
  const { clock, views, keep } = createViews();
  for (const name of ["shared-x1", "scan", "released"]) keep(name);
  views.release("released");
  for (let round = 0; round < 2; round++) {
    await clock.advance(5000);
    assertEquals(views.pinned, ["shared-x1", "scan"]);
    await clock.advance(1000);
    assertEquals(views.pinned, ["scan"]);
    for (const name of ["shared-x1", "scan", "released"]) views.get(name, 1);
  }
});

Deno.test("the snapshots of transactions are counted apart, and outlast an unread scan's", async () => {
  const { clock, freed, keep } = createViews();
  repeat(PINNED_VIEWS_MAX, (i) => keep(`scan${i}`));
  assertEquals([keep("scan"), keep("shared-x1")], [false, true]);
  await clock.advance(10_000);
  assertEquals(freed.length, PINNED_VIEWS_MAX);
});

Deno.test("views that retain too much are dropped: released ones first, then the largest", async () => {
  const { clock, views, freed, keep } = createViews();
  const halfBytes = PINNED_VIEWS_RETAINED_BYTES_MAX / 2;
  const sizes = { a: halfBytes, b: halfBytes + 1, c: halfBytes, empty: 0, released: 1 };
  for (const [name, sizeBytes] of Object.entries(sizes)) keep(name, 1, sizeBytes);
  for (const name of ["empty", "released"]) views.release(name);
  await clock.advance(1000);
  assertEquals(freed, ["released/1", "b/1"]);
});
