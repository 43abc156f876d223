// Tests for `checkApplied`, which requires the reported log order to be a linearization.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import * as fc from "fast-check";
import { IS_FULL_SCALE, scale } from "../../test/support/scale.ts";
import { check, checkApplied, kv, type Operation } from "../mod.ts";

const put = (
  process: number,
  call: number,
  end: number | undefined,
  value: number,
  applied?: number,
): Operation => ({
  process,
  call,
  return: end,
  input: { f: "put", key: "k", value },
  output: {},
  ...(applied === undefined ? {} : { applied }),
});

const get = (
  process: number,
  call: number,
  end: number,
  value: number,
  applied: number,
): Operation => ({
  process,
  call,
  return: end,
  input: { f: "get", key: "k" },
  output: { status: 200, value },
  applied,
});

Deno.test("checkApplied() accepts an order that is a linearization", () => {
  const history = [
    put(1, 0, 9, 1, 4),
    put(2, 1, 8, 2, 5),
    get(3, 10, 11, 2, 5),
    get(3, 12, 13, 2, 5),
  ];
  assertEquals(checkApplied(history, kv()).verdict, "linearizable");
});

Deno.test("checkApplied() rejects an invalid applied order even if another order is a linearization", () => {
  const history = [put(1, 0, 9, 1, 4), put(2, 1, 8, 2, 5), get(3, 10, 11, 1, 5)];
  assertEquals(check(history, kv()).verdict, "linearizable");
  const { verdict, counterexample } = checkApplied(history, kv());
  assertEquals(verdict, "illegal");
  assertStringIncludes(counterexample!.explanation, "not a linearization, though another is");
});

Deno.test("checkApplied() rejects positions that contradict real-time order", () => {
  const history = [put(1, 0, 1, 1, 7), put(2, 2, 3, 2, 6)];
  assertEquals(check(history, kv()).verdict, "linearizable");
  assertStringIncludes(
    checkApplied(history, kv()).counterexample!.explanation,
    "applied at 7, after 6",
  );
});

Deno.test("checkApplied() inserts operations of unknown outcome where they are needed", () => {
  const history = [
    put(1, 0, 1, 1, 4),
    put(2, 2, undefined, 2),
    get(3, 3, 4, 2, 6),
    get(4, 3, 5, 1, 4),
  ];
  assertEquals(checkApplied(history, kv()).verdict, "linearizable");
  const early = [put(1, 0, 1, 1, 4), get(3, 2, 3, 2, 6), put(2, 4, undefined, 2)];
  assertEquals(checkApplied(early, kv()).verdict, "illegal");
});

Deno.test("check() accepts every history that checkApplied() accepts", async () => {
  const operation = fc.record({
    call: fc.nat(12),
    length: fc.integer({ min: 1, max: 6 }),
    value: fc.nat(2),
    kind: fc.constantFrom("put", "get", "unknown"),
    late: fc.nat(3),
  });
  const seen = { linearizable: 0, illegal: 0 };
  await fc.assert(
    fc.property(fc.array(operation, { minLength: 2, maxLength: 7 }), (drawn) => {
      const history = drawn.map(({ call, length, value, kind, late }, process) => {
        if (kind === "unknown") return put(process, call, undefined, value);
        const make = kind === "put" ? put : get;
        return make(process, call, call + length, value, call + late);
      });
      const { verdict } = checkApplied(history, kv());
      if (verdict === "linearizable") assertEquals(check(history, kv()).verdict, verdict);
      seen[verdict as "illegal"]++;
    }),
    { seed: 7, numRuns: scale(300, 3000) },
  );
  if (!IS_FULL_SCALE) return;
  assert(seen.linearizable > 50 && seen.illegal > 50, JSON.stringify(seen));
});
