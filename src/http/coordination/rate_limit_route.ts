// Handles `POST /rate-limit`: a cluster-wide fixed-window rate limiter, evaluated in one
// transaction. It shares its counters with the SDK (`base/rate_window.ts`).

import { z } from "zod";
import { TTL_MS_MAX } from "../../base/limits.ts";
import {
  allowFixed,
  denyFixed,
  hitTxn,
  rateCounterKey,
  type RateRule,
} from "../../base/rate_window.ts";
import type { TxnOperationResult } from "../../store/types.ts";
import { expectInlineValue, plainValue } from "../../store/mod.ts";
import { type SchemaRoute, schemaRoute } from "../openapi/schema_route.ts";
import { parseIdempotency } from "../idempotency.ts";
import { writeErrorResponse } from "../keys/key_responses.ts";
import { json, KeyedHeaders, problemResponse } from "../keys/openapi_keys.ts";
import { failureResponse } from "../problem.ts";
import { parseRequestOptions } from "../request_headers.ts";
import type { RouteHost } from "../route.ts";
import { toTxnCommand } from "../txn/txn_command.ts";
import { ttlLeftMs } from "../value_format.ts";
import { checkedName } from "./lock_routes.ts";

const PATH = "/rate-limit";

const RateSchema = z.strictObject({
  name: z.string().min(1).max(255).describe("Subject of the limit, such as a user or an address."),
  limit: z.int().min(1).describe("Maximum total cost per window."),
  window: z.number().min(0.001).max(TTL_MS_MAX / 1000).describe(
    "Window length in seconds. A window starts with the first request after the previous one ends.",
  ),
  cost: z.int().min(1).default(1).describe("Cost of this request."),
});
const VerdictSchema = z.object({
  allowed: z.boolean().describe(
    "Whether the request is within the limit. Denied requests are not counted.",
  ),
  remaining: z.int(),
  retryAfterMs: z.int().describe(
    "Milliseconds until the window ends, or 0 if the request was allowed.",
  ),
}).meta({ id: "RateLimit" });

function toRateLimitResult(
  [counted, , read]: readonly TxnOperationResult[],
  rule: RateRule,
  timeMs: number,
): z.infer<typeof VerdictSchema> {
  if (counted.kind === "number") return allowFixed(rule, Number(counted.value));
  const record = read.kind === "get" && !read.omitted ? read.record : undefined;
  if (record === undefined) return denyFixed(rule);
  const { value, expiresAtMs } = record;
  const ttlMs = expiresAtMs === undefined ? undefined : ttlLeftMs(expiresAtMs, timeMs);
  return denyFixed(rule, Number(plainValue(expectInlineValue(value))), ttlMs);
}

export function rateRoute(options: RouteHost): SchemaRoute {
  const { service, digest, requestTimeoutMs } = options;
  const description = {
    responses: {
      200: json("The request was allowed and counted, or denied.", VerdictSchema),
      409: problemResponse("The counter's key does not hold a number."),
      429: problemResponse("The idempotency table is full."),
      503: problemResponse("The request was not counted."),
      504: problemResponse("It is unknown whether the request was counted."),
    },
  };
  return schemaRoute(description, RateSchema, KeyedHeaders, async (document, { headers, body }) => {
    const { name, limit, window, cost } = document;
    const rule = { limit, cost, windowMs: Math.round(window * 1000) };
    const hit = hitTxn(rateCounterKey(checkedName(name), "fixed"), rule, window);
    const requested = parseRequestOptions(headers, requestTimeoutMs);
    const identity = { method: "POST", route: PATH, key: "", details: [], contentType: "" };
    const response = await service.write(
      toTxnCommand(hit, service),
      parseIdempotency(headers, digest, identity, body),
      requested,
    );
    if (!response.ok) return failureResponse(response, PATH, requested.forward === "redirect");
    const { result } = response.applied;
    if (result.kind !== "txn") return writeErrorResponse(response.applied);
    const [counted] = result.results;
    if (counted.kind === "failed" && counted.error !== "out-of-range") {
      return writeErrorResponse({
        ...response.applied,
        result: { kind: "txn-failed", operation: 0, error: counted.error },
      });
    }
    return Response.json(toRateLimitResult(result.results, rule, response.timeMs ?? 0), {
      headers: response.applied.replayed ? { "pontoon-replayed": "true" } : {},
    });
  });
}
