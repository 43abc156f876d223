// Randomized tests of the counted B+ tree against arrays and maps, including copy-on-write copies,
// forks and memory accounting.

import { assert, assertEquals } from "@std/assert";
import { bytesFromLatin1, latin1FromRange } from "../../../src/base/bytes.ts";
import { CountedBTree, nextGeneration } from "../../../src/store/collections/counted_btree.ts";
import type { Item } from "../../../src/store/collections/btree_leaf.ts";
import {
  COLLECTION_LEAF_SIZE_BYTES,
  COLLECTION_LEAF_SIZE_BYTES_MIN,
  COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { scale } from "../../support/scale.ts";
import { generator } from "../random.ts";
import { testSeed } from "../support.ts";
import { itemOf } from "../collections/support.ts";
import { numbered } from "../builders.ts";
import { times } from "../../support/arrays.ts";

type Random = (below: number) => number;

function read(list: CountedBTree): string[] {
  const items: string[] = [];
  list.walk(0, ({ bytes, at, end }) => items.push(latin1FromRange(bytes, at, end)) > 0);
  return items;
}

function text(item: Uint8Array): string {
  return latin1FromRange(item, 0, item.length);
}

const LENGTHS: Record<string, (random: Random) => number> = {
  "short": (random) => random(20),
  "variable-length": (random) => random(9) === 0 ? random(1500) : random(50),
  "long": (random) => random(9) === 0 ? 60_000 + random(20_000) : random(30),
};
const PLACES: Record<string, (random: Random, size: number) => number> = {
  "at the end": (_, size) => size,
  "at the beginning": () => 0,
  "anywhere": (random, size) => random(size + 1),
};

for (const [lengths, lengthOf] of Object.entries(LENGTHS)) {
  for (const [places, placeOf] of Object.entries(PLACES)) {
    Deno.test(`ItemList behaves like an array with ${lengths} items inserted ${places}`, () => {
      const random = generator(testSeed());
      let list = new CountedBTree();
      const model: string[] = [];
      const copies: { copy: CountedBTree; expected: string[] }[] = [];
      for (let step = 0; step < 2000; step++) {
        const removes = step % 1000 < 600 ? random(5) === 0 : random(10) > 2;
        if (!removes) {
          const item = itemOf("", `${step}`.padEnd(lengthOf(random), "."));
          const place = placeOf(random, model.length);
          list.insert(place, item);
          model.splice(place, 0, text(item));
        } else if (model.length > 0) {
          const place = random(model.length);
          const count = random(30) > 0 ? 1 : 1 + random(model.length - place);
          list.remove(place, count);
          model.splice(place, count);
        }
        assert(list.size === model.length);
        if (model.length > 0) {
          const place = random(model.length);
          // The replacement usually has the same length, so it is overwritten in place.
          const other = itemOf("", random(9) === 0 ? "" : model[place].slice(1).replace(/./, "*"));
          list.replace(place, other);
          model[place] = text(other);
          const { bytes, at, end } = list.at(place);
          assert(latin1FromRange(bytes, at, end) === model[place]);
        }
        if (step % 300 === 0) {
          copies.push({ copy: list, expected: [...model] });
          list = new CountedBTree(nextGeneration(), list);
        }
        if (step % 100 === 0) {
          const fork = list.fork();
          const own = [...model];
          for (let i = 0; i < 20; i++) {
            const item = itemOf("", `fork ${i}`);
            const place = random(own.length + 1);
            fork.insert(place, item);
            own.splice(place, 0, text(item));
            const gone = random(own.length);
            fork.remove(gone);
            own.splice(gone, 1);
          }
          assertEquals(read(fork), own);
          assert(
            fork.sizeBytes >= fork.itemBytes,
            `${fork.sizeBytes} bytes hold ${fork.itemBytes}`,
          );
          fork.release();
        }
      }
      assertEquals(read(list), model);
      for (const { copy, expected } of copies) assertEquals(read(copy), expected);
      const back: string[] = [];
      const see = ({ bytes, at, end }: Item) => back.push(latin1FromRange(bytes, at, end)) < 100;
      list.walk(model.length - 1, see, -1);
      assertEquals(back, model.slice(-100).reverse());
    });
  }
}

const KEYS: Record<string, (random: Random) => string> = {
  "short": (random) => Array.from({ length: random(9) }, () => "\0a\xff"[random(3)]).join(""),
  "numbered": (random) => `a name that all share ${String(random(9000)).padStart(9, "0")}`,
  "long": (random) => "family".repeat(random(200)) + random(90),
};

for (const [name, keyFrom] of Object.entries(KEYS)) {
  Deno.test(`ItemList finds ${name} keys during random inserts and removals`, () => {
    const random = generator(testSeed());
    const list = new CountedBTree();
    const known = new Map<string, string>();
    for (let step = 0; step < scale(1000, 6000); step++) {
      const key = keyFrom(random);
      const wanted = bytesFromLatin1(`>${key}`);
      const place = list.find(wanted, 1);
      assert(list.found === known.has(key));
      if (list.found) {
        const { bytes, valueAt, end } = list.at(place);
        assert(latin1FromRange(bytes, valueAt, end) === known.get(key));
      }
      const removes = step % 3000 < 1700 ? random(6) === 0 : random(10) > 1;
      if (removes) {
        if (list.found) list.remove(place);
        known.delete(key);
      } else {
        const value = String(step);
        if (list.found) list.replace(place, itemOf(key, value));
        else list.insert(place, itemOf(key, value));
        known.set(key, value);
      }
    }
    const expected = [...known].sort(([a], [b]) => a < b ? -1 : 1);
    const found: [string, string][] = [];
    list.walk(0, ({ bytes, keyAt, valueAt, end }) =>
      found.push([
        latin1FromRange(bytes, keyAt, valueAt),
        latin1FromRange(bytes, valueAt, end),
      ]) > 0);
    assertEquals(found, expected);
    expected.forEach(([key], place) => {
      assert(list.find(bytesFromLatin1(key)) === place);
    });
  });
}

Deno.test("ItemList accounts for its memory, and reports pages that only copies retain", () => {
  const empty = new CountedBTree().sizeBytes;
  let outlivedBytes = 0;
  const first = new CountedBTree();
  for (let i = 0; i < 100_000; i++) first.insert(i, itemOf("", `member ${i}`));
  assert(first.sizeBytes < 100_000 * 25, `${first.sizeBytes} bytes`);
  const list = new CountedBTree(nextGeneration(), first, (generation, sizeBytes) => {
    assert(generation <= first.generation);
    outlivedBytes += sizeBytes;
  });
  list.remove(0, 50_000);
  list.insert(0, itemOf("", "new"));
  assert(Math.abs(first.sizeBytes - outlivedBytes - list.sizeBytes) < 20_000);
  list.remove(0, list.size);
  assertEquals(list.sizeBytes, empty);
  assertEquals(outlivedBytes, first.sizeBytes);
  assertEquals(first.size, 100_000);
});

/** Returns a list of `count` items of `length` bytes. */
function listOf(count, length, onShared?) {
  const list = new CountedBTree(nextGeneration(), undefined, onShared);
  for (let i = 0; i < count; i++) list.insert(i, itemOf(numbered(i), "v".repeat(length - 8)));
  return list;
}

Deno.test("a replaced item of the same length is found by its new key, and not in a copy", () => {
  const original = listOf(40, 1000);
  const list = new CountedBTree(nextGeneration(), original);
  for (let i = 0; i < 40; i++) {
    // The new key sorts just below the old one, and thus below the fence of a leaf's first item.
    const key = i === 0 ? "k" : `${numbered(i - 1)}~`;
    list.replace(i, itemOf(key, "w".repeat(999 - key.length)));
    assertEquals([list.find(bytesFromLatin1(key)), list.found], [i, true]);
  }
  assertEquals(read(original), read(listOf(40, 1000)));
});

Deno.test("an overwrite in place reaches neither a copy's packed nor its oversized item", () => {
  for (
    const length of [
      COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX,
      COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX + 1,
    ]
  ) {
    const original = listOf(1, length);
    const list = new CountedBTree(nextGeneration(), original);
    list.replace(0, itemOf(numbered(0), "w".repeat(length - 8)));
    assertEquals([read(original)[0].at(-1), read(list)[0].at(-1)], ["v", "w"]);
  }
});

Deno.test("a small leaf grows in steps, and only an oversized item gets a page of its own size", () => {
  const sizes = [[1, 8], [1, 300], [1, 1024], [1, 1025], [2, 1025]].map((shape) =>
    listOf(...shape).sizeBytes
  );
  assertEquals(sizes, [256, 512, 2048, 1025, 2050]);
});

Deno.test("removals merge neighbouring leaves that fill at most half a page together", () => {
  const sizeAfter = (length) => {
    const list = listOf(9, length);
    list.remove(3, 5);
    return [list.sizeBytes > COLLECTION_LEAF_SIZE_BYTES, list.itemBytes];
  };
  assertEquals([sizeAfter(980), sizeAfter(1024)], [[false, 4 * 980], [true, 4 * 1024]]);
});

Deno.test("a list that is emptied returns to its smallest size, and reports no page of its own", () => {
  const list = listOf(20, 1000, () => assert(false));
  list.remove(0, 20);
  assertEquals([list.size, list.itemBytes, list.sizeBytes], [0, 0, COLLECTION_LEAF_SIZE_BYTES_MIN]);
});

Deno.test("a released fork is empty, and the next fork reuses its page", () => {
  const list = listOf(1, 8);
  const pages = times(2, () => {
    const fork = list.fork();
    fork.insert(1, itemOf("z", ""));
    const page = fork.at(1).bytes;
    fork.release();
    assertEquals([fork.size, fork.itemBytes, list.size], [0, 0, 1]);
    return page;
  });
  assert(pages[0] === pages[1]);
});
