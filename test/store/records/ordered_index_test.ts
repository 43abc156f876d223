// Randomized tests of the ordered index against a sorted array. Keys are prefixes of each other or
// have common prefixes of any length, and are inserted and removed until leaves split and merge.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { KeyView } from "../../../src/store/records/key_view.ts";
import { OrderedIndex } from "../../../src/store/records/ordered_index.ts";
import { InvariantError } from "../../../src/base/assert.ts";
import { INDEX_LEAF_SLOTS, INDEX_LEAF_SLOTS_MIN } from "../../../src/base/limits.ts";
import { scale } from "../../support/scale.ts";
import { generator } from "../random.ts";
import { testSeed } from "../support.ts";
import { numbered } from "../builders.ts";

const SHAPES: Record<string, (random: (below: number) => number) => string> = {
  "short": (random) => Array.from({ length: random(11) }, () => "\0a\xff"[random(3)]).join(""),
  "numbered": (random) => `a long name that all share ${String(random(4000)).padStart(9, "0")}`,
  "nested-prefix": (random) => `${"family".repeat(random(6))}/${random(900)}`,
};

function probeFor(key: string): KeyView {
  const probe = new KeyView();
  probe.takeKey(key);
  return probe;
}

for (const [name, keyFrom] of Object.entries(SHAPES)) {
  Deno.test(`SlotOrder keeps ${name} keys sorted during random inserts and removals`, () => {
    const random = generator(testSeed());
    /** Key of each slot. */
    const keys: string[] = [];
    const known = new Map<string, number>();
    const keyOf = (slot: number, into: KeyView) => into.takeKey(keys[slot]);
    const order = new OrderedIndex(keyOf);
    const clones: { clone: OrderedIndex; expected: number[] }[] = [];
    const sorted = () => [...known].sort(([a], [b]) => a < b ? -1 : 1);
    for (let step = 0; step < scale(1500, 16_000); step++) {
      const key = keyFrom(random);
      const slot = known.get(key);
      assertEquals(order.find(probeFor(key)), slot);
      // The index grows, shrinks to almost nothing, and grows again.
      const removes = step % 8000 < 4000 ? random(5) === 0 : random(10) > 0;
      if (slot === undefined) {
        if (!removes || random(4) === 0) {
          known.set(key, keys.push(key) - 1);
          order.insert(probeFor(key), keys.length - 1);
        }
      } else if (removes) {
        known.delete(key);
        order.remove(probeFor(key));
      }
      assertEquals(order.size, known.size);
      if (step % 800 > 0) continue;
      const all = sorted();
      const slots = all.map(([, slot]) => slot);
      assertEquals([...order.from(probeFor(""))], slots);
      assertEquals(order.first(), slots[0]);
      const before = all.filter(([other]) => other < key).map(([, slot]) => slot);
      assertEquals([...order.before(probeFor(key))], before.toReversed());
      assertEquals([...order.from(probeFor(key))], slots.slice(before.length));
      for (const { clone, expected } of clones) {
        assertEquals([...clone.before(undefined)].reverse(), expected);
      }
      clones.push({ clone: order.clone(keyOf), expected: slots });
    }
  });
}

Deno.test("SlotOrder.append() accepts only a key that is greater than all others", () => {
  const random = generator(testSeed());
  const keys = [...new Set(Array.from({ length: 3000 }, () => SHAPES["nested-prefix"](random)))]
    .sort();
  const order = new OrderedIndex((slot, into) => into.takeKey(keys[slot]));
  for (const [slot, key] of keys.entries()) {
    assertEquals(order.append(probeFor(key), slot), true);
    assertEquals(order.append(probeFor(keys[random(slot + 1)]), slot), false);
  }
  assertEquals([...order.from(probeFor(""))], keys.map((_, slot) => slot));
  for (const [slot, key] of keys.entries()) assertEquals(order.find(probeFor(key)), slot);
});

/** Returns an index of the first `count` numbered keys, and the memory of one leaf. */
function numberedIndex(count) {
  const order = new OrderedIndex((slot, into) => into.takeKey(numbered(slot)));
  for (let slot = 0; slot < count; slot++) order.insert(probeFor(numbered(slot)), slot);
  const remove = (from, to) => {
    for (let slot = from; slot < to; slot++) order.remove(probeFor(numbered(slot)));
    return order.sizeBytes / (4 * (2 + 2 * INDEX_LEAF_SLOTS));
  };
  return { order, remove };
}

Deno.test("an index ends before a key only if the key is greater than its last", () => {
  const { order } = numberedIndex(3);
  assertEquals([1, 2, 3].map((i) => order.endsBefore(probeFor(numbered(i)))), [false, false, true]);
  assert(numberedIndex(0).order.endsBefore(probeFor("")));
  assertThrows(() => order.remove(probeFor("absent")), InvariantError);
});

Deno.test("ascending keys fill their leaves, and an empty leaf is freed", () => {
  const { remove } = numberedIndex(2 * INDEX_LEAF_SLOTS);
  assertEquals([remove(0, 0), remove(0, INDEX_LEAF_SLOTS)], [2, 1]);
});

Deno.test("a leaf below its minimum merges with either neighbour if that fills at most 3/4", () => {
  const [full, min] = [INDEX_LEAF_SLOTS, INDEX_LEAF_SLOTS_MIN];
  for (const [small, large] of [[0, full], [full, 0]]) {
    for (const [largeCount, leaves] of [[3 * full / 4 - min + 1, 1], [3 * full / 4 - min + 2, 2]]) {
      const { remove } = numberedIndex(2 * full);
      remove(large + largeCount, large + full);
      assertEquals(remove(small + min, small + full), 2);
      assertEquals(remove(small, small + 1), leaves);
    }
  }
});
