// Tests that the waits of a run follow the slowest start or failover of its system.

import { assert, assertEquals } from "@std/assert";
import { Patience } from "../../chaos/run/patience.ts";
import { findTraits } from "../../chaos/systems/capabilities.ts";

const create = (startMs, faults, options = {}, system = "./store.ts") =>
  new Patience({ recoveryMs: 15_000, ...options }, findTraits(system), startMs, faults);

Deno.test("every wait outlasts a slow failover that the run has seen", () => {
  const { failoverMs, recoveryMs, pauseMs, electionMs } = create(100, [
    { failover: true, failoverMs: 19_000 },
  ]);
  assert(Math.min(failoverMs, recoveryMs, pauseMs, electionMs) > 30_000);
});

Deno.test("a system that was slow to start gets more time to recover", () => {
  assert(create(30_000, []).recoveryMs > 2 * create(100, []).recoveryMs);
});

Deno.test("only a system that may have a fixed primary gets a shorter wait after no failover", () => {
  const { failoverMs } = create(100, []);
  assert(failoverMs > 12_000);
  assert(create(100, [{ failover: false }]).failoverMs < failoverMs / 2);
  assertEquals(create(100, [{ failover: false }], {}, "etcd").failoverMs, failoverMs);
});

Deno.test("a wait that the user has turned off stays off", () => {
  const patience = create(9000, [], { faultMs: [1, 1], recoveryMs: 0 });
  assertEquals([patience.failoverMs, patience.pauseMs], [0, 0]);
});
