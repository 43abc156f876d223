// The cluster recovers when one node gets four times slower under a steady load, or counts as slow.

import { assertEquals } from "@std/assert";
import { runOverload } from "../../overload/run.ts";
import { drawSchedule } from "../../schedule.ts";

async function playSlowNode(seed, kind, requiresHandover = false) {
  const drawn = drawSchedule(seed, { theme: "overload" });
  const overload = { ...drawn.options.overload, scene: "slow-node", kind, requiresHandover };
  const schedule = { ...drawn, options: { ...drawn.options, overload } };
  assertEquals((await runOverload(schedule, false)).failure, undefined);
}

const TXN_SEEDS = {
  "the node's backlog of entries hardly delays its ticks": 900486,
  "the SDK knows the node as a leader": 1,
  "retries and recoveries add to the backlog of the next leaders": 17,
};

for (const [name, seed] of Object.entries(TXN_SEEDS)) {
  Deno.test(`transactions recover from a slow node although ${name}`, () =>
    playSlowNode(seed, "txn"));
}

const PUT_SEEDS = {
  "a slow node beside a busy peer keeps its links and gives up its leaderships": 941314,
  "a lock survives a renewal that waits on a slow node": 124,
  "a slow leader that is late to read its followers' responses does not step down": 475,
  "a follower that is behind keeps its links before it counts as slow": 594,
  "a quiesced group keeps a leader whose node is late to respond to probes": 610,
  "a slow leader hands over although it reads acknowledgements seconds late": 747,
};

for (const [name, seed] of Object.entries(PUT_SEEDS)) {
  Deno.test(name, () => playSlowNode(seed, "put", /gives up|hands over/.test(name)));
}

Deno.test("a queue of transactions stalls no node when the only busy peer turns slow", async () => {
  assertEquals(
    (await runOverload(drawSchedule(954786, { theme: "overload" }), false)).failure,
    undefined,
  );
});
