// Tests of turning tiering on: the budget, the wait for the feature level, and the advice in errors.

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { SERVING_FLOOR } from "../../src/base/levels.ts";
import { MemoryGuard } from "../../src/node/pressure/memory_guard.ts";
import { Activation } from "../../src/node/hosting/tiering/activation.ts";
import { deriveBudgetBytes } from "../../src/node/hosting/tiering/memory_budget.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";

const MiB = 1024 * 1024;

function createActivation(isConfigured) {
  const clock = { monotonicMs: () => 0 };
  const events = [];
  const log = { log: (_level, _message, { event }) => events.push(event) };
  const activation = new Activation(log, isConfigured);
  const observe = (level) => {
    activation.observeLevel(level);
    return activation.state;
  };
  return { activation, clock, log, events, observe };
}

Deno.test("a raised feature level does not turn tiering on", () => {
  const { observe, events } = createActivation(false);
  assertEquals(
    [observe(1), observe(SERVING_FLOOR)],
    ["off", "off"],
  );
  assertEquals(events, []);
});

Deno.test("the budget grows with the memory limit and leaves room below it", () => {
  let previous = 0;
  for (let limit = 128 * MiB; limit < 2 ** 40; limit *= 1.25) {
    const budget = deriveBudgetBytes(limit);
    assert(budget > previous && budget < 0.75 * limit, `${budget} of ${limit}`);
    previous = budget;
  }
});

Deno.test("memory-full names --tiering unless it is in effect", () => {
  const command = { kind: "put", key: "k", value: new Uint8Array(100), contentType: "a/b" };
  const detailOf = (isConfigured, level) => {
    const { activation, clock, log, observe } = createActivation(isConfigured);
    observe(level);
    const guard = new MemoryGuard({
      clock,
      log,
      process: { memoryBytes: () => 2000 },
      ledger: new MemoryLedger(1000),
      hosting: { stores: () => [], tiering: { activation } },
      hasFullFollower: () => false,
      makeRoom: () => {},
    });
    return guard.checkAdmission(1, encodeEnvelope({ timeMs: 0, command })).detail;
  };
  assertMatch(detailOf(false, SERVING_FLOOR), /start it with --tiering/);
  assertMatch(detailOf(true, SERVING_FLOOR - 1), /raise the feature level/);
  assertNotMatch(detailOf(true, SERVING_FLOOR), /--tiering/);
});
