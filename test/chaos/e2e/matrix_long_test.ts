// Runs a sample of the matrix of verdicts. The stores mostly wait, so they run side by side.
// `deno task chaos:matrix` runs all cells.

import { assertEquals } from "@std/assert";
import { runCell } from "../matrix/matrix.ts";

const SAMPLE = [
  ...["single/stuck-key", "single/unreadable-key", "standby/handovers", "sharded/dead-node"],
  ...[
    "raft/correct",
    "gossip/lost-write",
    "gossip/slow-repair",
    "sharded/own-range",
    "workload/late-request",
    "workload/retry-behind-a-read",
  ],
];

Deno.test("no correct store of the sample is accused, and no broken one holds", async () => {
  const results = await Promise.all(SAMPLE.map((cell) => runCell(cell, 1)));
  assertEquals(results.filter(({ isRight }) => !isRight).map(({ line }) => line), []);
});
