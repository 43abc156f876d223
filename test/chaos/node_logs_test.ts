// Tests of node log scanning. Corruption that no nemesis caused is a violation, even if replication
// hides it from clients.

import { assertEquals } from "@std/assert";
import {
  brokenInvariants,
  damagesFiles,
  snapshotsSent,
  unexplainedDamage,
} from "../../chaos/check/node_logs.ts";
import type { Fault } from "../../chaos/types.ts";

const DAMAGED =
  '{"level":"error","message":"acknowledged data is damaged","event":"wal.damaged","node":"n1","damage":{"reason":"segments are missing"}}';
const STARTED = '{"level":"info","message":"node started","node":"n1"}';

function fault(kind: string, ...targets: string[]): Fault {
  return { kind, targets, atMs: 0, untilMs: 1, bit: true, detail: "" };
}

Deno.test("unexplainedDamage() reports corruption only on nodes that no damage nemesis targeted", () => {
  const logs = new Map([["n2", STARTED], ["n1", `${STARTED}\n${DAMAGED}\n`]]);
  assertEquals(unexplainedDamage(new Map([["n2", STARTED]]), []), []);
  assertEquals(unexplainedDamage(logs, [fault("power-cut", "n1")]), [{
    anomaly: "lost write",
    message:
      "n1 lost acknowledged data although no fault corrupted its files: segments are missing",
    calls: [],
  }]);
  assertEquals(unexplainedDamage(logs, [fault("damage", "n2")]).length, 1);
  assertEquals(unexplainedDamage(logs, [fault("damage", "n2", "n1")]), []);
  assertEquals(unexplainedDamage(logs, [fault("damage-flip", "n1")]), []);
});

Deno.test("unexplainedDamage() handles a truncated log line", () => {
  const [violation] = unexplainedDamage(new Map([["n1", DAMAGED.slice(0, -20)]]), []);
  assertEquals(violation?.message.endsWith("the log line is truncated"), true);
});

Deno.test('damagesFiles() is true for the damage nemeses and for "all"', () => {
  const names = ["all", "damage", "damage-flip", "power-cut", "kill"];
  assertEquals(names.filter(damagesFiles), ["all", "damage", "damage-flip"]);
});

Deno.test("snapshotsSent() sums over all nodes", () => {
  const sent = '{"level":"info","message":"snapshot sent","event":"snapshot.sent","to":"n2"}';
  assertEquals(snapshotsSent(new Map([["n1", `${sent}\n${sent}\n`], ["n2", sent]])), 3);
});

Deno.test("brokenInvariants() reports each node once, with the number of occurrences", () => {
  const fatal =
    '{"level":"error","message":"fatal: peer link failed","error":"InvariantError: cannot commit 349: the log ends at 271\\n    at assert"}';
  assertEquals(brokenInvariants(new Map([["n1", STARTED]])), []);
  assertEquals(
    brokenInvariants(new Map([["n2", fatal], ["n1", `${fatal}\n${STARTED}\n${fatal}\n`]])).map(
      ({ message }) => message,
    ),
    [
      "n1 violated an invariant: cannot commit 349: the log ends at 271 (first of 2 occurrences)",
      "n2 violated an invariant: cannot commit 349: the log ends at 271",
    ],
  );
});
