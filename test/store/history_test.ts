// Tests `trimHistory` entries, and their effect on memory and on watchers' positions.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { HISTORY_EVENTS_MAX } from "../../src/base/limits.ts";
import { largeTest } from "../support/scale.ts";
import { Driver } from "./support.ts";
import { eventsAfter } from "./events.ts";

const KiB = 1024;

Deno.test("trimming the history frees its memory and keeps the latest events", () => {
  const driver = new Driver(Level.HistoryTrimAndReplicaCount);
  const value = "v".repeat(100 * KiB);
  for (let i = 0; i < 40; i++) driver.put("a", value);
  const { store } = driver;
  assert(store.historicBytes > 3900 * KiB, `${store.historicBytes}`);
  const last = { revision: driver.index, subIndex: 0 };
  driver.apply({ kind: "trimHistory", sizeBytes: 250 * KiB, limit: 20 });
  assert(store.stats().historyBytes > 1900 * KiB, "one entry must drop at most `limit` events");
  driver.apply({ kind: "trimHistory", sizeBytes: 250 * KiB, limit: 20 });
  assertEquals(eventsAfter(store, { revision: 0, subIndex: 0 }, 9), undefined);
  assertEquals(eventsAfter(store, { ...last, revision: last.revision - 2 }, 9)?.length, 2);
  // The two events pin whole pages.
  assert(store.historicBytes < 450 * KiB, `${store.historicBytes}`);
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 20 });
  assertEquals(store.historicBytes, 0);
  assertEquals(
    eventsAfter(store, last, 9),
    [],
    "a watcher that is up to date must be able to resume",
  );
  assertEquals(eventsAfter(store, { ...last, revision: last.revision - 1 }, 9), undefined);
  driver.reload();
  assertEquals(eventsAfter(driver.store, last, 9), []);
  driver.put("b", "1");
  assertEquals(eventsAfter(driver.store, last, 9)?.map(({ key }) => key), ["b"]);
});

largeTest("a history whose ring has wrapped around can be trimmed to nothing and reused", () => {
  const driver = new Driver(Level.HistoryTrimAndReplicaCount);
  for (let i = 0; i < HISTORY_EVENTS_MAX + 10; i++) driver.put("a", "1");
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: HISTORY_EVENTS_MAX });
  const last = { revision: driver.index - 1, subIndex: 0 };
  for (const key of ["b", "c"]) driver.put(key, "1");
  assertEquals(eventsAfter(driver.store, last, 9)?.map(({ key }) => key), ["b", "c"]);
});
