// Tests that the final reads must account for every acknowledged write, under any isolation level.

import { assertEquals } from "@std/assert";
import { seededRandom } from "../../chaos/base/random.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";

function start(workload, variant) {
  return findWorkload(workload, variant).start({
    ...{ keys: 1, nodes: () => [], random: seededRandom(1), now: () => 0 },
    ...{ promisesApplied: false, hasIdempotency: false },
  });
}

/** Builds sequential calls from `[node, input, output]`. Those of `final` are the final reads. */
function record(driven, final, faults = []) {
  const calls = [...driven, ...final].map(([node, input, output], i) => ({
    ...{ process: i, node, kind: "txn", input, attempts: 1, outcome: { type: "ok", output } },
    ...{ call: 2 * i, return: 2 * i + 1, atMs: i, doneMs: i },
  }));
  return { calls, faults, elections: [], finalFrom: 2 * driven.length, isComplete: true };
}

const txn = (node, ...steps) => [node, { f: "txn", value: steps }, steps];
const listAnomalies = (run, evidence) =>
  run.conclude(evidence).violations.map(({ anomaly }) => anomaly);

for (const isNative of [true, false]) {
  Deno.test(`a missing ${isNative ? "native" : "emulated"} append is a lost write`, () => {
    const run = start("list-append", { consistency: "serializable", isNative });
    const appends = [txn("n1", ["append", "a", 1]), txn("n2", ["append", "a", 2])];
    const [stale, fresh] = [txn("n1", ["r", "a", [1]]), txn("n2", ["r", "a", [1, 2]])];
    const [lost, late] = [record(appends, [stale]), record(appends, [stale, fresh])];
    assertEquals([listAnomalies(run, lost), run.settled(lost)], [["lost write"], false]);
    assertEquals([listAnomalies(run, late), run.settled(late)], [[], true]);
    assertEquals(listAnomalies(run, { ...lost, isComplete: false }), []);
  });
}

Deno.test("a register's write is lost only if the final value certainly precedes it", () => {
  const run = start("txn", { consistency: "read-committed", isNative: true });
  const isLost = (second, value, faults) => {
    const evidence = record(
      [txn("n1", ["w", "a", 1]), second],
      [txn("n1", ["r", "a", value])],
      faults,
    );
    return listAnomalies(run, evidence).includes("lost write");
  };
  const [here, elsewhere] = [txn("n1", ["w", "a", 2]), txn("n2", ["w", "a", 2])];
  assertEquals(
    [isLost(here, 1), isLost(elsewhere, null), isLost(txn("n2", ["r", "a", 1], ["w", "a", 2]), 1)],
    [true, true, true],
  );
  assertEquals(
    [isLost(here, 2), isLost(elsewhere, 1), isLost(here, 1, [{ kind: "clock-jump" }])],
    [false, false, false],
  );
});

Deno.test("a sequentially consistent register may not forget its writes", () => {
  const evidence = record(
    [["n1", { f: "put", key: "r0", value: 1 }, {}]],
    [["n1", { f: "get", key: "r0" }, { status: 404 }]],
  );
  const run = start("register", { consistency: "sequential" });
  assertEquals(listAnomalies(run, evidence), ["lost write"]);
});

Deno.test("the final reads of durability cover every key that was written", () => {
  const run = start("durability");
  const listKeys = (calls) => new Set(calls.map(({ input }) => input.key));
  assertEquals(listKeys(Array.from({ length: 3000 }, () => run.next(0))), listKeys(run.after()));
});
