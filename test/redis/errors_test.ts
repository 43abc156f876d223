// Tests which Redis errors the failures of a node become.

import { assertEquals } from "@std/assert";
import { failureReply } from "../../src/redis/errors.ts";
import { failureOf } from "../http/fake_node.ts";

Deno.test("a failure's error code invites a retry only if nothing was applied", () => {
  for (
    const [code, expected] of [
      ["no-leader", "CLUSTERDOWN"],
      ["forbidden", "NOPERM"],
      ["disk-full", "MISCONF"],
      ["memory-full", "OOM"],
      ["overloaded", "TRYAGAIN"],
      ["stopping", "TRYAGAIN"],
      ["not-leader", "TRYAGAIN"],
      ["timeout", "TRYAGAIN"],
      ["read-too-large", "ERR"],
    ] as const
  ) {
    const failures = [failureOf(code), failureOf(code, "unknown")];
    assertEquals(failures.map((one) => failureReply(one).text.split(" ")[0]), [
      expected,
      "UNKNOWN",
    ]);
  }
});
