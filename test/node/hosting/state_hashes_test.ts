// Tests of how a data replica's state hash is computed in steps.

import { assertEquals, assertRejects } from "@std/assert";
import { STATE_HASH_STEPS_AT_ONCE } from "../../../src/base/limits.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { stateHashes } from "../../../src/node/hosting/state_hashes.ts";
import { ValueReadError } from "../../../src/values/mod.ts";
import { peek } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function startHash(steps) {
  const clock = new VirtualClock();
  const hosted = {
    kind: "data",
    partition: 1,
    replica: { serving: true, appliedIndex: 0 },
    data: { appliedIndex: 5 },
    machine: { stateHashSteps: () => steps },
    tier: { fetchSteps: (own) => own },
  };
  const sources = { nodeId: "a", clock, hosting: { get: () => hosted } };
  const hash = (applied) => stateHashes(sources, { partition: 1, applied }, { timeoutMs: 10 });
  return { clock, hosted, hash };
}

Deno.test("hashing yields to the event loop after a fixed number of steps", async () => {
  for (const count of [STATE_HASH_STEPS_AT_ONCE - 1, STATE_HASH_STEPS_AT_ONCE]) {
    let left = count;
    const { clock, hash } = startHash({ next: () => ({ done: left-- === 0, value: "hash" }) });
    const response = hash(5);
    assertEquals(await peek(response) === "pending", count === STATE_HASH_STEPS_AT_ONCE);
    await clock.advance();
    assertEquals((await peek(response)).partitions, [{ partition: 1, applied: 5, hash: "hash" }]);
  }
});

Deno.test("hashing reports an unreadable value, and throws any other error", async () => {
  const failing = (error) => startHash({ next: () => Promise.reject(error) }).hash(0);
  const damage = new ValueReadError("damaged", "bad checksum");
  assertEquals(await failing(damage), failure("unavailable", "none", damage.message));
  await assertRejects(() => failing(new RangeError()), RangeError);
});
