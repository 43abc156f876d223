// Tests which evaluations are vetoes, and how vetoes are stored.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../src/base/codec.ts";
import { findVeto, readVeto, writeVeto } from "../../../src/store/txn/veto.ts";
import { roundTrip } from "../builders.ts";

const TOO_LARGE = { kind: "txn-too-large" };
const FAILED = { kind: "txn-failed", operation: 1, error: "wrong-type" };

Deno.test("a part whose comparisons hold is vetoed only beyond its allowance", () => {
  const allowance = { workSizeBytes: 10, answerSizeBytes: 20 };
  const holds = { kind: "txn", succeeded: true };
  const beyond = { workSizeBytes: 11, answerSizeBytes: 20 };
  const rows = [
    [holds, allowance, allowance, undefined],
    [holds, beyond, allowance, TOO_LARGE],
    [holds, { workSizeBytes: 10, answerSizeBytes: 21 }, allowance, TOO_LARGE],
    [holds, beyond, undefined, undefined],
    [{ kind: "txn", succeeded: false }, beyond, allowance, undefined],
    [{ kind: "long-value" }, beyond, allowance, undefined],
    [FAILED, allowance, undefined, FAILED],
    [TOO_LARGE, allowance, allowance, TOO_LARGE],
  ];
  assertEquals(rows.map((row) => findVeto(...row)), rows.map((row) => row[3]));
});

Deno.test("a stored veto is absent or a failure, and never another result", () => {
  for (const veto of [undefined, FAILED, TOO_LARGE]) {
    assertEquals(roundTrip(writeVeto, readVeto, veto), veto);
  }
  assertThrows(() => roundTrip(writeVeto, readVeto, { kind: "none" }), CodecError, "is none");
});
