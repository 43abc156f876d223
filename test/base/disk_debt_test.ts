// Tests the disk space that replicas need beyond their own size.

import { assertEquals } from "@std/assert";
import { measureDebtBytes } from "../../src/base/disk_debt.ts";

Deno.test("a node's debt is the size of its largest replica", () => {
  assertEquals([measureDebtBytes([]), measureDebtBytes([10, 300, 20])], [0, 300]);
});
