// Tests which changes of a prefix count as one mass change, and when its undo is in doubt.

import { assertEquals, assertMatch } from "@std/assert";
import { findDoubt } from "../../../src/cli/history/advice.ts";
import { MassChangeDetector } from "../../../src/cli/history/mass_changes.ts";

const STOPPED = { knownMs: Infinity, isLive: false, isDamaged: false };

const names = (prefix, count, first = 0) =>
  Array.from({ length: count }, (_, i) => `${prefix}${10_000 + first + i}`);
/** One revision that changes the keys. */
const bulk = (type, keys) => [{ type, keys }];
/** A revision for each key. */
const singly = (type, keys) => keys.map((key) => ({ type, keys: [key] }));
const quiet = (seconds) => new Array(seconds).fill([]);

/** Returns the mass changes in the revisions of consecutive seconds, each with its keys. */
function detect(seconds) {
  const found = new Map();
  const detector = new MassChangeDetector("", ({ key }, change) => {
    if (change !== undefined) found.getOrInsert(change, []).push(key);
  });
  let revision = 0;
  seconds.forEach((revisions, second) => {
    const wallMs = 1e6 + 1000 * second;
    for (const { type, keys, recordedMs = wallMs - 500 } of revisions) {
      revision++;
      for (const key of keys) {
        const times = type === "gap" ? { fromMs: wallMs - 1000 } : { recordedMs };
        detector.add({ type, key, partition: 1, revision, wallMs, ...times });
      }
    }
    detector.endBatch(wallMs);
  });
  detector.flush();
  return [...found].map(([change, keys]) => ({ change, keys, doubt: findDoubt(change, STOPPED) }));
}

Deno.test("a range deletion is one change through a stall, down to its last single key", () => {
  const keys = names("t/7/", 2001);
  const [found, ...others] = detect([
    [],
    bulk("delete", keys.slice(0, 1000)),
    ...quiet(4),
    [...bulk("delete", keys.slice(1000, 2000)), ...singly("delete", keys.slice(2000))],
  ]);
  assertEquals([found.keys, found.doubt, others], [keys, undefined, []]);
  assertEquals([found.change.prefix, found.change.beforeMs], ["t/7/", 1e6]);
});

Deno.test("the writes of other clients in the same second are no part of a bulk change", () => {
  const keys = names("t/7/", 500);
  for (const type of ["put", "delete"]) {
    const traffic = (i) => singly(type, [...names("t/8/", 10, 10 * i), `t/7/0${i}`]);
    const found = detect([
      ...quiet(12).map((_, i) => traffic(i)),
      [...bulk(type, keys), ...bulk(type, ["t/8/a", "t/8/b"]), ...traffic(12)],
      traffic(13),
    ]).at(-1);
    assertEquals([found.keys, found.doubt], [keys, undefined]);
  }
});

Deno.test("a script's change includes its first and last few keys, but no later write", () => {
  const keys = names("t/", 106);
  const at = (recordedMs, some) => singly("put", some).map((one) => ({ ...one, recordedMs }));
  const [found] = detect([
    at(1e6, keys.slice(0, 3)),
    singly("put", keys.slice(3, 103)),
    [...at(1e6 + 1100, keys.slice(103)), ...at(1e6 + 2000, ["t/later"])],
  ]);
  assertEquals([found.keys, found.doubt], [keys, undefined]);
});

Deno.test("a small change is found although a cut divides it", () => {
  const keys = names("t/", 12);
  const first = singly("put", keys.slice(0, 8)).map((one) => ({ ...one, recordedMs: 1e6 }));
  assertEquals(detect([first, singly("put", keys.slice(8))]).map((one) => one.keys), [keys]);
});

Deno.test("a script amid other writers has no safe undo", () => {
  const traffic = quiet(8).map((_, i) => singly("put", names("t/8/", 2, 2 * i)));
  const [found] = detect([...traffic, singly("put", names("t/", 300))]);
  assertMatch(found.doubt, /similar writes/);
});

Deno.test("a long deletion stays one change beside traffic, and through a change of its pace", () => {
  const keys = names("t/7/", 9000);
  const traffic = (
    i,
  ) => [...singly("delete", names("t/8/", 3, 3 * i)), ...singly("put", names("t/9/", 20, 20 * i))];
  const ends = [0, 100, 200, 300, 400, 9000];
  const found = detect([
    ...quiet(3).map((_, i) => traffic(i)),
    ...ends.slice(1).map((
      end,
      i,
    ) => [...bulk("delete", keys.slice(ends[i], end)), ...traffic(3 + i)]),
  ]).filter(({ change }) => change.deletedCount > 0);
  assertEquals(found.map(({ keys, doubt }) => [keys, doubt]), [[keys, undefined]]);
});

Deno.test("the start of lasting traffic has no undo", () => {
  const traffic = [20, 20, 5, 5, 5, 5].map((count, i) => singly("put", names("t/", count, 20 * i)));
  assertMatch(detect(traffic)[0].doubt, /similar writes/);
});

Deno.test("a second import of the same keys, and the deletion of another prefix, are separate", () => {
  const found = detect([
    bulk("put", names("a/", 100)),
    bulk("put", names("a/", 100)),
    ...quiet(6),
    bulk("delete", names("a/", 100)),
    ...quiet(2),
    bulk("delete", names("b/", 100)),
  ]);
  assertEquals(
    found.map(({ change: { prefix, setCount, deletedCount } }) => [prefix, setCount, deletedCount]),
    [["a/", 100, 0], ["a/", 100, 0], ["a/", 0, 100], ["b/", 0, 100]],
  );
});

Deno.test("a change that both sets and deletes keys is one, and a busy key is none", () => {
  const [found] = detect([[
    ...bulk("put", names("t/b/", 50)),
    ...bulk("delete", names("t/a/", 50)),
  ]]);
  assertEquals([found.change.setCount, found.change.deletedCount], [50, 50]);
  assertEquals(detect([singly("put", new Array(500).fill("counter"))]), []);
});

Deno.test("the time before a deletion that gaps interrupt precedes all its parts", () => {
  const [gap, keys] = [bulk("gap", [""]), names("t/", 200)];
  const parts = [bulk("put", ["x"]), gap, bulk("delete", keys.slice(0, 100)), gap, gap, gap];
  const found = detect([...parts, bulk("delete", names("u/", 100))]);
  assertEquals(found.map(({ change }) => [change.hasGap, change.beforeMs]), [
    [true, 1e6],
    [true, 1e6],
  ]);
});

Deno.test("a gap at its time, repeated writes and a missing end leave a change in doubt", () => {
  const keys = names("t/", 100);
  assertMatch(detect([bulk("delete", keys), bulk("gap", [""])])[0].doubt, /gap/);
  assertEquals(detect([bulk("delete", keys), ...quiet(9), bulk("gap", [""])])[0].doubt, undefined);
  assertMatch(detect([singly("put", [...keys, ...keys])])[0].doubt, /several times/);
  const [{ change }] = detect([bulk("delete", keys)]);
  assertMatch(findDoubt(change, { ...STOPPED, isLive: true, knownMs: 1e6 }), /its end/);
});
