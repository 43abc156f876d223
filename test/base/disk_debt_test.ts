// Tests the disk space that replicas need beyond their own size.

import { assertEquals } from "@std/assert";
import { measureDebtBytes, measureReplicaCostBytes } from "../../src/base/disk_debt.ts";

Deno.test("a node's debt is the size of its largest replica", () => {
  assertEquals([measureDebtBytes([]), measureDebtBytes([10, 300, 20])], [0, 300]);
});

Deno.test("a replica costs more than its size only if it becomes the largest on its node", () => {
  assertEquals(measureReplicaCostBytes([300], 10), 10);
  assertEquals(measureReplicaCostBytes([300], 400), 500);
  assertEquals(measureReplicaCostBytes([], 400), 800);
});
