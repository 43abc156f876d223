// Tests that reads which one ReadIndex releases copy few large values in each turn.

import { assertEquals } from "@std/assert";
import { READ_BYTES_PER_TURN_MAX } from "../../../src/base/limits.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { LinearizableReader } from "../../../src/node/serving/linearizable_reader.ts";
import { ReadPacer } from "../../../src/node/serving/read_pacer.ts";

/** Starts reads of these sizes at once. `outcomes` lists those that have ended. */
function startReads(sizesBytes) {
  const turns = [];
  const pacer = new ReadPacer({ defer: (next) => turns.push(next) }, new MemoryLedger());
  const replica = { serving: true, read: (_, onOutcome) => onOutcome("ready") };
  const reader = new LinearizableReader({ replica, store: {}, appliedIndex: 1 }, {}, {}, pacer);
  const outcomes = [];
  for (const sizeBytes of sizesBytes) {
    const read = () => (pacer.count(sizeBytes), { ok: true });
    reader.serve(Infinity, read, ({ code = "ok" }) => outcomes.push(code));
  }
  return { replica, outcomes, nextTurn: () => (turns.shift()?.(), outcomes.length) };
}

Deno.test("large reads take turns, and small ones do not", () => {
  const { outcomes, nextTurn } = startReads(Array(5).fill(READ_BYTES_PER_TURN_MAX / 2));
  assertEquals([outcomes.length, nextTurn(), nextTurn()], [2, 4, 5]);
  assertEquals(startReads(Array(1000).fill(64 * 1024)).outcomes.length, 1000);
});

Deno.test("a postponed read fails if its replica has stopped serving", () => {
  const { replica, outcomes, nextTurn } = startReads([READ_BYTES_PER_TURN_MAX, 1]);
  replica.serving = false;
  nextTurn();
  assertEquals(outcomes, ["ok", "not-leader"]);
});
