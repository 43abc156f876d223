// Tests the statuses of failures, which decide whether a Deno KV client retries.

import { assertEquals } from "@std/assert";
import { toKvConnectError } from "../../src/kv_connect/errors.ts";

Deno.test("only a failure that was not applied and may pass gets a status that is retried", () => {
  const rows = [
    ["no-leader", "none", 503, "Not applied: why"],
    ["forbidden", "none", 403, "why"],
    ...["feature-level", "conflict", "read-too-large", "value-damaged"].map((
      code,
    ) => [code, "none", 400, "Not applied: why"]),
    [
      "forbidden",
      "unknown",
      409,
      "The outcome of this write is unknown: why. Read before you retry it",
    ],
  ];
  for (const [code, outcome, ...expected] of rows) {
    const { status, message, name } = toKvConnectError({ code, outcome, detail: "why" });
    assertEquals([status, message, name], [...expected, "Refusal"]);
  }
});
