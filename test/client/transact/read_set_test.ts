// Tests the read set of a run and the comparisons that validate it.

import { assertEquals } from "@std/assert";
import { ABSENT, ReadSet } from "../../../src/client/transact/read_set.ts";

Deno.test("a read set detects a changed key and a key that appeared in a listed range", () => {
  const reads = new ReadSet();
  const added = [1, 2, 1].map((revision) => reads.add("b", { revision }));
  reads.addRange({ start: "a", end: "c" });
  assertEquals([added, reads.add("a", { revision: 1 })], [[true, false, true], false]);
  assertEquals([reads.get("a"), reads.get("c"), reads.keyCount], [ABSENT, undefined, 1]);
});

Deno.test("a read set compares each key's first revision and each merged range", () => {
  const reads = new ReadSet();
  reads.add("b", { revision: 1 });
  reads.add("b", { revision: 2 });
  reads.add("\xff", ABSENT);
  for (const [start, end] of ["ac", "cd", "xy"]) reads.addRange({ start, end });
  assertEquals([reads.add("a", ABSENT), reads.keyCount, reads.rangeCount], [true, 2, 2]);
  assertEquals(reads.compares(), [
    { key: "b", revision: 1 },
    { key64: "_w", revision: 0 },
    { start64: "YQ", end64: "ZA", others: false },
    { start64: "eA", end64: "eQ", others: false },
  ]);
});
