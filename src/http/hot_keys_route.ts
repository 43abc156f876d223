// Handler of `POST /cluster/hot`, which samples the cluster's busiest keys. Loaded on first use.

import { z } from "zod";
import { HOT_KEYS_MAX, HOT_SAMPLING_MS_MAX } from "../base/limits.ts";
import type { HotKey } from "../node/report/hot_keys.ts";
import { json, problemResponse } from "./keys/openapi_keys.ts";
import { type SchemaRoute, schemaRoute } from "./openapi/schema_route.ts";
import { failureResponse } from "./problem.ts";
import type { RouteHost } from "./route.ts";
import { keyMember } from "./value_format.ts";

const DURATION_MS_DEFAULT = 5000;
const LIMIT_DEFAULT = 10;
/** Size in bytes at which the name of a key is truncated. */
const SHOWN_KEY_BYTES = 256;

const QuerySchema = z.strictObject({
  durationMs: z.number().min(1).max(HOT_SAMPLING_MS_MAX).optional().meta({
    description: `Time to sample. Default ${DURATION_MS_DEFAULT}.`,
    example: 1000,
  }),
  limit: z.int().min(1).max(HOT_KEYS_MAX).optional().describe(
    `Number of keys to return. Default ${LIMIT_DEFAULT}.`,
  ),
}).meta({ id: "HotKeysQuery" });

const ResponseSchema = z.object({
  accessesPerSecond: z.number().describe("Reads and writes of all keys."),
  keys: z.array(z.object({
    key: z.string().optional(),
    key64: z.string().optional().describe("A key that is not UTF-8, in base64url."),
    truncated: z.literal(true).optional(),
    partition: z.int(),
    leader: z.string().optional(),
    readsPerSecond: z.number(),
    writesPerSecond: z.number(),
    share: z.number().describe("Fraction of all accesses."),
  })).describe("Busiest first. The rates are lower bounds."),
  unknown: z.array(z.string()).describe(
    "Members whose load is missing, because they are silent, busy or too old.",
  ),
}).meta({ id: "HotKeys" });

const DESCRIPTION = {
  description: "Needs the roles admin and read, for all keys.",
  responses: {
    200: json("The busiest keys during the sampling.", ResponseSchema),
    503: problemResponse("The node has no cluster map, is stopping, or runs too many samplings."),
  },
};

function toDocument({ key, ...rest }: HotKey): unknown {
  if (key.length <= SHOWN_KEY_BYTES) return { ...JSON.parse(`{${keyMember(key)}}`), ...rest };
  // Text stays text, so the cut avoids the continuation bytes of a UTF-8 character.
  let end = SHOWN_KEY_BYTES;
  while (end > SHOWN_KEY_BYTES - 3 && (key.charCodeAt(end) & 0xc0) === 0x80) end--;
  return { ...JSON.parse(`{${keyMember(key.slice(0, end))}}`), truncated: true, ...rest };
}

export function hotKeysRoute({ service }: RouteHost): SchemaRoute {
  return schemaRoute(DESCRIPTION, QuerySchema, z.object({}), async (query) => {
    const { durationMs = DURATION_MS_DEFAULT, limit = LIMIT_DEFAULT } = query;
    const response = await service.findHotKeys(Math.ceil(durationMs), limit);
    if (!response.ok) return failureResponse(response, "", false);
    const { accessesPerSecond, keys, unknown } = response;
    return Response.json({ accessesPerSecond, keys: keys.map(toDocument), unknown });
  });
}
