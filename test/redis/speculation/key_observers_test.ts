// Tests the decorators that check and report the keys of a speculative command.

import { assertEquals, assertThrows } from "@std/assert";
import { Scope } from "../../../src/auth/mod.ts";
import { withScopeCheck, withWriteReports } from "../../../src/redis/speculation/key_observers.ts";
import { SpeculationError } from "../../../src/redis/speculation/speculation_error.ts";
import { createPrincipal, spy } from "../doubles.ts";

/** Returns a transaction that reports these accesses to its observer. */
function createTxn(...accesses: [key: string, writes: boolean][]) {
  const observe = (observer) => accesses.forEach((access) => observer(...access));
  return { observe, afterCommit: spy() };
}

Deno.test("a command fails if it leaves its scope, or runs after a revocation", () => {
  const reader = createPrincipal("read", { prefixes: ["a"] });
  const run = (current, ...accesses) =>
    withScopeCheck({ execute: () => 1 }, new Scope(reader, () => current), {}).execute(
      createTxn(...accesses),
    );
  assertEquals(run(reader, ["a", false]), 1);
  assertThrows(() => run(reader, ["a", true]), SpeculationError, "role write");
  assertThrows(() => run(reader, ["b", false]), SpeculationError, "these keys");
  assertThrows(() => run(undefined), SpeculationError, "removed or reduced");
});

Deno.test("a command is offloaded only if its submitter allows it and its token is valid", () => {
  for (
    const [isRevoked, isAllowed, expected] of [
      [false, true, true],
      [true, true, false],
      [false, false, false],
    ]
  ) {
    const { offload, caller } = withScopeCheck(
      { offload: { isAllowed: () => isAllowed } },
      { isRevoked },
      "caller",
    );
    assertEquals([offload.isAllowed(), caller], [expected, "caller"]);
  }
  assertEquals(withScopeCheck({}, {}, {}).offload, undefined);
});

Deno.test("the written keys are reported after the commit, with its revision", () => {
  const [report, txn] = [spy(), createTxn(["a", true], ["b", false], ["a", true])];
  assertEquals(
    [withWriteReports({ execute: () => 1 }, report).execute(txn), report.calls],
    [1, []],
  );
  txn.afterCommit.calls[0][0](5);
  assertEquals(report.calls, [["a", 5]]);
});
