// Checks the timeout limits of a call, and the errors of a call without a definitive response.

import { assertEquals, assertThrows } from "@std/assert";
import {
  abortOrDeadlineError,
  callError,
  checkedTimeoutMs,
  closedError,
  isTooLate,
} from "../../../src/client/calls/failures.ts";
import { sdkError } from "../stubs.ts";

const summarize = ({ code, outcome, retryable, cause }) => [code, outcome, retryable, cause];

Deno.test("a rejected call stops early, so that its outcome stays none", () => {
  const cases = [
    [undefined, "none", 10_000, 1],
    [sdkError("not-leader"), "none", 10_000, 1],
    [sdkError("no-leader"), "unknown", 10_000, 1],
    [sdkError("no-leader"), "none", 10_000, 300],
    [sdkError("no-leader"), "none", 400, 100],
  ] as const;
  for (const [lastError, value, deadlineMs, marginMs] of cases) {
    const call = { startedMs: 0, deadlineMs, lastError, outcome: { value } };
    const isLate = (leftMs: number) => isTooLate({ ...call, nowMs: deadlineMs - leftMs } as never);
    assertEquals([isLate(marginMs), isLate(marginMs - 0.5)], [false, true]);
  }
  assertEquals([1, 240_000].map(checkedTimeoutMs), [1, 240_000]);
  for (const ms of [0.5, 240_001, NaN]) assertThrows(() => checkedTimeoutMs(ms), RangeError);
});

Deno.test("under overload, only renewals and reads are still sent just before their deadline", () => {
  const isLate = (nowMs, isOverloaded, request = { kind: "session" }) => {
    const call = { startedMs: 0, deadlineMs: 3000, nowMs, outcome: { value: "none" }, request };
    return isTooLate(call, isOverloaded);
  };
  assertEquals([isLate(2900, false), isLate(2900, true), isLate(1500, true)], [false, true, false]);
  for (const request of [{ kind: "session", isUrgent: true }, { kind: "read" }]) {
    assertEquals(isLate(2900, true, request), false);
  }
});

Deno.test("a deadline error counts the attempts and names the last error", () => {
  const describe = (attempts: number, lastError?: unknown) =>
    abortOrDeadlineError({ attempts, lastError, outcome: { value: "none" } } as never).message;
  assertEquals(
    [describe(0), describe(1, new Error("reset")), describe(2, "odd")],
    [
      "Deadline exceeded: the call was still queued and was never sent",
      "Deadline exceeded: 1 attempt, last error: reset",
      "Deadline exceeded: 2 attempts, last error: odd",
    ],
  );
});

Deno.test("an error has the call's outcome, and the abort reason or the last error as its cause", () => {
  const call = { attempts: 1, lastError: "last", outcome: { value: "unknown" } };
  const errors = [
    callError(call, "connection", ""),
    abortOrDeadlineError({ ...call, signal: new AbortController().signal }),
    abortOrDeadlineError({ ...call, signal: AbortSignal.abort("reason") }),
    closedError(),
  ];
  assertEquals(errors.map(summarize), [
    ["connection", "unknown", true, "last"],
    ["deadline", "unknown", true, "last"],
    ["aborted", "unknown", true, "reason"],
    ["closed", "none", false, undefined],
  ]);
});
