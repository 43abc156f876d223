// Tests counts and samples of large key ranges, which do not read their records.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { spilled } from "./cold/fixtures.ts";
import { Driver, put } from "./support.ts";

const KEYS = Array.from({ length: 9000 }, (_, i) => `${"abc"[i % 3]}${i * 7919 % 9000}`);
const QUERY = { reverse: false, want: "count", limit: 2 ** 32 - 1, sizeBytesMax: 1 };
const RANGES = [["", undefined], ["a", "c"], ["a5", "b5"], ["b", "c"], ["b1", "b2"], ["d", "e"]];
const isIn = (key, [start, end]) => key >= start && (end === undefined || key < end);

/** Stores the keys. Those of `b` have a TTL, and a tenth of them have expired. */
function createStore() {
  const driver = new Driver(NEWEST_LEVEL);
  const isExpired = (key) => key[0] === "b" && key.endsWith("0");
  for (const key of KEYS) {
    driver.put(key, "v", key[0] === "b" ? { ttlMs: isExpired(key) ? 5 : 100 } : {}, 0);
  }
  driver.apply({ kind: "time" }, 10);
  return { store: driver.store, live: KEYS.filter((key) => !isExpired(key)) };
}

Deno.test("a large range is counted exactly, and its expiries approximately", () => {
  const { store, live } = createStore();
  for (const range of RANGES) {
    const inside = live.filter((key) => isIn(key, range));
    const page = store.page({ ...QUERY, start: range[0], end: range[1] }, "stop");
    assertEquals([page.count, page.resume], [inside.length, undefined], `${range}`);
    const error = (page.expiringCount ?? 0) - inside.filter((key) => key[0] === "b").length;
    assert(Math.abs(error) <= 0.01 * inside.length, `${range}: ${error}`);
  }
});

Deno.test("evenly spaced fractions sample each key of a range once", () => {
  const { store } = createStore();
  for (const range of RANGES.slice(2)) {
    const inside = KEYS.filter((key) => isIn(key, range)).sort();
    const sample = (sampleAt) =>
      store.page({ ...QUERY, start: range[0], end: range[1], sampleAt }, "stop");
    assertEquals(inside.map((_, i) => sample((i + 0.5) / inside.length).resume), inside);
    assertEquals(sample(0).count, inside.length);
  }
});

Deno.test("samples of cold records stay in their range, and reach most of its keys", () => {
  const keys = KEYS.slice(0, 1500);
  const { store } = spilled(...keys.map((key) => put(key)));
  for (const range of RANGES.slice(0, 5)) {
    const inside = keys.filter((key) => isIn(key, range));
    const query = { ...QUERY, start: range[0], end: range[1] };
    const drawn = new Set(
      inside.map((_, i) => store.page({ ...query, sampleAt: i / inside.length }, "stop").resume),
    );
    assertEquals(drawn.difference(new Set(inside)).size, 0);
    assert(drawn.size > 0.7 * inside.length, `${range}: ${drawn.size} of ${inside.length}`);
    assertEquals(store.page(query, "stop").count, inside.length);
  }
});
