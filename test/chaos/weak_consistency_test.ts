// Tests of `--consistency`: a history is checked against exactly the requested weaker model.

import { assertEquals } from "@std/assert";
import type { Json } from "../../checker/mod.ts";
import {
  validateConsistencyModel,
  withConsistencyModel,
} from "../../chaos/workloads/weak_consistency.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";
import type { Call, RecordedCall } from "../../chaos/workloads/types.ts";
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

Deno.test("eventual: nodes must converge on a value that was written", () => {
  const check = (first: Json, second: Json, ...more: Parameters<typeof calls>) => {
    const run = runOf("eventual");
    const finals = run.after();
    assertEquals(finals.map(({ at }) => at), [0, 1]);
    const read = (call: Call, value: Json) =>
      run.saw(call, {
        type: "ok",
        output: value === null ? { status: 404 } : { status: 200, value },
      });
    read(finals[0]!, first);
    read(finals[1]!, second);
    const { violations } = run.conclude!({
      calls: calls([1, "r0", 1], [2, "r0", 2], ...more),
      faults: [],
      elections: [],
      isComplete: true,
    });
    return [run.settled!(), ...violations.map(({ message }) => message)];
  };
  assertEquals(check(1, 1, [3, "r0", "read", 2]), [true]);
  assertEquals(check(1, 2), [false, "nodes never converged on r0: n1 1, n2 2"]);
  assertEquals(check(null, null), [true, "r0 had acknowledged writes, but no node has a value"]);
  assertEquals(check(2, 2, [3, "r0", "read", 7]), [
    true,
    "r0 was read as 7, which no client wrote",
  ]);
});

Deno.test("a consistency model that the workload cannot check is rejected", () => {
  assertEquals(validateConsistencyModel("txn", "snapshot-isolation"), undefined);
  assertEquals(validateConsistencyModel("list-append", "PL-3"), undefined);
  assertEquals(typeof validateConsistencyModel("txn", "eventual"), "string");
  assertEquals(typeof validateConsistencyModel("bank", "serializable"), "string");
  assertEquals(typeof validateConsistencyModel("register", "good"), "string");
});
