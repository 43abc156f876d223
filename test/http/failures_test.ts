// Tests of error responses: node failures, internal errors, redirects and timeouts.

import { assert, assertEquals } from "@std/assert";
import type { ProblemCode } from "../../src/node/service.ts";
import { PROBLEMS } from "../../src/http/problem.ts";
import { failureOf } from "./fake_node.ts";
import { Api, assertProblem, REQUEST_TIMEOUT_MS } from "./harness.ts";

Deno.test("each node failure has its status and reports the write's outcome", async () => {
  const expected: readonly (readonly [ProblemCode, "none" | "unknown", number])[] = [
    ["not-leader", "none", 421],
    ["no-leader", "none", 503],
    ["overloaded", "none", 503],
    ["disk-full", "none", 503],
    ["value-damaged", "none", 503],
    ["memory-full", "none", 503],
    ["stopping", "none", 503],
    ["unavailable", "none", 503],
    ["idempotency-table-full", "none", 429],
    ["timeout", "unknown", 504],
    ["internal", "unknown", 500],
  ];
  for (const [code, outcome, status] of expected) {
    for (const method of ["PUT", "DELETE"]) {
      const api = new Api();
      api.node.nextFailure = failureOf(code, outcome);
      const response = await api.call(method, "/key/a", method === "PUT" ? { body: "v" } : {});
      assertProblem(response, code, `because of ${code}`);
      assertEquals([response.status, response.json.outcome], [status, outcome]);
      // A failure has no applied index.
      assertEquals(response.headers.get("pontoon-applied"), null);
    }
  }
});

Deno.test("429, 503 and 504 are retryable, and only 429 and 503 have Retry-After", () => {
  for (const [code, { status, retryable, retryAfter }] of Object.entries(PROBLEMS)) {
    assertEquals([code, retryAfter !== undefined], [code, status === 503 || status === 429]);
    if (status === 503 || status === 504 || status === 429) assert(retryable, code);
  }
});

Deno.test("an internal error is logged and returns 500, with an unknown outcome only for writes", async () => {
  const expected = [["PUT", "unknown"], ["DELETE", "unknown"], ["GET", "none"]] as const;
  for (const [method, outcome] of expected) {
    const api = new Api();
    api.node.nextFault = new Error("secret detail");
    const response = await api.call(method, "/key/a", method === "PUT" ? { body: "v" } : {});
    assertProblem(response, "internal");
    assertEquals([response.status, response.json.outcome], [500, outcome]);
    assertEquals(response.text.includes("secret"), false);
    assertEquals(api.logged, ["error: request failed"]);
  }
});

Deno.test("Pontoon-Forward: never returns the leader's URL, and redirect returns 307", async () => {
  const misdirected = failureOf("not-leader", "none", { leaderHttp: "10.0.0.2:7001", epoch: 12 });
  const api = new Api();
  const target = "/key/a%2Fb?ttl=1.5";
  api.node.nextFailure = misdirected;
  const reported = await api.put(target, "v", { "pontoon-forward": "never" });
  assertEquals(reported.status, 421);
  assertEquals([reported.json.leader, reported.json.epoch], ["http://10.0.0.2:7001", 12]);
  assertEquals(api.node.lastOptions?.forward, "never");

  api.node.nextFailure = misdirected;
  const sent = await api.put(target, "v", { "pontoon-forward": "redirect" });
  assertEquals([sent.status, sent.text], [307, ""]);
  assertEquals(sent.headers.get("location"), `http://10.0.0.2:7001${target}`);
  assertEquals(api.node.lastOptions?.forward, "redirect");

  api.node.nextFailure = failureOf("not-leader");
  const lost = await api.get("/key/a", { "pontoon-forward": "redirect" });
  assertEquals([lost.status, "leader" in lost.json], [421, false]);

  for (const value of ["", "Never", "always", "never, never"]) {
    const rejected = await api.get("/key/a", { "pontoon-forward": value });
    assertProblem(rejected, "invalid-header", "Pontoon-Forward");
  }
});

Deno.test("Pontoon-Timeout-Ms sets the timeout and rejects invalid values", async () => {
  const api = new Api();
  await api.get("/key/a");
  assertEquals(api.node.lastOptions, { forward: "forward", timeoutMs: REQUEST_TIMEOUT_MS });
  for (const value of ["1", "250", "60000"]) {
    await api.put("/key/a", "v", { "pontoon-timeout-ms": value });
    assertEquals(api.node.lastOptions?.timeoutMs, Number(value));
  }
  for (const value of ["", "0", "60001", "-1", "61s", "5, 5"]) {
    const rejected = await api.get("/key/a", { "pontoon-timeout-ms": value });
    assertProblem(rejected, "invalid-header", "Pontoon-Timeout-Ms");
  }
});
