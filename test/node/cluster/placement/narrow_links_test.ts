// Tests of when a leader with a backlog resigns. `bursts_long_test.ts` has whole clusters.

import { assertEquals } from "@std/assert";
import { NarrowLinks } from "../../../../src/node/cluster/placement/narrow_links.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const VOTERS = ["a", "b", "c"].map((nodeId) => ({ nodeId }));
const ENTRY_BYTES = 5000;
const ENTRY_COUNT = 300;
const STEP_MS = 50;

/** Lets congested links commit a burst at an even pace. Returns when the leader resigns, if ever. */
function findResignationSeconds(burstMs) {
  const clock = new VirtualClock();
  let resignedSeconds;
  const core = { lastIndex: ENTRY_COUNT };
  const resign = () => resignedSeconds ??= Math.floor(clock.nowMs / 1000);
  const hosted = { kind: "data", partition: 0, replica: { isLeader: true, core, resign } };
  const links = new NarrowLinks({
    clock,
    nodeId: "a",
    log: { log() {} },
    hosting: { all: () => [hosted] },
    topology: { map: { members: VOTERS, partitions: [{ replicas: VOTERS }] }, member: () => ({}) },
    transport: { isCongested: (to) => to !== "a", isUsable: () => true, declareNarrow() {} },
    cpuPressure: { explainsDelay: () => false },
    linkCosts: { isDirect: () => true, listNarrow: () => [] },
    memberPolls: { isStalled: () => false },
  });
  for (; clock.nowMs < burstMs; clock.nowMs += STEP_MS) {
    core.committed = Math.floor(ENTRY_COUNT * clock.nowMs / burstMs);
    core.uncommittedBytes = (ENTRY_COUNT - core.committed) * ENTRY_BYTES;
    links.tick();
  }
  return resignedSeconds;
}

Deno.test("a leader stays while it drains a burst within the longest timeout of a request", () => {
  assertEquals([10_000, 55_000].map(findResignationSeconds), [undefined, undefined]);
});

Deno.test("a leader whose link needs minutes for the backlog resigns, although it commits", () => {
  assertEquals([90_000, 600_000].map(findResignationSeconds), [5, 5]);
});
