// Tests of whether a local replica satisfies the bounds of a stale read.

import { assertEquals } from "@std/assert";
import { StaleReads } from "../../../src/node/routing/stale_reads.ts";
import { createStub } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createReads() {
  const clock = new VirtualClock();
  const fetchAppliedIndex = createStub();
  const reads = new StaleReads(clock, { fetchAppliedIndex });
  const replica = {
    notices: { noteRead() {} },
    id: 1,
    serving: true,
    admitted: true,
  };
  const within = (bounds) => reads.within({ partition: 1, replica, data }, bounds);
  const data = { appliedIndex: 5 };
  return { clock, probe: fetchAppliedIndex, reads, replica, within };
}

Deno.test("a stale read needs a serving, admitted replica that has applied enough", () => {
  const { within, probe } = createReads();
  assertEquals(within({ minApplied: 5 }), { ageMs: undefined });
  assertEquals([within({ minApplied: 6 }), probe.open()], [undefined, []]);
  for (const flag of ["serving", "admitted"]) {
    const { replica, within } = createReads();
    replica[flag] = false;
    assertEquals(within({}), undefined);
  }
});

Deno.test("a staleness bound holds up to its exact age, and ticks renew the proof", async () => {
  const { clock, probe, reads, within } = createReads();
  assertEquals(within({ maxStalenessMs: 90 }), undefined);
  await probe.answer(5);
  clock.nowMs = 90;
  reads.tick();
  assertEquals(probe.open(), [[1]]);
  assertEquals([within({ maxStalenessMs: 90 }), within({})], [{ ageMs: 90 }, { ageMs: 90 }]);
  assertEquals(within({ maxStalenessMs: 89 }), undefined);
});

Deno.test("a new replica does not inherit the freshness of its predecessor", async () => {
  const { probe, replica, within } = createReads();
  within({ maxStalenessMs: 90 });
  await probe.answer(5);
  replica.id = 2;
  assertEquals([within({}), within({ maxStalenessMs: 90 })], [{ ageMs: undefined }, undefined]);
});
