// Tests of the node's request counters.

import { assertEquals } from "@std/assert";
import { NodeMetrics } from "../../src/node/metrics.ts";

Deno.test("responses are timed by operation and counted by status", () => {
  const meters = new NodeMetrics();
  for (const status of [200, 404, 200]) meters.recordResponse("get", status, 250);
  assertEquals([meters.requests.get.sumSeconds, meters.requests.put.count], [0.75, 0]);
  assertEquals([...meters.responseCounts.get("get")], [[200, 2], [404, 1]]);
});

Deno.test("rejected requests are counted by reason", () => {
  const meters = new NodeMetrics();
  for (const reason of ["forbidden", "rate", "forbidden"]) meters.refused(reason);
  assertEquals([...meters.turnedAway], [["forbidden", 2], ["rate", 1]]);
});
