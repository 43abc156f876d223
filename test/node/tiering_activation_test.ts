// Tests of turning tiering on: the budget, the wait for the feature level, and the advice in errors.

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { MemoryGuard } from "../../src/node/pressure/memory_guard.ts";
import { Activation } from "../../src/node/hosting/tiering/activation.ts";
import { deriveBudgetBytes } from "../../src/node/hosting/tiering/memory_budget.ts";
import { encodeEnvelope } from "../../src/store/mod.ts";
import { MemoryLedger } from "../../src/node/memory_ledger.ts";

const MiB = 1024 * 1024;

function createActivation(isConfigured) {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const events = [];
  const log = { log: (_level, _message, { event }) => events.push(event) };
  const activation = new Activation(clock, log, isConfigured);
  const observe = (level, nowMs) => {
    clock.nowMs = nowMs;
    activation.observeLevel(level);
    return activation.state;
  };
  return { activation, clock, log, events, observe };
}

Deno.test("a raised feature level does not turn tiering on", () => {
  const { observe, events } = createActivation(false);
  assertEquals(
    [observe(1, 0), observe(1, 60_000), observe(Level.Tiering, 70_000)],
    ["off", "off", "off"],
  );
  assertEquals(events, []);
});

Deno.test("a node warns once while the feature level is too low for tiering", () => {
  const { observe, events } = createActivation(true);
  assertEquals(observe(Level.Tiering - 1, 0), "waiting");
  assertEquals(events, []);
  observe(Level.Tiering - 1, 6_000);
  observe(Level.Tiering - 1, 60_000);
  assertEquals(observe(Level.Tiering, 61_000), "on");
  observe(Level.Tiering, 62_000);
  assertEquals(events, ["tiering.level_too_low", "tiering.on"]);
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
    observe(level, 0);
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
  assertMatch(detailOf(false, Level.Tiering), /start it with --tiering/);
  assertMatch(detailOf(true, Level.Tiering - 1), /raise the feature level/);
  assertNotMatch(detailOf(true, Level.Tiering), /--tiering/);
});
