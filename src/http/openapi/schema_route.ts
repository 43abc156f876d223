// Builds routes whose JSON body is validated against a zod schema, which also appears in
// `/openapi.json`.
//
// Hono's validator is not used: its extra request, context and promises add 7 µs to a transaction
// of four puts, whereas the schema check itself takes 3 µs.

import type { RouteConfig } from "@hono/zod-openapi";
import type { z } from "zod";
import type { PartitionId } from "../../base/ids.ts";
import { roundExactNumber } from "../../base/lossless_json.ts";
import type { RequestClient } from "../../node/api/response_budget.ts";
import { problem } from "../problem.ts";
import type { RequestHeaders } from "../request_headers.ts";

/** The request that carried a JSON body. */
export interface DocumentRequest {
  readonly headers: RequestHeaders;
  readonly body: Uint8Array;
  /** Partition ID from the path, if the route has one. */
  readonly partition?: PartitionId;
  readonly client: RequestClient;
}

/** OpenAPI description of a route, without the fields that come from the route table. */
export type RouteDescription = Omit<RouteConfig, "method" | "path" | "summary">;

/** A POST route with a JSON body. */
export interface SchemaRoute {
  readonly description: RouteDescription;
  /** Validates the parsed body and handles the request. Rejects with `RequestError`. */
  handle(document: unknown, request: DocumentRequest): Promise<Response>;
}

/** Formats the first five schema violations with their paths. */
export function describeIssues(issues: readonly z.core.$ZodIssue[]): string {
  return issues.slice(0, 5)
    .map(({ path, message }) => path.length === 0 ? message : `${path.join(".")}: ${message}`)
    .join("; ");
}

/**
 * Validates a body. The parser keeps a number with many digits exact, because it may be part of a
 * stored value. If the schema rejects such a number, it is a field such as `ttl`, and is rounded.
 */
export function validate<Schema extends z.ZodType>(
  schema: Schema,
  document: unknown,
): z.ZodSafeParseResult<z.infer<Schema>> {
  const checked = schema.safeParse(document);
  let isRounded = false;
  for (const { path } of checked.error?.issues ?? []) {
    const parent = path.slice(0, -1).reduce((outer, name) => Object(outer)[name], document);
    const rounded = roundExactNumber(Object(parent)[path.at(-1)!]);
    if (rounded === undefined) continue;
    Object(parent)[path.at(-1)!] = rounded;
    isRounded = true;
  }
  return isRounded ? schema.safeParse(document) : checked;
}

/** Creates a route that calls `run` if the body matches `schema`, and returns 400 otherwise. */
export function schemaRoute<Schema extends z.ZodType>(
  description: Omit<RouteDescription, "request">,
  schema: Schema,
  headers: z.ZodObject,
  run: (document: z.infer<Schema>, request: DocumentRequest) => Promise<Response>,
  params?: z.ZodObject,
): SchemaRoute {
  const body = { required: true, content: { "application/json": { schema } } };
  return {
    description: { ...description, request: { headers, body, params } } as RouteDescription,
    handle(document, request) {
      const checked = validate(schema, document);
      return checked.success
        ? run(checked.data, request)
        : Promise.resolve(problem("invalid-body", describeIssues(checked.error.issues)));
    },
  };
}
