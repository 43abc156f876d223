// Tests that the replay command printed for a failing seed can be run verbatim.

import { assertEquals } from "@std/assert";
import { replayLine } from "./campaign.ts";

Deno.test("replayLine() includes the flags that fixed options of the campaign", () => {
  assertEquals(replayLine(7, {}), "deno task sim --seed 7");
  assertEquals(
    replayLine(7, { nodes: 5, partitions: 1, rate: 50 }),
    "deno task sim --seed 7 --nodes 5 --partitions 1 --rate 50",
  );
});
