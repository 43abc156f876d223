// Tests which item types a snapshot has at each feature level.

import { assert, assertEquals } from "@std/assert";
import { Level, NEWEST_LEVEL } from "../../src/base/levels.ts";
import { countedItems, isCounted } from "../../src/store/snapshot_format.ts";
import { times } from "../support/arrays.ts";

Deno.test("item types are counted from exactly the level that introduced them", () => {
  const upTo = (last) => times(last - 1, (i) => i + 2).filter((item) => item !== 8);
  const rows = [
    [Level.Leases, 7, 11],
    [Level.Transactions, 11, 14],
    [Level.LargeCollections, 14, 15],
  ];
  for (const [level, before, from] of rows) {
    assertEquals([countedItems(level - 1), countedItems(level)], [upTo(before), upTo(from)]);
  }
  assert(!isCounted(16, NEWEST_LEVEL));
});
