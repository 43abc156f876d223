// Tests the order and the size of eviction steps.

import { assertEquals } from "@std/assert";
import { Evictor } from "../../../src/store/records/evictor.ts";
import { PER_PAGE, RECORD_BYTES, SlottedHeap } from "./support.ts";
import { times } from "../../support/arrays.ts";

/** Returns a heap with `count` records, and a step that spills those that `isSpilled` selects. */
function setUp(count, isSpilled = (_slot) => true) {
  const table = new SlottedHeap();
  table.add(count);
  const evictor = new Evictor(table.heap, table.addresses);
  const step = (records) => {
    const offered = [];
    const scannedBytes = evictor.evict(records * RECORD_BYTES, (address) => {
      const slot = table.heap.record(address).revision;
      offered.push(slot);
      if (isSpilled(slot)) table.remove(slot);
      return isSpilled(slot);
    });
    return [scannedBytes / RECORD_BYTES, offered];
  };
  return { table, step };
}

Deno.test("a record that stays hot moves to a resident page, and is not offered again", () => {
  const { table, step } = setUp(3, (slot) => slot !== 1);
  assertEquals([step(9), step(9)], [[3, [0, 1, 2]], [0, []]]);
  assertEquals([table.pageOf(1).isResident, table.revisionOf(1)], [true, 1]);
  assertEquals([table.heap.liveBytes, table.heap.pageCount], [RECORD_BYTES, 1]);
});

Deno.test("a step moves on from a scanned page that is still pinned", () => {
  const { table, step } = setUp(PER_PAGE + 1);
  step(1);
  table.heap.pin(table.addresses.get(1));
  assertEquals(step(99), [PER_PAGE, times(PER_PAGE, (i) => i + 1)]);
});
