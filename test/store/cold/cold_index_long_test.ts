// Model test of the cold index against a map, including its clones and its checkpoint codec.

import { assert, assertEquals } from "@std/assert";
import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import { ColdIndex } from "../../../src/store/cold/cold_index.ts";
import { ColdIndexDecoder, encodeColdIndex } from "../../../src/store/cold/index_codec.ts";
import { KeyView } from "../../../src/store/records/key_view.ts";
import { encodedValueLength, writeEncodedValue } from "../../../src/store/value.ts";
import { testSeed } from "../../support/seed.ts";
import { generator } from "../random.ts";
import { assertLiveBytes, StrictValueLog } from "./support.ts";

const view = new KeyView();
const viewOf = (key) => (view.takeKey(key), view);

function add(index, record) {
  const bytes = new Uint8Array(3 + encodedValueLength(record.value));
  writeEncodedValue(bytes, 3, record.value);
  return index.add(viewOf(record.key), { ...record, bytes, valueAt: 3 });
}

function reloaded(index) {
  const copy = new ColdIndex(index.log);
  const decoder = new ColdIndexDecoder(copy);
  for (const chunk of encodeColdIndex(index, 0)) decoder.push(chunk);
  assert(decoder.isComplete);
  index.release();
  return copy;
}

const KEY_SHAPES = {
  "numbered keys": (random) => `user:${String(random(5000)).padStart(8, "0")}`,
  "keys that are prefixes of each other": (random) =>
    Array.from({ length: 1 + random(8) }, () => "\0a\xff"[random(3)]).join(""),
  "long keys": (random) => "p".repeat(random(3) * 100) + `${random(400)}`.padEnd(random(56), "s"),
};

function assertMatches(index, model, random, drawKey) {
  const { log } = index;
  const sorted = [...model.values()].sort((a, b) => a.key < b.key ? -1 : 1);
  const keysOf = (records) => Array.from(records, ({ key }) => key).join();
  assertEquals(index.size, model.size);
  assertEquals(index.expiringCount, sorted.filter((one) => one.expiresAtMs !== undefined).length);
  const found = log.read(() => Array.from(index.range("", undefined), (one) => one.view()));
  assertEquals(JSON.stringify(found), JSON.stringify(sorted));
  for (let i = 0; i < 4; i++) {
    const start = i === 0 ? "" : drawKey(random) + "z".repeat(random(2) * 300);
    const end = i < 2 ? undefined : drawKey(random);
    const inside = sorted.filter(({ key }) => key >= start && (end === undefined || key < end));
    assertEquals(keysOf(index.range(start, end)), keysOf(inside));
    assertEquals(keysOf(index.range(start, end, true)), keysOf(inside.reverse()));
  }
  const expiring = sorted.filter(({ expiresAtMs }) => expiresAtMs !== undefined)
    .sort((a, b) => a.expiresAtMs - b.expiresAtMs);
  assertEquals(index.nextDueMs, expiring[0]?.expiresAtMs);
  const timeMs = random(60);
  const due = expiring.filter(({ expiresAtMs }) => expiresAtMs <= timeMs);
  assertEquals(keysOf(index.due(timeMs)), keysOf(due));
  assertLiveBytes(index);
}

for (const [shape, drawKey] of Object.entries(KEY_SHAPES)) {
  Deno.test(`the cold index and its clones match a map, with ${shape}`, () => {
    const random = generator(testSeed());
    const log = new StrictValueLog();
    let index = new ColdIndex(log);
    const model = new Map();
    let clone;
    for (let round = 0; round < 12; round++) {
      // The index grows and shrinks twice, so that leaves are split and merged.
      const addPercent = round % 6 < 3 ? 90 : 5;
      for (let step = 0; step < 1200; step++) {
        const adds = random(100) < addPercent;
        const key = adds || random(4) === 0 ? drawKey(random) : model.keys().next().value ?? "k";
        assertEquals(index.get(key)?.revision, model.get(key)?.revision);
        const location = index.locate(key);
        if (location !== undefined && random(4) === 0) {
          const { value } = log.entries.get(location.address);
          const to = log.append(bytesFromLatin1(key), location.revision, value);
          assert(!index.relocate(key, location.address + 1, to));
          assert(index.relocate(key, location.address, to));
          continue;
        }
        assertEquals(index.remove(viewOf(key)), model.delete(key));
        if (!adds) continue;
        const revision = [1 + random(200), 2 ** 32 + step, Number.MAX_SAFE_INTEGER][random(3)];
        const text = String(step).padEnd(random(2) ? random(23) : random(200), "v");
        const record = {
          key,
          value: random(5) > 0 ? text : { zstd: text, plainLength: 9, plainChecksum: step },
          contentType: `type/${random(3)}`,
          revision,
          createRevision: random(2) ? revision : random(1000),
          expiresAtMs: [undefined, 1 + random(50), 2 ** 45 + random(9)][random(3)],
        };
        assert(add(index, record));
        model.set(key, record);
      }
      log.collect();
      assertMatches(index, model, random, drawKey);
      if (clone !== undefined) assertMatches(clone.index, clone.model, random, drawKey);
      clone?.index.release();
      if (random(3) === 0) index = reloaded(index);
      clone = { index: new ColdIndex(log, index), model: new Map(model) };
    }
    for (const key of model.keys()) assert(index.remove(viewOf(key)));
    assertEquals([index.size, index.liveBytes.size, index.nextDueMs], [0, 0, undefined]);
    assert(index.sizeBytes < 1024, `an empty index takes ${index.sizeBytes} bytes`);
  });
}

const numbered = (i) => ({
  key: `user:${String(i).padStart(11, "0")}`,
  value: "v".repeat(100),
  contentType: "text/plain",
  revision: 20_000_000 + i,
  createRevision: 20_000_000 + i,
});

Deno.test("a numbered key takes at most 24 bytes of the index, in any insertion order", () => {
  for (const step of [1, 7919, 19_999]) {
    const index = new ColdIndex(new StrictValueLog());
    for (let i = 0; i < 20_000; i++) add(index, numbered(8 * (i * step % 20_000)));
    assert(index.sizeBytes <= 24 * index.size, `${index.sizeBytes / index.size} bytes per key`);
  }
});

Deno.test("a clone counts the leaves and the files that only it retains separately", () => {
  const index = new ColdIndex(new StrictValueLog());
  for (let i = 0; i < 2000; i++) add(index, numbered(i));
  const clone = new ColdIndex(index.log, index);
  assertEquals(clone.outlivedBytes, 0);
  index.remove(viewOf(numbered(1000).key));
  assert(clone.outlivedBytes > 2048 && clone.outlivedBytes < 8192, "one leaf was copied");
  for (let i = 0; i < 2000; i++) index.remove(viewOf(numbered(i).key));
  assertEquals([clone.outlivedBytes, clone.outlivedFileBytes], [clone.sizeBytes, clone.fileBytes]);
});
