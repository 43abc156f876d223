// Tests which anomalies rule out which consistency models. The expectations come from Elle's public
// tests (github.com/jepsen-io/elle, EPL 2.0) and the table in `checker/README.md`.

import { assert, assertEquals } from "@std/assert";
import { ruledOut, strongestOf, timeOrderOf, weakestOf } from "../transactions/consistency.ts";
import {
  ANOMALY_TYPES,
  CONSISTENCY_MODELS,
  type ConsistencyModel,
  consistencyNamed,
} from "../transactions/mod.ts";

const WEAKEST = {
  "garbage-read": "read-uncommitted",
  "duplicate-elements": "read-uncommitted",
  "cyclic-versions": "read-uncommitted",
  "G0": "read-uncommitted",
  "incompatible-order": "read-committed",
  "G1a": "read-committed",
  "dirty-update": "read-committed",
  "G1b": "read-committed",
  "future-read": "read-committed",
  "G1c": "read-committed",
  "internal": "read-atomic",
  "no-snapshot-order": "repeatable-read snapshot-isolation",
  "no-snapshot-order-process": "strong-session-snapshot-isolation",
  "no-snapshot-order-realtime": "strong-snapshot-isolation",
  "no-serial-order": "repeatable-read",
  "no-serial-order-process": "strong-session-serializable",
  "no-serial-order-realtime": "strict-serializable",
  "lost-update": "cursor-stability update-atomic",
  "G-cursor": "cursor-stability",
  "vanished-transaction": "consistent-view monotonic-atomic-view",
  "fractured-read": "consistent-view read-atomic repeatable-read",
  "concurrent-write": "consistent-view repeatable-read update-atomic",
  "causality-violation": "causal-cerone consistent-view repeatable-read",
  "G-monotonic": "monotonic-view repeatable-read",
  "no-consistent-view": "consistent-view parallel-snapshot-isolation repeatable-read",
  "G-MSR": "monotonic-snapshot-read repeatable-read",
  "long-fork": "prefix repeatable-read",
  "G-update": "repeatable-read update-serializable",
  "G-single-item": "consistent-view repeatable-read",
  "G-nonadjacent-item": "repeatable-read snapshot-isolation",
  "G2-item": "repeatable-read",
  "G0-process": "strong-session-read-uncommitted",
  "G1c-process": "strong-session-read-committed",
  "G-single-item-process": "strong-session-snapshot-isolation",
  "G-nonadjacent-item-process": "strong-session-snapshot-isolation",
  "G2-item-process": "strong-session-serializable",
  "G0-realtime": "strong-read-uncommitted",
  "G1c-realtime": "strong-read-committed",
  "G-single-item-realtime": "strong-snapshot-isolation",
  "G-nonadjacent-item-realtime": "strong-snapshot-isolation",
  "G2-item-realtime": "strict-serializable",
};

Deno.test("each anomaly rules out the models that are documented", () => {
  const actual = ANOMALY_TYPES.map((type) => [type, weakestOf(ruledOut([type])).sort().join(" ")]);
  assertEquals(Object.fromEntries(actual), WEAKEST);
  const readme = Deno.readTextFileSync(new URL("../README.md", import.meta.url));
  for (const [type, models] of Object.entries(WEAKEST)) {
    if (/-(process|realtime)$/.test(type)) continue;
    const row = readme.split("\n").find((line) => line.startsWith(`| \`${type}\` `));
    assertEquals(row?.split("|").at(-2)?.trim().split(", ").sort().join(" "), models, type);
  }
});

Deno.test("a violation of internal consistency leaves repeatable read possible", () => {
  assertEquals(
    [...ruledOut(["internal"])].sort(),
    [
      "causal-cerone",
      "parallel-snapshot-isolation",
      "prefix",
      "read-atomic",
      "serializable",
      "snapshot-isolation",
      "strict-serializable",
      "strong-session-serializable",
      "strong-session-snapshot-isolation",
      "strong-snapshot-isolation",
      "update-atomic",
    ],
  );
});

Deno.test("read skew rules out what snapshot isolation implies, but not cursor stability", () => {
  const out = ruledOut(["G-single"]);
  for (
    const model of [
      "consistent-view",
      "forward-consistent-view",
      "update-serializable",
      "snapshot-isolation",
      "serializable",
    ] as const
  ) assert(out.has(model), model);
  assert(!out.has("cursor-stability"));
  assert(!out.has("repeatable-read"), "repeatable read allows read skew on predicates");
});

Deno.test("strongestOf() omits models that another model implies", () => {
  const models = new Set<ConsistencyModel>([
    "read-committed",
    "repeatable-read",
    "snapshot-isolation",
  ]);
  assertEquals(strongestOf(models), ["repeatable-read", "snapshot-isolation"]);
  assertEquals(strongestOf(new Set(CONSISTENCY_MODELS)), ["strict-serializable"]);
});

Deno.test("models resolve by alias and report the time order that they require", () => {
  assertEquals(consistencyNamed("strong-serializable"), "strict-serializable");
  assertEquals(consistencyNamed("PL-2.99"), "repeatable-read");
  assertEquals(consistencyNamed("toString"), undefined);
  assertEquals(timeOrderOf("serializable"), "none");
  assertEquals(timeOrderOf("strong-session-snapshot-isolation"), "process");
  assertEquals(timeOrderOf("strong-read-committed"), "realtime");
});
