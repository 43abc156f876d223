// OpenAPI descriptions of the backup routes. `backup_routes.ts` validates the requests.

import { z } from "zod";
import { EDITS_TYPE } from "../../backup/mod.ts";
import { PACKED_PUTS_TYPE } from "../../backup/packed_puts.ts";
import type { RouteDescription } from "../openapi/schema_route.ts";
import { CacheSchema } from "../openapi/schemas.ts";
import { BLOCKS_TYPE } from "./backup_routes.ts";
import {
  json,
  KeyedHeaders,
  NOT_LEADER,
  problemResponse,
  RoutingHeaders,
} from "../keys/openapi_keys.ts";

const blocks = (description: string) => ({
  description,
  content: { [BLOCKS_TYPE]: { schema: z.string().meta({ format: "binary" }) } },
});
const params = z.object({ partition: z.int().min(1) });
const headers = z.object({ ...RoutingHeaders });
const problems = {
  404: problemResponse("The data partition does not exist."),
  503: problemResponse(
    "The partition has no leader, or too many copies are in progress on this node.",
  ),
};

export const backupDescriptions = {
  "GET /cluster/partitions/{partition}/copy": {
    description:
      "Freezes the partition at an index that includes every write acknowledged before the request, " +
      "and streams it in key order while writes continue: a begin block (index, partition time), " +
      "record blocks, and an end block (content hash). Requires a token for all keys. " +
      "An interrupted stream can be resumed for one minute by passing `copy`, the name in the first " +
      "block, and `after64`, the last key received.",
    request: {
      params,
      query: z.object({
        want: z.enum(["records", "hash", "leased"]).optional().describe(
          "`hash` returns only the begin and end blocks, and `leased` only the leased keys. Default: `records`.",
        ),
        leaderless: z.boolean().optional().describe(
          "Copies the local replica of a partition that has no leader. Used by `kv recover`.",
        ),
        copy: z.string().optional().describe("Name of the copy to resume."),
        after64: z.string().optional().describe(
          "Key after which to resume, in base64url. Requires `copy`.",
        ),
      }),
      headers,
    },
    responses: {
      200: blocks("A stream of blocks, as specified in docs/internals/formats/backup.md."),
      ...problems,
      409: problemResponse("`leaderless` was set, but the partition has a leader."),
      410: problemResponse("The copy is no longer available."),
      421: problemResponse(
        "This node has no healthy replica. `leader` names the leader, if known.",
      ),
    },
  },
  "GET /cluster/partitions/{partition}/changes": {
    request: {
      params,
      query: z.object({
        after: z.string().describe(
          "A revision with an optional sub-index, such as `1200` or `1200.3`.",
        ),
      }),
      headers,
    },
    responses: {
      200: blocks("One block with the available changes, up to about 1 MiB."),
      ...problems,
      410: problemResponse("history-gone: some of the changes are no longer retained."),
    },
  },
  "POST /batch/puts": {
    description:
      "Applies unconditional puts of one partition atomically, as `POST /txn` does. Used by " +
      "`kv import`, `kv restore` and `kv follow`.",
    request: {
      headers: KeyedHeaders,
      body: {
        content: { [PACKED_PUTS_TYPE]: { schema: z.string().meta({ format: "binary" }) } },
      },
    },
    responses: {
      200: json("The revision of all puts.", z.object({ revision: z.int() })),
      409: problemResponse("The keys are in different partitions."),
      413: problemResponse("A value, or the body as a whole, is too large."),
      421: NOT_LEADER,
      503: problemResponse("The partition has no leader. Nothing was applied."),
      504: problemResponse("The outcome is unknown."),
    },
  },
  "POST /cluster/edits": {
    description:
      "Applies edits from another cluster's changes to a large collection. Used by `kv follow`. " +
      "Only the framing of the items is validated, so it requires an admin token for all keys.",
    request: {
      query: z.object({
        key64: z.string().describe("The collection's key, in base64url."),
        type: z.string().describe("The collection's content type."),
        since: z.int().describe("Highest revision that the collection may have."),
        ttl: z.number().optional().describe("New TTL in seconds. Default: none."),
        expiresAt: z.int().optional().describe("Unix time in ms, instead of `ttl`."),
      }),
      headers,
      body: { content: { [EDITS_TYPE]: { schema: z.string().meta({ format: "binary" }) } } },
    },
    responses: {
      200: json(
        "The new revision, or null if the collection has changed or the edits do not fit it.",
        z.object({ revision: z.int().nullable() }),
      ),
      503: problemResponse("The partition has no leader. Nothing was applied."),
      504: problemResponse("The outcome is unknown."),
    },
  },
  "GET /cluster/moment": {
    description:
      "Finds a consistent cut: one log index per partition, such that no cross-partition transaction " +
      "is partly applied and every write acknowledged before the request is included. Writes are " +
      "paused during the search, usually for a few milliseconds. Requires a token for all keys.",
    request: { headers },
    responses: {
      200: json(
        "The applied index and partition time of each partition at the cut.",
        z.object({
          partitions: z.array(
            z.object({ partition: z.int(), applied: z.int(), timeMs: z.number() }),
          ),
          caches: z.array(CacheSchema).describe("The cache rules."),
          epoch: z.int().describe("Epoch of the map from which the node has these rules."),
        }),
      ),
      503: problemResponse(
        "A partition has no leader, or in-flight writes and transactions did not finish in time.",
      ),
    },
  },
} satisfies Readonly<Record<string, RouteDescription>>;
