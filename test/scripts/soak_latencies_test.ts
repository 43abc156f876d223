// Tests the verdict of `bench soak --against`.

import { assertEquals } from "@std/assert";
import { compareParts, summarizeParts } from "../../scripts/bench/soak/latencies.ts";

/** Compares two lists of arrivals. A number is a latency, and a text is an immediate error. */
function judge(own, other) {
  const toArrival = (one) =>
    typeof one === "number"
      ? { part: "locks", latencyMs: one }
      : { part: "locks", latencyMs: 1, error: one };
  return compareParts(...[own, other].map((all) => summarizeParts(all.map(toArrival)))).regressions;
}

Deno.test("a doubled median is a regression, and one slow arrival is not", () => {
  assertEquals(judge([10, 11, 900], [10, 10, 10]), []);
  assertEquals(judge([20, 20, 20], [10, 10, 10]), [
    "locks: the median is 2.0 times the other version's",
  ]);
});

Deno.test("one error fails this version, and the other version's quick errors do not", () => {
  assertEquals(judge([10, 10, "503"], [10, 10, 10]), ["locks: 1 errors, such as 503"]);
  assertEquals(judge([10, 10, 10], ["503", "503", 10]), []);
});
