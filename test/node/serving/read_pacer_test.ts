// Tests that reads which one ReadIndex releases copy few large values in each turn.

import { assertEquals } from "@std/assert";
import { READ_BYTES_PER_TURN_MAX } from "../../../src/base/limits.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { LinearizableReader } from "../../../src/node/serving/linearizable_reader.ts";
import { ReadPacer } from "../../../src/node/serving/read_pacer.ts";
import { scopeKey } from "../../../src/node/serving/read_scope.ts";

/** Starts concurrent reads of these sizes. `outcomes` lists the finished reads. */
function startReads(sizesBytes) {
  const turns = [];
  const pacer = new ReadPacer({ defer: (next) => turns.push(next) }, new MemoryLedger());
  const replica = { serving: true, read: (_, onOutcome) => onOutcome("ready") };
  const store = { mayReachSize: (key, sizeBytes) => Number(key) >= sizeBytes };
  const partition = { replica, store, appliedIndex: 1 };
  const reader = new LinearizableReader(partition, {}, {}, pacer);
  const outcomes = [];
  for (const sizeBytes of sizesBytes) {
    const read = () => (pacer.count(sizeBytes), { ok: true });
    const done = ({ code = "ok" }) => outcomes.push(code);
    reader.serve(Infinity, read, done, undefined, [], scopeKey(`${sizeBytes}`));
  }
  return { replica, outcomes, nextTurn: () => (turns.shift()?.(), outcomes.length) };
}

Deno.test("large reads take turns, and small ones do not", () => {
  const { outcomes, nextTurn } = startReads(Array(5).fill(READ_BYTES_PER_TURN_MAX / 2));
  assertEquals([outcomes.length, nextTurn(), nextTurn()], [2, 4, 5]);
  assertEquals(startReads(Array(2000).fill(4096)).outcomes.length, 2000);
});

Deno.test("a small read does not wait behind large ones", () => {
  const { outcomes } = startReads([...Array(3).fill(READ_BYTES_PER_TURN_MAX), 100]);
  assertEquals(outcomes.length, 2);
});

Deno.test("a postponed read fails if its replica has stopped serving", () => {
  const { replica, outcomes, nextTurn } = startReads(Array(2).fill(READ_BYTES_PER_TURN_MAX));
  replica.serving = false;
  nextTurn();
  assertEquals(outcomes, ["ok", "not-leader"]);
});
