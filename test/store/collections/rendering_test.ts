// Tests that transactions and watch events render large collections as JSON when the JSON fits.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import {
  HISTORY_EVENTS_MAX,
  PAST_VERSIONS_BYTES_MAX,
  PAST_VERSIONS_PER_RUN_MAX,
} from "../../../src/base/limits.ts";
import { WatchHub } from "../../../src/node/serving/watch_hub.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import {
  CollectionEditBuilder,
  editsFromJson,
  isCollectionMarker,
  type TxnCommand,
  txnLimits,
  type TxnOperation,
  WHOLE_REVISION,
} from "../../../src/store/mod.ts";
import { largeTest } from "../../support/scale.ts";
import { generator } from "../random.ts";
import { Driver, testSeed } from "../support.ts";
import { itemOf, plain, whole } from "./support.ts";

const MARK = { long: "" };
const { list, zset } = CONTENT_TYPES;

function create(key: string, items: unknown, contentType: string = list): TxnOperation {
  const { edits } = editsFromJson(contentType, JSON.stringify(items), true)!;
  return { kind: "edit", key, contentType, isNew: true, edits };
}

function splice(driver: Driver, key: string, place: number, removed: number, value?: string) {
  const builder = new CollectionEditBuilder(driver.store.lists(key));
  builder.splice(0, place, removed, value === undefined ? undefined : whole(itemOf("", value)));
  return { kind: "edit", key, contentType: list, isNew: false, edits: builder.take() } as const;
}

// deno-lint-ignore no-explicit-any
function run(driver: Driver, then: TxnOperation[], extra: Partial<TxnCommand> = {}): any {
  const compares = then.filter((one) => one.kind === "edit").map(({ key }) => {
    const revision = driver.store.get(key)?.revision ?? 0;
    return { target: "revision", operator: "=", key, revision } as const;
  });
  return driver.apply({ kind: "txn", compares, then, else: [], ...extra }).result;
}

/** Returns the values of all puts after `revision`, read in batches as a watcher reads them. */
function watched(driver: Driver, documents: "all" | "latest" | undefined, revision = 0) {
  const hub = new WatchHub(driver.store, () => driver.index);
  const values = [];
  for (let position = { revision, subIndex: WHOLE_REVISION };;) {
    const batch = hub.read({ position, filter: { kind: "prefix", prefix: "", documents } })!;
    values.push(...batch.events.filter(({ kind }) => kind === "put").map(({ value }) => value));
    if (batch.complete) return values;
    position = batch.position;
  }
}

Deno.test("get and previous return a large collection as of that operation", () => {
  const driver = new Driver(Level.CollectionDocuments);
  run(driver, [create("a", ["x", "y"])]);
  assertEquals(run(driver, [{ kind: "get", key: "a" }]).results[0].record.value, '["x","y"]');
  const { results } = run(driver, [
    { kind: "get", key: "a" },
    splice(driver, "a", 0, 1, "z"),
    { kind: "move", key: "b", from: "a" },
    { kind: "put", key: "b", value: plain("v"), contentType: "text/plain", previous: true },
    create("c", ["new"]),
    { kind: "delete", key: "c", previous: true },
  ]);
  assertEquals(
    [results[0].record, results[3].previous.record, results[5].previous.record]
      .map(({ value }) => value),
    ['["x","y"]', '["z","y"]', '["new"]'],
  );
});

Deno.test("comparisons use the JSON of a large collection in both entry formats", () => {
  const driver = new Driver(Level.CollectionDocuments);
  run(driver, [create("a", ["x"])]);
  for (const then of [[], [{ kind: "delete", key: "b", previous: true }]] as TxnOperation[][]) {
    const holds = (operator: "=" | "!=" | "<" | ">", text: string) =>
      run(driver, then, { compares: [{ target: "value", key: "a", operator, value: plain(text) }] })
        .succeeded;
    assertEquals([holds("=", '["x"]'), holds("=", '["y"]')], [true, false]);
    assertEquals(
      [holds("!=", "[]"), holds("<", '["y"]'), holds(">", '["y"]')],
      [true, true, false],
    );
  }
});

Deno.test("below level LongDocuments a transaction sees only the marker, as in old logs", () => {
  const driver = new Driver(Level.CollectionDocuments - 1);
  run(driver, [create("a", ["x"])]);
  const compares = [{ target: "value", key: "a", operator: "=", value: plain('["x"]') }] as const;
  assertEquals(run(driver, [], { compares }), { kind: "long-value" });
  const [taken] = run(driver, [{ kind: "delete", key: "a", previous: true }]).results;
  assertEquals(taken.previous.record.value, MARK);
});

Deno.test("a collection whose JSON exceeds the value or response limit is returned as a marker", () => {
  const driver = new Driver(Level.CollectionDocuments);
  run(driver, [create("a", ["x".repeat(1000)])]);
  const get = { kind: "get", key: "a" } as const;
  const marks = (limits: TxnCommand["limits"]) =>
    run(driver, [get, get, { kind: "delete", key: "b", previous: true }], { limits })
      .results.slice(0, 2).map(({ record }: { record: { value: unknown } }) =>
        isCollectionMarker(record.value)
      );
  assertEquals(marks(txnLimits(1004)), [false, false]);
  assertEquals(marks(txnLimits(1003)), [true, true]);
  assertEquals(marks({ ...txnLimits(), answerSizeBytesMax: 2500 }), [false, true]);
});

Deno.test("a sorted set whose items are larger than its JSON is rendered if the JSON fits", () => {
  const driver = new Driver(Level.CollectionDocuments);
  const members = Array.from({ length: 2000 }, (_, i) => [String(1000 + i), 1]);
  run(driver, [create("z", members, zset)]);
  driver.store.documentSizeBytesMax = JSON.stringify(members).length;
  assertEquals(driver.store.read("z")!.value, JSON.stringify(members));
  driver.store.documentSizeBytesMax--;
  assertEquals(driver.store.read("z")!.value, MARK);
});

largeTest("each watch event carries the collection's JSON as of its change, if that fits", () => {
  const random = generator(testSeed());
  const driver = new Driver(Level.LargeCollections);
  const sizeBytesMax = driver.store.documentSizeBytesMax = 30_000;
  const model = new Map<string, string[]>();
  const expected: unknown[] = [];
  const text = () => String(random(1000)).padEnd(random(20) === 0 ? 1500 : random(300), "x");
  const changed = (key: string, items: string[]) => {
    model.set(key, items);
    const document = JSON.stringify(items);
    expected.push(document.length > sizeBytesMax ? MARK : document);
  };
  for (let step = 0; step < 1500; step++) {
    const [key, other] = random(2) === 0 ? ["a", "b"] : ["b", "a"];
    const items = model.get(key);
    const choice = random(500);
    if (items === undefined || choice === 0) {
      changed(key, Array.from({ length: 130 }, text));
      run(driver, [create(key, model.get(key))]);
    } else if (choice === 1) {
      driver.apply({ kind: "delete", key });
      model.delete(key);
    } else if (choice === 2) {
      run(driver, [{ kind: "move", key: other, from: key }]);
      model.delete(key);
      changed(other, items);
    } else if (choice < 20) {
      driver.apply({ kind: "touch", key, ttlMs: 1e9 });
      changed(key, items);
    } else {
      const place = random(items.length);
      const removed = Math.min(choice < 25 ? 60 : random(2), items.length - place - 1);
      const value = text();
      const then: TxnOperation[] = [splice(driver, key, place, removed, value)];
      changed(key, items.toSpliced(place, removed, value));
      if (choice % 10 === 0) {
        then.push(splice(driver, key, 0, 0, "same revision"));
        changed(key, ["same revision", ...model.get(key)!]);
      }
      run(driver, then);
    }
    // Snapshots share the same copy-on-write lists.
    if (step % 400 === 0) driver.store.freeze().records.release();
  }
  const values = watched(driver, "all");
  assertEquals(values.length, expected.length);
  values.forEach((value, i) => assertEquals(value, expected[i], `event ${i}`));
  for (const [key, items] of model) {
    const itemBytes = items.reduce((sum, item) => sum + 1 + item.length, 0);
    assertEquals(driver.store.lists(key)![0]!.itemBytes, itemBytes);
  }
});

Deno.test("past versions of a sorted set survive insertions by key and removals", () => {
  const driver = new Driver(Level.LargeCollections);
  run(driver, [create("z", [["b", 2], ["d", 4]], zset)]);
  const edit = (edits: Uint8Array) =>
    run(driver, [{ kind: "edit", key: "z", contentType: zset, isNew: false, edits }]);
  edit(editsFromJson(zset, '[["e",0],["c",3],["a",5]]', false)!.edits);
  const builder = new CollectionEditBuilder(driver.store.lists("z"));
  builder.splice(0, 1, 3);
  builder.splice(1, 1, 3);
  edit(builder.take());
  driver.apply({ kind: "delete", key: "z" });
  assertEquals(watched(driver, "all"), [
    '[["b",2],["d",4]]',
    '[["e",0],["b",2],["c",3],["d",4],["a",5]]',
    '[["e",0],["a",5]]',
  ]);
});

largeTest(
  "every version stays available over a series of edits that spans several checkpoints",
  () => {
    const driver = new Driver(Level.LargeCollections);
    run(driver, [create("a", ["0"])]);
    const count = 2 * PAST_VERSIONS_PER_RUN_MAX + 10;
    for (let i = 1; i < count; i++) run(driver, [splice(driver, "a", 0, 1, String(i))]);
    assertEquals(watched(driver, "all"), Array.from({ length: count }, (_, i) => `["${i}"]`));
  },
);

Deno.test("a poll, and a replica that loaded a snapshot, render only a key's latest version", () => {
  const driver = new Driver(Level.LargeCollections);
  run(driver, [create("a", ["x"])]);
  run(driver, [splice(driver, "a", 0, 0, "y"), splice(driver, "a", 0, 0, "z")]);
  assertEquals(watched(driver, "latest"), [MARK, MARK, '["z","y","x"]']);
  // Without rendering, the markers carry the edits, which backups read.
  assert(
    watched(driver, undefined).every((value) => isCollectionMarker(value) && value.long !== ""),
  );
  driver.reload();
  assertEquals(watched(driver, "all"), [MARK, MARK, '["z","y","x"]']);
});

largeTest("past versions are bounded in memory, and are freed when the history is trimmed", () => {
  const driver = new Driver(Level.LargeCollections);
  const items = ["x".repeat(900_000)];
  run(driver, Array.from({ length: 8 }, (_, i) => create(`k${i}`, items)));
  // Each move ends a run with a checkpoint that retains the entire collection, but adds little to
  // the history.
  for (let i = 0; i < 40; i++) {
    run(driver, [{ kind: "move", key: `m${i + 1}`, from: i ? `m${i}` : "k0" }]);
  }
  const values = watched(driver, "all", 1);
  const keptCount = Math.floor(PAST_VERSIONS_BYTES_MAX / 902_000);
  assertEquals(values.map(isCollectionMarker), values.map((_, i) => i < 39 - keptCount));
  assert(driver.store.historicBytes >= keptCount * 900_000);
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: HISTORY_EVENTS_MAX });
  assert(driver.store.historicBytes < 900_000);
});
