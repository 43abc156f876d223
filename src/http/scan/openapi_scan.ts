// OpenAPI descriptions of the `/keys` routes. Their handlers validate the requests by hand.

import { z } from "zod";
import { SCAN_LIMIT_MAX, STALENESS_MS_MAX } from "../../base/limits.ts";
import {
  bytes,
  Consistency,
  Flag,
  json,
  KeyedHeaders,
  problemResponse,
  RoutingHeaders,
  SnapshotAlias,
} from "../keys/openapi_keys.ts";
import type { RouteDescription } from "../openapi/schema_route.ts";
import { KeyRecordSchema, optionalText, RecordSchema } from "../openapi/schemas.ts";
import { LINES_TYPE } from "./scan_route.ts";

const Range = {
  ...bytes("prefix", "Only keys with this prefix."),
  ...bytes("start", "Inclusive lower bound."),
  ...bytes("end", "Exclusive upper bound."),
};

const Applied = z.record(z.string(), z.int()).describe(
  "For each partition, the log index at which this request first read it.",
);
const WatchCursor = z.string().describe(
  "Cursor for GET /watch?after=… that delivers every change since the scan started.",
);

const SnapshotFields = {
  snapshot: optionalText(
    "ID of the snapshot, if one was requested. Pass it when requesting the next page.",
  ),
  moment: optionalText("Alias of `snapshot`."),
};

const PageSchema = z.union([
  z.object({
    keys: z.array(z.union([RecordSchema, KeyRecordSchema])),
    cursor: z.string().nullable().describe(
      "Cursor for the next page, or null if the scan is complete.",
    ),
    watchCursor: WatchCursor,
    applied: Applied,
    ...SnapshotFields,
  }),
  z.object({ count: z.int(), watchCursor: WatchCursor, applied: Applied, ...SnapshotFields }),
]).meta({ id: "Page" });

const scan: RouteDescription = {
  description:
    "Each partition's part of a page is linearizable, but by default the scan as a whole is not a " +
    "snapshot. A key that exists throughout is returned exactly once, and a key that changes during " +
    "the scan may be returned in either state. " +
    "With `snapshot=new`, all pages are read from one consistent snapshot.",
  request: {
    query: z.object({
      ...Range,
      limit: z.int().min(1).max(SCAN_LIMIT_MAX).optional().describe(
        "Maximum number of records. Default: 1000, or unlimited for NDJSON. A page of large values may be shorter.",
      ),
      cursor: optionalText(
        "The `cursor` of the previous page. The other parameters must be the same.",
      ),
      reverse: Flag,
      keysOnly: Flag.describe("Omit the values."),
      countOnly: Flag.describe("Return only the number of records."),
      consistency: Consistency,
      maxStaleness: z.int().min(0).max(STALENESS_MS_MAX).optional(),
      snapshot: optionalText("`new`, or the `snapshot` of the previous page."),
      moment: SnapshotAlias,
    }),
    headers: z.object({
      ...RoutingHeaders,
      "Pontoon-Min-Applied": z.string().optional().meta({
        description: "For stale scans: the log index that each replica must have applied.",
        example: "1:20,2:7",
      }),
    }),
  },
  responses: {
    200: {
      description:
        "A JSON page or, if Accept requests NDJSON, one record per line followed by a final line " +
        '{"done":true,"cursor","count","watchCursor","applied"} or {"error":Problem,"cursor"}.',
      content: {
        "application/json": { schema: PageSchema },
        [LINES_TYPE]: { schema: z.string() },
      },
    },
    400: problemResponse(
      "The request is malformed, or the cursor belongs to another scan (invalid-cursor).",
    ),
    410: problemResponse("history-gone: the snapshot is no longer available."),
    414: problemResponse("A bound is too long."),
    503: problemResponse("A partition is unavailable."),
  },
};

const clear: RouteDescription = {
  description:
    "The deletion is incremental and not atomic: readers may see a partly deleted range. Keys " +
    "written after the request was accepted are not deleted. The response is sent on completion, " +
    "and a deletion that has started continues if the client disconnects. At least one parameter " +
    "is required, and no bound may be empty.",
  request: {
    query: z.object({
      ...Range,
      all: z.boolean().optional().describe("Whether to delete every key. It excludes the bounds."),
    }),
    headers: KeyedHeaders,
  },
  responses: {
    200: {
      description: "The range was deleted.",
      content: {
        "application/json": {
          schema: z.object({
            cleared: z.literal(true),
            deletedCount: z.int().optional().describe(
              "Absent if the response is a late replay whose count is no longer cached.",
            ),
            applied: Applied.optional().describe(
              "With `Accept: application/json; applied=true`: for each partition, a log index at which the deletion was complete.",
            ),
          }).meta({ id: "Cleared" }),
        },
      },
    },
    414: problemResponse("A bound is too long."),
    429: problemResponse("Too many range deletions are in progress."),
    503: problemResponse("Nothing was deleted."),
    504: problemResponse(
      "The deletion may still be in progress. Retry with the same idempotency key to wait for it.",
    ),
  },
};

const pin: RouteDescription = {
  description:
    "Pins a consistent snapshot, which `POST /txn`, `GET /keys` and `GET /key` can read until it is " +
    "released. Concurrent requests may share one snapshot, so release it exactly once.",
  request: {
    query: z.object({
      partition: optionalText("The only partition to pin. Default: all partitions."),
    }),
  },
  responses: {
    200: json("The snapshot is pinned.", z.object({ snapshot: z.string() })),
    503: problemResponse("No snapshot could be taken in time."),
  },
};

const release: RouteDescription = {
  description:
    "Releases the snapshot of a scan that will not be read to its end, so that it stops counting " +
    "against the limit of open snapshots. A scan that reaches its end releases its snapshot itself.",
  request: {
    query: z.object({
      snapshot: optionalText("The `snapshot` of a page. Required unless `moment` is given."),
      moment: SnapshotAlias,
    }),
  },
  responses: {
    200: json(
      "The snapshot is released, or was already gone.",
      z.object({ released: z.literal(true) }),
    ),
    403: problemResponse("Another token created the snapshot."),
  },
};

export const scanDescriptions = {
  "GET /keys": scan,
  "DELETE /keys": clear,
  "POST /keys/moment": pin,
  "DELETE /keys/moment": release,
};
