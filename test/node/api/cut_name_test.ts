// Tests of the names of snapshots.

import { assertEquals } from "@std/assert";
import { formatCutName, parseCutHolders, parseCutOwner } from "../../../src/node/api/cut_name.ts";

const TAG = "0001020304050607";

Deno.test("a name holds its owner and its holders only if it has them", () => {
  const rows = [
    [undefined, undefined, "id"],
    [TAG, undefined, `id_${TAG}`],
    [undefined, 12, "id-x12"],
    [TAG, 12, `id-x12_${TAG}`],
  ];
  for (const [owner, holders, name] of rows) {
    assertEquals(formatCutName("id", owner, holders), name);
    assertEquals([parseCutOwner(name), parseCutHolders(name)], [owner, holders]);
  }
});
