// Tests of `--consistency`: a history is checked against exactly the requested weaker model.

import { assertEquals } from "@std/assert";
import type { Json } from "../../checker/mod.ts";
import {
  validateConsistencyModel,
  withConsistencyModel,
} from "../../chaos/workloads/weak_consistency.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";
import type { RecordedCall } from "../../chaos/workloads/types.ts";
import type { SystemNode } from "../../chaos/types.ts";

const NODES = [{ name: "n1" }, { name: "n2" }] as SystemNode[];

function runOf(promise: string) {
  return withConsistencyModel(findWorkload("register"), promise).start({
    keys: 1,
    nodes: () => NODES,
    random: () => 0.5,
    promisesApplied: false,
    hasIdempotency: false,
    now: () => 0,
  });
}

/**
 * Builds sequential calls: `[process, key, value]` is a put; `[process, key, "read", value]` a
 * read.
 */
function calls(...all: readonly (readonly [number, string, Json, Json?])[]): RecordedCall[] {
  return all.map(([process, key, value, read], i) => ({
    ...{
      process,
      client: process,
      node: "n1",
      attempts: 1,
      kind: value === "read" ? "read" : "write",
    },
    ...{ call: 2 * i, return: 2 * i + 1, atMs: 2 * i, doneMs: 2 * i + 1 },
    input: value === "read" ? { f: "get", key } : { f: "put", key, value },
    outcome: {
      type: "ok",
      output: value !== "read"
        ? {}
        : read === null
        ? { status: 404 }
        : { status: 200, value: read! },
    },
  }));
}

Deno.test("sequential: other clients may read a stale value, but the writer may not", () => {
  const violations = (...all: Parameters<typeof calls>) =>
    runOf("sequential").conclude!({ calls: calls(...all), faults: [], elections: [] }).violations;
  assertEquals(violations([1, "r0", 1], [2, "r0", "read", null]), []);
  assertEquals(violations([1, "r0", 1], [1, "r0", "read", null]).length, 1);
  assertEquals(violations([1, "r0", 1], [2, "r0", "read", 1], [2, "r0", "read", null]).length, 1);
});

/**
 * Writes 1 through `writers[0]` and then 2 through `writers[1]`, and reads `finals` on n1 and n2.
 * Returns whether the run has settled, and its violations.
 */
function checkEventual(writers: string[], finals: Json[], ...more: Parameters<typeof calls>) {
  const run = runOf("eventual");
  const reads = run.after();
  assertEquals(reads.map(({ at }) => at), [0, 1]);
  const history = calls(
    [1, "r0", 1],
    [2, "r0", 2],
    ...more,
    ...finals.map((value) => [4, "r0", "read", value] as const),
  );
  const finalCalls = history.slice(-finals.length);
  writers.forEach((node, i) => history[i].node = node);
  finalCalls.forEach((call, i) => {
    call.node = NODES[i % 2].name;
    run.saw(reads[i % 2], call.outcome);
  });
  const evidence = { calls: history, faults: [], finalFrom: finalCalls[0].call, isComplete: true };
  return [
    run.settled(evidence),
    ...run.conclude(evidence).violations.map(({ anomaly }) => anomaly),
  ];
}

Deno.test("eventual: nodes must converge on a value that was written", () => {
  const writers = ["n1", "n2"];
  assertEquals(checkEventual(writers, [1, 1], [3, "r0", "read", 2]), [true]);
  assertEquals(checkEventual(writers, [1, 2]), [false, "divergence"]);
  assertEquals(checkEventual(writers, [2, 2], [3, "r0", "read", 7]), [true, "value never written"]);
});

Deno.test("eventual: nodes that converge on a value that precedes a write have lost it", () => {
  assertEquals(checkEventual(["n1", "n1"], [1, 1]), [false, "lost write"]);
  assertEquals(checkEventual(["n1", "n2"], [null, null]), [false, "lost write"]);
  assertEquals(checkEventual(["n1", "n2"], [2, null, null, null]), [false, "lost write"]);
  assertEquals(checkEventual(["n1", "n1"], [1, 1, 2, 2]), [true]);
});

Deno.test("a consistency model that the workload cannot check is rejected", () => {
  assertEquals(validateConsistencyModel("txn", "snapshot-isolation"), undefined);
  assertEquals(validateConsistencyModel("list-append", "PL-3"), undefined);
  assertEquals(typeof validateConsistencyModel("txn", "eventual"), "string");
  assertEquals(typeof validateConsistencyModel("bank", "serializable"), "string");
  assertEquals(typeof validateConsistencyModel("register", "good"), "string");
});
