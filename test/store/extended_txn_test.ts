// Tests when the outcome of an evaluation ahead is computed and used.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { txnLimits } from "../../src/store/commands/limits.ts";
import { evaluateAhead, evaluateTxn } from "../../src/store/extended_txn.ts";
import { PartitionState } from "../../src/store/state.ts";
import { existsIs, putOf, txn } from "./builders.ts";
import { FILED, spilled } from "./cold/fixtures.ts";
import { put } from "./support.ts";

const command = txn([putOf("a"), putOf("b"), putOf("c")], [existsIs("x", false)]);
const planned = { command, timeMs: 7, level: Level.Tiering, ttlDelayMs: 2 };
const countSteps = (state, plan = planned) => [...evaluateAhead(state, plan, 2)].length;

Deno.test("an evaluation ahead proceeds in steps, and leaves the state as it was between them", () => {
  const state = new PartitionState();
  const seen = Array.from(
    evaluateAhead(state, planned, 2),
    () => [state.index, state.timeMs, state.level],
  );
  assertEquals([seen, state.records.size], [[[0, 0, 1], [0, 0, 1]], 0]);
  assertEquals(state.evaluatedAhead.outcome.result.revision, 1);
});

Deno.test("its outcome is used only for the transaction and the state that it has assumed", () => {
  const isUsed = (changes, applied = command, ttlDelayMs = 2) => {
    const state = new PartitionState();
    countSteps(state);
    Object.assign(state, { index: 1, timeMs: 7, level: Level.Tiering }, changes);
    return evaluateTxn(state, applied, txnLimits(), ttlDelayMs) === state.evaluatedAhead.outcome;
  };
  assert(isUsed({}, { ...command }));
  for (
    const changes of [{ index: 2 }, { timeMs: 8 }, { stepsMs: 1 }, { level: Level.Reservations }]
  ) {
    assert(!isUsed(changes), JSON.stringify(changes));
  }
  assert(!isUsed({}, { ...command, then: [...command.then] }));
  assert(!isUsed({}, { ...command, compares: [] }));
  assert(!isUsed({}, command, 3));
});

Deno.test("nothing is evaluated ahead in format 1, with cold values, or if a lease ends first", () => {
  assertEquals(
    countSteps(new PartitionState(), { ...planned, command: { ...command, limits: undefined } }),
    0,
  );
  const stepsWithCold = (value) =>
    countSteps(new PartitionState(spilled(put("k", value)).store.freeze()));
  assertEquals(["inline", FILED].map(stepsWithCold), [2, 0]);
  const stepsWithLease = (endMs) => {
    const state = Object.assign(new PartitionState(), { stepsMs: 3 });
    state.leases.set({ id: 1, key: "name", ttlMs: 1, endMs });
    return countSteps(state);
  };
  assertEquals([6, 7].map(stepsWithLease), [0, 2]);
});
