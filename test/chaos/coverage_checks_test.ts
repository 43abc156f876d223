// Tests of the coverage check for unexpected node exits: only a disk fault may cause one.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { checkCoverage, describeOutages } from "../../chaos/check/coverage_checks.ts";
import type { Fault, NodeExit } from "../../chaos/types.ts";

function endGate(reasons: readonly string[], faults: readonly Fault[] = []) {
  const ends = reasons.map((reason): NodeExit => ({ node: "n1", atMs: 0, code: 70, reason }));
  const gates = checkCoverage({
    calls: [],
    kinds: [],
    faults,
    ends,
    nemeses: [],
    elections: 0,
    snapshotsSent: 0,
    expect: [],
  });
  return gates.find(({ name }) => name.startsWith("no node exited unexpectedly"));
}

Deno.test("a node exit that no disk fault explains fails the coverage check", () => {
  const injected = '{"level":"error","message":"fatal: Cannot sync the log: error (injected)"}';
  const full = "pontoon: Cannot write wal/new.tmp: no space left on device (quota)";
  const broken = '{"level":"error","message":"fatal: assertion failed: commit runs back"}';
  assertEquals(endGate([]), undefined);
  assertEquals(endGate([injected, full])?.passed, true);
  const fault = { kind: "full-disk", atMs: 0, untilMs: 1, bit: true, detail: "" };
  assertEquals(endGate(["out of space"], [{ ...fault, targets: ["n1"] }])?.passed, true);
  assertEquals(endGate(["out of space"], [{ ...fault, targets: ["n2"] }])?.passed, false);
  const gate = endGate([injected, broken]);
  assertEquals(gate?.passed, false);
  assertEquals(gate?.detail.startsWith("1 did: n1, exit code 70"), true);
});

Deno.test("a run warns if most of its time passes without a success", () => {
  const until = (endMs: number) =>
    Array.from({ length: endMs / 100 }, (_, i) => ({ outcome: { type: "ok" }, doneMs: 100 * i }));
  assertStringIncludes(
    describeOutages(until(2100) as never, 10_000, 300)!,
    "during 80 % of the run",
  );
  assertEquals(describeOutages(until(6000) as never, 10_000, 300), undefined);
  assertEquals(describeOutages(until(2100) as never, 10_000, 0.5), undefined);
});

Deno.test("the time in which the runner holds the clients is neither an outage nor service", () => {
  const calls = Array.from(
    { length: 21 },
    (_, i) => ({ outcome: { type: "ok" }, doneMs: 100 * i }),
  );
  const describe = (holdsClients, elapsedMs) =>
    describeOutages(calls, elapsedMs, 300, [{ holdsClients, atMs: 2000, untilMs: 10_000 }]);
  assertEquals(describe(true, 10_000), undefined);
  assertStringIncludes(describe(false, 10_000), "during 80 % of the run");
  assertStringIncludes(describe(true, 18_000), "during 80 % of the run");
});
