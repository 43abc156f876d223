// /keys in the OpenAPI document; scan_request.ts validates its requests.

import { z } from "@hono/zod-openapi";
import { SCAN_LIMIT_MAX, STALENESS_MS_MAX } from "../../base/limits.ts";
import { KeyedHeaders, problemResponse, RoutingHeaders } from "../keys/openapi_keys.ts";
import type { RouteDescription } from "../description/checked_route.ts";
import { KeyRecordSchema, RecordSchema } from "../description/documents.ts";
import { LINES_TYPE } from "./scan_route.ts";

const Flag = z.enum(["", "true", "false"]).optional();

/** A bound as text or in base64url, at most one of the two. */
function bytes(name: string, description: string) {
  return {
    [name]: z.string().optional().openapi({ description }),
    [`${name}64`]: z.string().optional().openapi({ description: `${name} in base64url, instead.` }),
  };
}

const Range = {
  ...bytes("prefix", "Only keys that begin with it."),
  ...bytes("start", "Only keys from it on."),
  ...bytes("end", "Only keys before it."),
};

const Applied = z.record(z.string(), z.int()).openapi({
  description: "By partition: the log index at which this answer first read it.",
});
const WatchCursor = z.string().openapi({
  description: "GET /watch?after=… goes on where this scan began, without a gap.",
});

const SnapshotFields = {
  snapshot: z.string().optional().openapi({
    description: "ID of the snapshot, if one was requested. Pass it when requesting the next page.",
  }),
  moment: z.string().optional().openapi({ description: "Alias of `snapshot`." }),
};
const MomentParameter = z.string().optional().openapi({
  description: "Alias of `snapshot`. Sending both is an error.",
});

const PageSchema = z.union([
  z.object({
    keys: z.array(z.union([RecordSchema, KeyRecordSchema])),
    cursor: z.string().nullable().openapi({
      description: "Goes on after the last key; null: done.",
    }),
    watchCursor: WatchCursor,
    applied: Applied,
    ...SnapshotFields,
  }),
  z.object({ count: z.int(), watchCursor: WatchCursor, applied: Applied, ...SnapshotFields }),
]).openapi("Page");

const scan: RouteDescription = {
  description:
    "Each partition's part of a page is linearizable; a whole scan is no snapshot: a key " +
    "that is there throughout shows exactly once, one that changes meanwhile may show either state. " +
    "With `snapshot=new`, all pages are read from one consistent snapshot.",
  request: {
    query: z.object({
      ...Range,
      limit: z.int().min(1).max(SCAN_LIMIT_MAX).optional().openapi({
        description: "Default 1000; lines: no limit. A page of large values may be shorter.",
      }),
      cursor: z.string().optional().openapi({ description: "Of a scan with equal parameters." }),
      reverse: Flag,
      keysOnly: Flag.openapi({ description: "Records without their values." }),
      countOnly: Flag.openapi({ description: "The number of records only." }),
      consistency: z.enum(["linearizable", "stale"]).optional(),
      maxStaleness: z.int().min(0).max(STALENESS_MS_MAX).optional(),
      snapshot: z.string().optional().openapi({
        description: "`new`, or the `snapshot` of the previous page.",
      }),
      moment: MomentParameter,
    }),
    headers: z.object(RoutingHeaders),
  },
  responses: {
    200: {
      description: "A page; or, if Accept asks for it, one record a line, then a line " +
        '{"done":true,"cursor","count","watchCursor","applied"}, or {"error":Problem,"cursor"}.',
      content: {
        "application/json": { schema: PageSchema },
        [LINES_TYPE]: { schema: z.string() },
      },
    },
    400: problemResponse("The request is malformed; invalid-cursor: not one of this scan."),
    409: problemResponse("feature-level: not every node knows moments."),
    410: problemResponse("history-gone: the moment is not kept any more."),
    414: problemResponse("A bound is too long."),
    503: problemResponse("A partition can't be read just now."),
  },
};

const clear: RouteDescription = {
  description:
    "In steps, not atomically: readers see some keys gone and others not yet. What is written " +
    "after the request was taken stays. The answer comes when all is done; what has begun goes on without " +
    "a client, too. At least one parameter is needed; an empty prefix means all keys.",
  request: {
    query: z.object(Range),
    headers: KeyedHeaders,
  },
  responses: {
    200: {
      description: "All of them are gone.",
      content: {
        "application/json": {
          schema: z.object({
            cleared: z.literal(true),
            deletedCount: z.int().optional().openapi({
              description: "Absent on a late replay, which does not remember it.",
            }),
            applied: Applied.optional().openapi({
              description:
                "With `Accept: application/json; applied=true`: by partition, a log index at which the keys were gone.",
            }),
          }).openapi("Cleared"),
        },
      },
    },
    400: problemResponse("The request is malformed."),
    414: problemResponse("A bound is too long."),
    429: problemResponse("Too many ranges are being cleared."),
    503: problemResponse("Definitely nothing was removed."),
    504: problemResponse(
      "It is not done yet; under the same idempotency key it can be waited for.",
    ),
  },
};

const release: RouteDescription = {
  description:
    "Releases the snapshot of a scan that will not be read to its end, so that it stops counting " +
    "against the limit of open snapshots. A scan that reaches its end releases its snapshot itself.",
  request: {
    query: z.object({
      snapshot: z.string().optional().openapi({
        description: "The `snapshot` of a page. Required unless `moment` is given.",
      }),
      moment: MomentParameter,
    }),
  },
  responses: {
    200: {
      description: "The snapshot is released, or was already gone.",
      content: { "application/json": { schema: z.object({ released: z.literal(true) }) } },
    },
    400: problemResponse("The request is malformed."),
    403: problemResponse("Another token created the snapshot."),
  },
};

export const scanDescriptions = { scan, clear, release };
