// Handler of `POST /cluster/edges/forget`, which removes a closed site's proxy from the lists.
// Loaded on first use.

import { z } from "zod";
import { json, problemResponse } from "./keys/openapi_keys.ts";
import { type SchemaRoute, schemaRoute } from "./openapi/schema_route.ts";
import { failureResponse } from "./problem.ts";
import type { RouteHost } from "./route.ts";

const RequestSchema = z.strictObject({
  name: z.string().min(1).meta({ description: "The proxy's `--name`.", example: "shop-18" }),
}).meta({ id: "ForgetEdge" });

const ResponseSchema = z.object({
  count: z.int().describe("Number of proxies that had the name, one per token."),
  unknown: z.array(z.string()).describe(
    "Members that are silent or too old, and may still list the proxy themselves.",
  ),
}).meta({ id: "ForgottenEdges" });

const DESCRIPTION = {
  description: "A proxy that reports again is listed again. Needs a token for all keys.",
  responses: {
    200: json("No proxy of that name is listed any more.", ResponseSchema),
    503: problemResponse("The node has no cluster map."),
  },
};

export function forgetEdgeRoute({ service }: RouteHost): SchemaRoute {
  return schemaRoute(DESCRIPTION, RequestSchema, z.object({}), async ({ name }) => {
    const result = await service.forgetEdge(name);
    return "code" in result ? failureResponse(result, "", false) : Response.json(result);
  });
}
