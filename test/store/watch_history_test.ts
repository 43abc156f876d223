// Tests the bounds of the watch history, and its queries about single keys.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import {
  HISTORY_BYTES_MAX,
  VALUE_SIZE_BYTES_MAX_HARD,
  WATCH_EXAMINED_MAX,
} from "../../src/base/limits.ts";
import { Records } from "../../src/store/records/records.ts";
import { WatchHistory } from "../../src/store/watch_history.ts";
import { keysOf, recordOf } from "./builders.ts";

const EVENT_BYTES = 64 + 2;
const ALL = { kind: "prefix", prefix: "" };
const at = (revision, subIndex) => ({ revision, subIndex });

/** Returns a history with the puts a and b at revision 1, and a's delete and the put c at 2. */
function setUp() {
  const records = new Records();
  const history = new WatchHistory(records.heap);
  history.append(records.set(recordOf("a", "v", 1)), 0);
  history.append(records.set(recordOf("b", "v", 1)), 1);
  history.append(records.remove("a", "delete", 2), 0);
  history.append(records.set(recordOf("c", "v", 2)), 1);
  const read = (position, bounds = {}, filter = ALL) => {
    const batch = history.read(position, filter, {
      eventsMax: 9,
      examinedMax: 9,
      sizeBytesMax: 99,
      ...bounds,
    });
    return batch && [keysOf(batch.events).join(""), batch.resume];
  };
  return { records, history, read };
}

Deno.test("a read ends exactly at each of its bounds", () => {
  const { read } = setUp();
  for (const bounds of [{ eventsMax: 2 }, { examinedMax: 2 }, { sizeBytesMax: 4 }]) {
    assertEquals(read(at(0, 0), bounds), ["ab", at(1, 1)]);
  }
  assertEquals(read(at(0, 0), { examinedMax: 3 }, { kind: "key", key: "b" }), ["b", at(2, 0)]);
  assertEquals(read(at(1, 1), { eventsMax: 2 }), ["ac", undefined]);
});

Deno.test("a trim stops exactly at its size, and a read must start at the floor or later", () => {
  const { records, history, read } = setUp();
  history.trim(2 * EVENT_BYTES - 1, 9);
  const clone = history.clone(records.heap);
  assertEquals([clone.floor, clone.count, clone.sizeBytes], [at(1, 1), 2, 2 * EVENT_BYTES - 1]);
  assertEquals([at(0, 9), at(1, 0), at(1, 1), at(2, 0)].map((one) => read(one)?.[0]), [
    undefined,
    undefined,
    "ac",
    "c",
  ]);
});

Deno.test("a delete is a change but not a put, and both are assumed before the floor", () => {
  const { history } = setUp();
  history.trim(0, 1);
  const ask = (
    key,
    revision,
  ) => [history.mayHaveChanged(new Set([key]), revision), history.mayHavePut(key, revision)];
  const answers = [ask("a", 1), ask("b", 1), ask("c", 1), ask("x", 0)];
  assertEquals(answers, [[true, false], [false, false], [true, true], [true, true]]);
});

Deno.test("a change is assumed if there are too many events to examine", () => {
  const { records, history } = setUp();
  const address = records.set(recordOf("d", "v", 3));
  for (let i = 0; i < WATCH_EXAMINED_MAX; i++) history.append(address, i);
  assert(!history.mayHaveChanged(new Set(["x"]), 2));
  history.append(address, WATCH_EXAMINED_MAX);
  assert(history.mayHaveChanged(new Set(["x"]), 2));
});

Deno.test("a key changes again only later within the same revision", () => {
  const { history } = setUp();
  assertEquals([..."abc"].map((key) => history.changesAgain(key, at(1, 0))), [false, true, false]);
});

Deno.test("events are retained up to exactly the byte limit", () => {
  const records = new Records();
  const history = new WatchHistory(records.heap);
  const address = records.set(recordOf("a", "v".repeat(HISTORY_BYTES_MAX / 256 - 65)));
  for (let i = 0; i <= 256; i++) history.append(address, i);
  assertEquals([history.count, history.sizeBytes], [256, HISTORY_BYTES_MAX]);
});

Deno.test("the history holds a burst of the largest values from the level that allows it", () => {
  const records = new Records();
  const large = records.set(recordOf("a", "v".repeat(VALUE_SIZE_BYTES_MAX_HARD)));
  const small = records.set(recordOf("b", "v"));
  const countLarge = (history) =>
    [...history.changes()].filter(({ place }) => place === large).length;
  const history = new WatchHistory(records.heap);
  const appendBurst = (level) => {
    for (let i = 0; i < 20; i++) history.append(i % 2 ? small : large, i, level);
    return countLarge(history);
  };
  assertEquals([appendBurst(Level.OneCluster), appendBurst(Level.Unattended)], [1, 5]);
  // A replica that starts from a snapshot drops the same events afterwards.
  const loaded = new WatchHistory(records.heap);
  for (const { place, subIndex } of history.changes()) {
    loaded.append(place, subIndex, Level.Unattended);
  }
  const copies = [history, loaded, history.clone(records.heap)];
  for (const copy of copies) copy.append(large, 99, Level.Unattended);
  for (const copy of copies) assertEquals([...copy.changes()], [...history.changes()]);
});
