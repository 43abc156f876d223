// Tests which recorded changes a restore applies.

import { assertEquals } from "@std/assert";
import { isLivePut } from "../../src/cli/backup/restore_point.ts";

Deno.test("a recorded waiter of a lock is restored only with an expiry", () => {
  const isRestored = (key: string, expiresAtMs?: number) =>
    isLivePut({ kind: "put", key, revision: 1, subIndex: 0, expiresAtMs }, 1000);
  const waiter = "{lock/leader}/0000000000000015/a";
  assertEquals([waiter, "plain"].map((key) => isRestored(key)), [false, true]);
  assertEquals([1000, 1001].map((expiresAtMs) => isRestored(waiter, expiresAtMs)), [false, true]);
});
