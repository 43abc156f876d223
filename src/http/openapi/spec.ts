// Generates the OpenAPI document for the whole API. Like the schemas, it is loaded on first use.

import { OpenAPIHono, type RouteConfig } from "@hono/zod-openapi";
import { z } from "zod";
import { backupDescriptions } from "../backup/openapi_backup.ts";
import { callsDescription } from "../calls/openapi_calls.ts";
import { clusterDescriptions } from "../cluster_routes.ts";
import { Key, Key64, keyDescriptions, problemResponse } from "../keys/openapi_keys.ts";
import { scanDescriptions } from "../scan/openapi_scan.ts";
import { watchDescriptions } from "../watch/openapi_watch.ts";
import { KEY_PATH, type Route } from "../route.ts";
import type { RouteDescription } from "./schema_route.ts";
import type { ApiDocument } from "./docs_page.ts";

export { docsPage } from "./docs_page.ts";

/** The routes that have no body schema, by method and path. */
const DESCRIPTIONS: Readonly<Record<string, RouteDescription | undefined>> = {
  ...keyDescriptions,
  ...scanDescriptions,
  ...watchDescriptions,
  ...clusterDescriptions,
  ...backupDescriptions,
  "POST /calls": callsDescription,
};

/** The empty requirement stands for a node without `--token-file`. */
const OPTIONAL_TOKEN: RouteConfig["security"] = [{ bearerAuth: [] }, {}];

/**
 * Returns the OpenAPI operations of a route. A key route has two: with the key in the path and in
 * `?key64=`.
 */
export function toRouteConfigs(route: Route, ofSchema?: RouteDescription): RouteConfig[] {
  const { path, text: summary } = route;
  const description = ofSchema ?? DESCRIPTIONS[`${route.method.replace("HEAD", "GET")} ${path}`];
  if (description === undefined) return [];
  const method = route.method.toLowerCase() as RouteConfig["method"];
  const responses = {
    ...description.request && { 400: problemResponse("The request is malformed.") },
    ...ofSchema && { 415: problemResponse("The body is not application/json.") },
    ...description.responses,
  };
  const security = route.role === "open" ? {} : { security: OPTIONAL_TOKEN };
  const config = { ...description, ...security, responses, method, path, summary };
  if (!path.startsWith(KEY_PATH)) return [config];
  const { request } = description;
  const query = request?.query as z.ZodObject | undefined ?? z.object({});
  return [
    { ...config, request: { ...request, params: z.object({ key: Key }) } },
    {
      ...config,
      path: path.replace("/{key}", ""),
      request: { ...request, query: query.extend({ key64: Key64 }) },
    },
  ];
}

export function describeApi(configs: readonly RouteConfig[]): ApiDocument {
  const app = new OpenAPIHono();
  for (const config of configs) app.openAPIRegistry.registerPath(config);
  app.openAPIRegistry.registerComponent("securitySchemes", "bearerAuth", {
    type: "http",
    scheme: "bearer",
    description: "Required if the node has a --token-file.",
  });
  return app.getOpenAPI31Document({
    openapi: "3.1.0",
    info: {
      title: "Pontoon",
      version: "1",
      description:
        "A fault-tolerant, partitioned key-value store. Errors are RFC 9457 problem details " +
        "with the additional fields code, retryable and outcome.",
    },
  }) as ApiDocument;
}
