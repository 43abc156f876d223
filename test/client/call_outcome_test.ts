// Checks that a call's outcome never returns from unknown to none.

import { assert, assertEquals } from "@std/assert";
import { CallOutcome } from "../../src/client/call_outcome.ts";
import { sdkError } from "./stubs.ts";

Deno.test("after an effect, a rejection is reported as unknown with all of its fields", () => {
  const outcome = new CallOutcome();
  const error = sdkError("no", { retryable: true, status: 403, problem: { a: 1 }, cause: "why" });
  assertEquals([outcome.value, outcome.report(error) === error], ["none", true]);
  outcome.recordEffect();
  const reported = outcome.report(error);
  assertEquals({ ...reported }, { ...error, outcome: "unknown" });
  assertEquals([outcome.value, reported.message, reported.cause], ["unknown", "no", "why"]);
});

Deno.test("an error that is already unknown, or is not the SDK's, is passed on", () => {
  const outcome = new CallOutcome();
  outcome.recordEffect();
  for (const error of [sdkError("no", { outcome: "unknown" }), { outcome: "none" }, undefined]) {
    assert(outcome.report(error) === error);
  }
});
