// Plays one fixed scene of the theme `degraded-link` for each of its checks, because the long
// suite's few random seeds need not draw them all.

import { assertEquals } from "@std/assert";
import { drawSchedule } from "../../schedule.ts";
import { runDegradedLink } from "./run.ts";

const LOAD = { replication: 3, roundTripMs: 30, writesPerSecond: 10, valueBytes: 48 * 1024 };
const CASES = {
  "calls succeed again after the link of the leader has collapsed": {
    kind: "collapse",
    isLeader: true,
    share: 0.3,
    isUplinkOnly: true,
  },
  "a burst on equal links is stored, and deposes no leader": {
    kind: "burst",
    durationMs: 20_000,
    valueBytes: 10_240,
    resends: false,
  },
  "a burst that its client repeats through other nodes is stored, and the lead comes to rest": {
    kind: "burst",
    durationMs: 9000,
    valueBytes: 2048,
    resends: true,
  },
  "a read replica keeps up while other traffic fills a buffer on its path": {
    kind: "foreign-delay",
    delayMs: 400,
    fillMs: 6000,
  },
};

for (const [name, scene] of Object.entries(CASES)) {
  Deno.test(name, async () => {
    const schedule = drawSchedule(1, { theme: "degraded-link" });
    const degradedLink = { ...LOAD, scenes: [scene] };
    const cluster = { nodes: 3, partitions: 8, gathersLeaders: true };
    const options = { ...schedule.options, ...cluster, degradedLink };
    assertEquals((await runDegradedLink({ ...schedule, options }, false)).failure, undefined);
  });
}
