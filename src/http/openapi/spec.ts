// Generates the OpenAPI document for the whole API. Like the schemas, it is loaded on first use.

import { OpenAPIHono, type RouteConfig, z } from "@hono/zod-openapi";
import { Key, Key64 } from "../keys/openapi_keys.ts";
import { KEY_PATH, type Route } from "../route.ts";
import type { RouteDescription } from "./schema_route.ts";
import type { ApiDocument } from "./docs_page.ts";

export { docsPage } from "./docs_page.ts";

/**
 * Returns the OpenAPI operations of a route. A key route has two: with the key in the path and in
 * `?key64=`.
 */
export function toRouteConfigs(route: Route, description: RouteDescription): RouteConfig[] {
  const { path, text: summary } = route;
  const method = route.method.toLowerCase() as RouteConfig["method"];
  const config = { ...description, method, path, summary };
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
