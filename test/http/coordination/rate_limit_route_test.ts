// Tests how `POST /rate-limit` renders each result of its transaction.

import { assertEquals } from "@std/assert";
import { rateRoute } from "../../../src/http/coordination/rate_limit_route.ts";
import { failureOf } from "../fake_node.ts";
import { assertProblem, readResponse } from "../harness.ts";
import { post, QueueNode, written } from "./support.ts";

const LIMIT = { name: "login", limit: 5, window: 1.5, cost: 2 };
const OVER = { kind: "failed", error: "out-of-range" };
const counted = (first, read = {}, replayed = false) =>
  written({ results: [first, {}, { kind: "get", ...read }] }, replayed);

async function send(response, headers) {
  const node = new QueueNode();
  node.scripts.write.push(response);
  return await readResponse(await post(rateRoute(node.host), LIMIT, headers));
}

Deno.test("a verdict has the remaining cost and the time until the window ends", async () => {
  const record = { value: "4", expiresAtMs: 170 };
  const rows = [
    [counted({ kind: "number", value: 2n }), true, 3, 0],
    [counted(OVER, { record }), false, 1, 70],
    [counted(OVER, { record: { value: "9" } }), false, 0, 1500],
    [counted(OVER), false, 0, 1500],
    [counted(OVER, { record, omitted: true }, true), false, 0, 1500],
  ];
  for (const [response, allowed, remaining, retryAfterMs] of rows) {
    const { json, headers } = await send(response);
    assertEquals(json, { allowed, remaining, retryAfterMs });
    assertEquals(headers.has("pontoon-replayed"), response.applied.replayed);
  }
});

Deno.test("a hit that cannot be counted is an error instead of a denial", async () => {
  assertProblem(await send(counted({ kind: "failed", error: "not-a-number" })), "not-a-number");
  assertProblem(await send(written({ kind: "idempotency-key-reused" })), "idempotency-key-reused");
  const elsewhere = failureOf("not-leader", "none", { leaderHttp: "n2:1" });
  assertProblem(await send(elsewhere), "not-leader");
  const { headers } = await send(elsewhere, { "pontoon-forward": "redirect" });
  assertEquals(headers.get("location"), "http://n2:1/rate-limit");
});
