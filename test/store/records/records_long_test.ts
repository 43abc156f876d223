// Randomized tests of `Records` against a plain map, while pages are compacted and freed. Clones
// must never change, and memory must stay proportional to the live data.

import { assert, assertEquals, AssertionError, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../src/base/codec.ts";
import { HashIndex, NO_SLOT } from "../../../src/store/records/hash_index.ts";
import {
  commandValueLength,
  toStoredValue,
  writeCommandValue,
  writeEncodedValue,
} from "../../../src/store/value.ts";
import { Records } from "../../../src/store/records/records.ts";
import type { RecordView } from "../../../src/store/types.ts";
import { generator } from "../random.ts";
import { testSeed } from "../support.ts";

type Model = Map<string, RecordView>;

function sorted(model: Model): RecordView[] {
  return [...model.values()].sort((a, b) => a.key < b.key ? -1 : 1);
}

function viewsOf(records: Records, start = "", end?: string, reverse = false): RecordView[] {
  try {
    return [...records.range(start, end, reverse)].map((record) => record.view());
  } catch (cause) {
    throw new AssertionError("a stored record is corrupt", { cause });
  }
}

/** Compares records without printing megabytes of values on a failure. */
function assertSame(actual: readonly RecordView[], expected: readonly RecordView[], what: string) {
  assertEquals(actual.length, expected.length, what);
  for (let i = 0; i < actual.length; i++) {
    const [a, b] = [actual[i], expected[i]];
    const same = a.key === b.key && a.value === b.value && a.contentType === b.contentType &&
      a.revision === b.revision && a.createRevision === b.createRevision &&
      a.expiresAtMs === b.expiresAtMs;
    assert(same, `${what}: record ${i}, ${JSON.stringify(a.key)}, differs`);
  }
}

function firstDueOf(model: Model): RecordView | undefined {
  return [...model.values()].filter((one) => one.expiresAtMs !== undefined)
    .sort((a, b) => a.expiresAtMs! - b.expiresAtMs! || (a.key < b.key ? -1 : 1))[0];
}

const SHAPES = [
  { name: "few keys, many overwrites", keys: 200, steps: 12_000, valueMax: 2_000 },
  { name: "many keys, inserted and removed", keys: 8_000, steps: 16_000, valueMax: 60 },
  { name: "values as large as pages", keys: 20, steps: 300, valueMax: 1_200_000 },
];

for (const { name, keys, steps, valueMax } of SHAPES) {
  Deno.test(`Records matches a map, and clones keep their contents: ${name}`, () => {
    const random = generator(testSeed());
    const records = new Records();
    const model: Model = new Map();
    const clones: { records: Records; expected: RecordView[] }[] = [];
    const text = String.fromCharCode(...Array.from({ length: 256 }, (_, i) => i)).repeat(
      Math.ceil(valueMax / 256) + 2,
    );
    const keyOf = (n: number) => `${n % 7 === 0 ? "\xff\0" : ""}key ${n * 7919 % keys}`;
    for (let revision = 1; revision <= steps; revision++) {
      records.heap.settle();
      if (random(50) === 0) records.compact(random(2_000_000));
      const key = keyOf(random(keys));
      const known = model.get(key);
      assertEquals(records.get(key)?.revision, known?.revision);
      if (known !== undefined && random(4) === 0) {
        records.remove(key, "delete", revision);
        model.delete(key);
      } else {
        const from = random(256);
        const record = {
          key,
          value: text.slice(from, from + random(valueMax)),
          // There are more content types than the 255 that can be interned.
          contentType: `type/${random(400)}`,
          revision,
          createRevision: known?.createRevision ?? revision,
          expiresAtMs: random(3) === 0 ? 1 + random(1000) : undefined,
        };
        records.set(record);
        model.set(key, record);
      }
      assertEquals(records.size, model.size);
      if (random(steps / 40 | 0) === 0) {
        clones.push({ records: records.clone(), expected: sorted(model) });
      }
      if (clones.length > 0 && random(steps / 40 | 0) === 0) {
        const [clone] = clones.splice(random(clones.length), 1);
        assertSame(viewsOf(clone.records), clone.expected, "a clone");
        // Most clones are released. An unreleased clone must be harmless.
        if (random(3) > 0) clone.records.heap.release();
      }
      if (random(steps / 100 | 0) > 0) continue;
      const [start, end] = [keyOf(random(keys)), keyOf(random(keys))];
      const expected = sorted(model).filter((one) => one.key >= start && one.key < end);
      assertSame(viewsOf(records, start, end), expected, "a range");
      assertSame(viewsOf(records, start, end, true), expected.reverse(), "a range, reversed");
      const due = firstDueOf(model);
      assertEquals(records.due(1000).next().value?.key, due?.key);
      assertEquals(records.nextDueMs(), due?.expiresAtMs);
    }
    assertSame(viewsOf(records), sorted(model), "all records");
    for (const clone of clones) assertSame(viewsOf(clone.records), clone.expected, "a late clone");
    const { heldBytes, liveBytes } = records.heap;
    // The bound allows for the tolerated garbage (20%, or a fixed minimum) and the open pages.
    assert(
      heldBytes < liveBytes * 1.25 + 3e6,
      `${heldBytes} bytes of pages for ${liveBytes} live bytes`,
    );
  });
}

Deno.test("compact() reclaims the space of removed records in bounded steps", () => {
  const records = new Records();
  const value = "v".repeat(1000);
  const common = { value, contentType: "t", expiresAtMs: undefined };
  for (let i = 1; i <= 20_000; i++) {
    records.set({ ...common, key: `k${i}`, revision: i, createRevision: i });
  }
  const before = records.heap.heldBytes;
  // Removing one record in ten stays below the threshold of write-driven compaction.
  for (let i = 10; i <= 20_000; i += 10) records.remove(`k${i}`, "delete", 30_000);
  assert(records.heap.heldBytes >= before);
  let steps = 0;
  for (let held = 0; held !== records.heap.heldBytes || steps < 50; steps++) {
    held = records.heap.heldBytes;
    records.heap.settle();
    records.compact(1_000_000);
  }
  const { heldBytes, liveBytes } = records.heap;
  assert(
    heldBytes < liveBytes * 1.03 + 3e6,
    `${heldBytes} bytes of pages for ${liveBytes} live bytes`,
  );
  assertEquals(records.size, 18_000);
  for (let i = 1; i <= 20_000; i++) {
    assertEquals(records.get(`k${i}`)?.revision, i % 10 === 0 ? undefined : i);
  }
});

Deno.test("a clone and its origin can both be modified independently", () => {
  const records = new Records();
  const set = (into: Records, key: string, revision: number) =>
    into.set({
      key,
      value: `${revision}`,
      contentType: "t",
      revision,
      createRevision: revision,
      expiresAtMs: revision % 2 ? revision : undefined,
    });
  for (let i = 0; i < 3000; i++) set(records, `k${i}`, i + 1);
  const clone = records.clone();
  for (let i = 0; i < 3000; i += 2) records.remove(`k${i}`, "delete", 4000);
  for (let i = 0; i < 3000; i += 3) set(clone, `k${i}`, 5000 + i);
  for (let i = 0; i < 3000; i++) {
    assertEquals(records.get(`k${i}`)?.revision, i % 2 === 0 ? undefined : i + 1);
    assertEquals(clone.get(`k${i}`)?.revision, i % 3 === 0 ? 5000 + i : i + 1);
  }
  assertEquals([records.size, clone.size], [1500, 3000]);
});

Deno.test("Records rejects a key that is too long, and stays unchanged", () => {
  const records = new Records();
  const record = { value: "", contentType: "t", revision: 1, createRevision: 1 };
  const key = "k".repeat(4097);
  assertThrows(() => records.set({ ...record, key, expiresAtMs: undefined }), CodecError);
  assertEquals([records.size, records.get(key), viewsOf(records)], [0, undefined, []]);
});

for (const together of [false, true]) {
  const how = together ? "inserted in bulk" : "inserted one by one";
  Deno.test(`KeyTable reports a possible miss for colliding keys that it omits, ${how}`, () => {
    const wanted = { slot: 0 };
    const table = new HashIndex((slot) => slot === wanted.slot);
    const random = generator(testSeed());
    // Half of the keys have the same hash, and the others share its high bits.
    const hashes = Uint32Array.from(
      { length: 6000 },
      (_, slot) => slot % 2 === 0 ? 0xabcdef01 : 0xabcde000 | random(4096),
    );
    if (together) table.reserve(10_000);
    if (together) table.insertAll(hashes, 0);
    else hashes.forEach((hash, slot) => table.insert(hash, slot));
    const found = (slot: number) => {
      wanted.slot = slot;
      return table.find(hashes[slot]);
    };
    let missed = 0;
    for (const [slot, hash] of hashes.entries()) {
      if (found(slot) === slot) continue;
      missed++;
      assertEquals([found(slot), table.mayMiss(hash)], [NO_SLOT, true]);
    }
    assert(missed > 0 && missed < 6000, `${missed} missed`);
    for (const [slot, hash] of hashes.entries()) {
      table.remove(hash, slot);
      assertEquals(found(slot), NO_SLOT);
    }
  });
}

Deno.test("a value whose page was freed is never taken for an empty one", () => {
  const records = new Records();
  const value = "v".repeat(1024 * 1024);
  const record = { key: "a", value, contentType: "", revision: 1, createRevision: 1 };
  const stale = records.heap.record(records.set(record)).commandValue;
  records.set({ ...record, revision: 2 });
  assertEquals(toStoredValue(stale), value);
  records.heap.settle();
  const uses = [
    toStoredValue,
    commandValueLength,
    (bytes) => writeCommandValue(new BytesWriter(), bytes),
    (bytes) => writeEncodedValue(new Uint8Array(16), 0, bytes),
  ];
  for (const use of uses) assertThrows(() => use(stale), Error, "freed");
});
