// Tests of the coverage check for unexpected node exits: only a disk fault may cause one.

import { assertEquals } from "@std/assert";
import { checkCoverage } from "../../chaos/check/coverage_checks.ts";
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
