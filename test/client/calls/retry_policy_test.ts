// Checks how a response is classified, and what an error response proves about a write.

import { assert, assertEquals } from "@std/assert";
import {
  classifyResponse,
  decodeError,
  rejectsEveryCopy,
} from "../../../src/client/calls/retry_policy.ts";
import { callResponse } from "../stubs.ts";

const own = (code, fields = {}) => ({ code, detail: "why", outcome: "none", ...fields });

/** Classifies a response whose `Retry-After` asks for two seconds. */
function decide(status, body) {
  const response = { ...callResponse(body, status), retryAfterMs: 2000 };
  const { error: _, ...decision } = classifyResponse(response, true);
  return decision;
}

Deno.test("a gateway's statuses are retried elsewhere, and other foreign errors are not", () => {
  const decide = (status: number, body: unknown = "<html>") => {
    const decision = classifyResponse(callResponse(body, status), false);
    return decision.kind === "retry" ? decision.where : decision.kind;
  };
  const statuses = {
    decided: [200, 299, 412],
    refused: [199, 300, 404, 421, 499],
    same: [429],
    other: [502, 504, 520, 530],
    faulty: [500, 501, 505, 519, 531],
  };
  for (const [kind, list] of Object.entries(statuses)) {
    for (const status of list) assertEquals(decide(status), kind, `${status}`);
  }
  const own = (code: string, retryable: boolean) => ({ code, outcome: "none", retryable });
  assertEquals(decide(503, own("value-damaged", false)), "refused");
  assertEquals(decide(503, own("value-damaged", true)), "same");
  assertEquals(decide(400, own("body-incomplete", true)), "same");
  assertEquals(decide(408, own("body-timeout", true)), "same");
  const errors = [499, 500].map((status) => decodeError(callResponse(null, status), true));
  assertEquals(errors.map(({ retryable }) => retryable), [false, true]);
  assertEquals(errors[0].message, "unexpected-answer (499): null");
});

Deno.test("Retry-After is honored for overload and gateways, and ignored for other retries", () => {
  const cases = [
    [429, own("overloaded"), "same", 2000],
    [503, own("overloaded"), "same", 2000],
    [503, "<html>", "other", 2000],
    [503, { code: "gateway-down" }, "other", 2000],
    [503, own("no-leader"), "other", 0],
    [503, own("stopping"), "other", 0],
    [503, own("unavailable"), "other", 0],
    [504, own("timeout"), "other", 0],
    [408, own("body-timeout"), "same", 0],
    [400, own("body-incomplete"), "same", 0],
    [500, own("internal"), "faulty", 0],
    [502, own("internal"), "faulty", 0],
  ];
  for (const [status, body, where, waitMs] of cases) {
    assertEquals(decide(status, body), { kind: "retry", where, waitMs }, JSON.stringify(body));
  }
});

Deno.test("a redirect needs status 421 and a leader, and its epoch is optional", () => {
  const redirect = (fields) => decide(421, own("not-leader", fields));
  assertEquals(redirect({ leader: "b", epoch: 4 }), { kind: "elsewhere", leader: "b", epoch: 4 });
  assertEquals(redirect({ leader: "b", epoch: "4" }), { kind: "elsewhere", leader: "b", epoch: 0 });
  assertEquals(redirect({ leader: 7 }).kind, "retry");
  assertEquals(decide(409, own("conflict", { leader: "b" })).kind, "refused");
});

Deno.test("a key is absent only with both status 404 and the code not-found", () => {
  const cases = [[404, "not-found"], [404, "no-such-route"], [410, "not-found"]];
  const kinds = cases.map(([status, code]) => decide(status, own(code)).kind);
  assertEquals(kinds, ["decided", "refused", "refused"]);
});

Deno.test("a write is unknown unless Pontoon's own error rules out an effect", () => {
  const cases = [
    [own("forbidden"), "none"],
    [own("timeout", { outcome: "unknown" }), "unknown"],
    [own("idempotency-stale"), "unknown"],
    [own("idempotency-key-reused"), "unknown"],
    [{ code: "forbidden" }, "unknown"],
    [{ outcome: "none" }, "unknown"],
    ["<html>", "unknown"],
  ];
  for (const [body, expected] of cases) {
    const outcomes = [true, false].map((write) =>
      decodeError(callResponse(body, 409), write).outcome
    );
    assertEquals(outcomes, [expected, "none"], JSON.stringify(body));
  }
});

Deno.test("an error is retryable if it says so, or if it is a foreign server error", () => {
  const cases = [
    [429, own("overloaded", { retryable: true }), true],
    [429, own("overloaded", { retryable: "yes" }), false],
    [500, own("internal"), false],
    [500, { code: "internal" }, true],
    [403, { code: "forbidden" }, false],
  ];
  for (const [status, body, expected] of cases) {
    assertEquals(decodeError(callResponse(body, status), false).retryable, expected);
  }
});

Deno.test("an error quotes the detail, or else the first 200 characters of the body", () => {
  const { message, status, problem } = decodeError(callResponse(own("forbidden"), 403), false);
  assertEquals([message, status, problem], ["forbidden (403): why", 403, own("forbidden")]);
  const page = decodeError(callResponse("x".repeat(201), 502), false);
  assertEquals([page.message, page.problem], [`unexpected-answer (502): ${"x".repeat(200)}`, {}]);
  const odd = decodeError(callResponse({ code: 1, detail: 2 }, 400), false);
  assertEquals(odd.message, 'unexpected-answer (400): {"code":1,"detail":2}');
});

Deno.test("only an invalid request or a cached rejection rules out every copy of a write", () => {
  const statuses = [400, 401, 403, 405, 409, 413, 414, 415, 429, 503];
  const final = statuses.filter((status) => rejectsEveryCopy({ status, code: "other" }));
  assertEquals(final, [400, 405, 413, 414, 415]);
  for (const code of ["not-a-number", "out-of-range"]) {
    assert(rejectsEveryCopy({ status: 409, code }));
  }
});
