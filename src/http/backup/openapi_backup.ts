// The routes for backups in the OpenAPI document; their requests are validated in backup_routes.ts.

import { z } from "@hono/zod-openapi";
import type { RouteDescription } from "../description/checked_route.ts";
import { BLOCKS_TYPE } from "./backup_routes.ts";
import { problemResponse, RoutingHeaders } from "../keys/openapi_keys.ts";

const blocks = (description: string) => ({
  description,
  content: { [BLOCKS_TYPE]: { schema: z.string().openapi({ format: "binary" }) } },
});
const params = z.object({ partition: z.int().min(1) });
const headers = z.object({ ...RoutingHeaders });
const problems = {
  400: problemResponse("The request is malformed."),
  404: problemResponse("There is no such data partition."),
  503: problemResponse("Not now: no leader, or as many copies as this node may make."),
};

export const backupDescriptions = {
  copy: {
    description:
      "Frozen at an index that covers everything acknowledged before the request, then streamed in key order " +
      "while writes go on: begin (index, partition time), records, end (content and state hash). It " +
      "needs a token for all keys. A stream that broke off is taken up by `copy`, named in its first " +
      "block, and `after64`, the last key that arrived, for a minute.",
    request: {
      params,
      query: z.object({
        want: z.enum(["records", "hash"]).optional().openapi({
          description: "hash: beginning and end only. Default records.",
        }),
        leaderless: z.boolean().optional().openapi({
          description: "Of a partition without a leader: as this node has it. For kv recover.",
        }),
        copy: z.string().optional().openapi({ description: "Go on with this copy." }),
        after64: z.string().optional().openapi({
          description: "With copy: after this key, in base64url.",
        }),
      }),
      headers,
    },
    responses: {
      200: blocks("The blocks; their layout is in docs/internals/formats/backup.md."),
      ...problems,
      409: problemResponse("leaderless: the partition has a leader."),
      410: problemResponse("The copy is not kept any more."),
      421: problemResponse("This node holds no whole replica; `leader` may be told."),
    },
  },
  changes: {
    request: {
      params,
      query: z.object({
        after: z.string().openapi({
          description: "A revision, or a revision and a place within it: `1200.3`.",
        }),
      }),
      headers,
    },
    responses: {
      200: blocks("One block: the changes there are by now, up to about a MiB of them."),
      ...problems,
      410: problemResponse("history-gone: some of them are no longer kept."),
    },
  },
  moment: {
    description:
      "A moment between two writes or transactions: no transaction over several partitions is half done in it, and " +
      "all is in that was acknowledged before the request. Writes wait meanwhile, for some ms as a rule. It needs a " +
      "token for all keys.",
    request: { headers },
    responses: {
      200: {
        description: "The index of each partition's log, and its time there.",
        content: {
          "application/json": {
            schema: z.object({
              partitions: z.array(
                z.object({ partition: z.int(), applied: z.int(), timeMs: z.number() }),
              ),
            }),
          },
        },
      },
      400: problems[400],
      409: problemResponse("feature-level: not every node knows how."),
      503: problemResponse(
        "A partition has no leader, or writes and transactions never came to an end in time.",
      ),
    },
  },
} satisfies Readonly<Record<string, RouteDescription>>;
