// Tests when the compactor starts, how much it scans, and where it moves records.

import { assert, assertEquals } from "@std/assert";
import { HEAP_WASTE_BYTES_MIN } from "../../../src/base/limits.ts";
import { Compactor } from "../../../src/store/records/compactor.ts";
import { RECORD_BYTES, SlottedHeap } from "./support.ts";

/** Returns a heap of 700 records, of which all but every `keepEvery`th are garbage. */
function setUp(keepEvery, stream = "changes") {
  const table = new SlottedHeap();
  const slots = table.add(700, stream);
  for (const slot of slots) if (slot % keepEvery > 0) table.remove(slot);
  const live = slots.filter((slot) => slot % keepEvery === 0);
  const before = live.map((slot) => table.addresses.get(slot));
  const countMoved = () => live.filter((slot, i) => table.addresses.get(slot) !== before[i]).length;
  return { table, live, countMoved, compactor: new Compactor(table.heap, table.addresses) };
}

Deno.test("compaction keeps every live record, and ends at the tolerated garbage", () => {
  for (const stream of ["changes", "resident"]) {
    const { table, live, compactor } = setUp(4, stream);
    const { heldBytes, liveBytes } = table.heap;
    assert(!compactor.compact(Infinity));
    assertEquals(live.map((slot) => table.revisionOf(slot)), live);
    assert(live.every((slot) => table.pageOf(slot).isResident === (stream === "resident")));
    assertEquals(
      [table.heap.liveBytes, table.heap.mostWasteful(HEAP_WASTE_BYTES_MIN)],
      [liveBytes, 0],
    );
    assert(table.heap.heldBytes < heldBytes);
  }
});

Deno.test("the scan ends at the end of a page that was pinned meanwhile", () => {
  const { table, live, compactor } = setUp(2);
  const before = live.map((slot) => table.addresses.get(slot));
  compactor.compact(RECORD_BYTES);
  table.heap.pin(before.find((address, i) => table.addresses.get(live[i]) !== address));
  assert(!compactor.compact(Infinity));
  assertEquals(live.map((slot) => table.revisionOf(slot)), live);
});
