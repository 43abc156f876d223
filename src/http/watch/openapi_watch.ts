// OpenAPI descriptions of the `/watch` routes. `watch_route.ts` validates the requests.

import { z } from "zod";
import type { RouteDescription } from "../openapi/schema_route.ts";
import { optionalText } from "../openapi/schemas.ts";
import { bytes, Consistency, problemResponse, RoutingHeaders } from "../keys/openapi_keys.ts";
import { EVENTS_TYPE } from "./watch_route.ts";
import { PROGRESS_INTERVAL_MS } from "./watch_session.ts";

const SelectorParameters = {
  ...bytes("prefix", "Watch the keys with this prefix, which may be empty."),
  ...bytes("key", "Watch one key. Cannot be combined with `prefix`."),
  after: optionalText(
    "Cursor to resume after: an event's id, or the watchCursor of GET /keys. Default: the current state.",
  ),
  consistency: Consistency.describe(
    "With `stale`, the watch needs no leader, and stays on a node that is cut off.",
  ),
};

const startProblems = {
  410: problemResponse("history-gone: scan, then watch from that scan's watchCursor."),
  414: problemResponse("The key or prefix is too long."),
  503: problemResponse("A partition is unavailable, or too many streams are open."),
};

const watch: RouteDescription = {
  description:
    "The events put, delete and expire carry `partition` and either the record or its key and " +
    "revision. The delete of an evicted cache entry has `evicted: true`. " +
    "A progress event carries `applied` for each partition, and is sent when the watch " +
    `is established and after every ${PROGRESS_INTERVAL_MS / 1000} s of inactivity. The events ` +
    "bye (the node is stopping) and error (problem details) end the stream. Each event's id is a " +
    "cursor: send it as Last-Event-ID to any node to resume after that event. Within a partition, " +
    "events are delivered in order, without gaps or duplicates.",
  request: {
    query: z.object({
      ...SelectorParameters,
      until: z.literal("now").optional().describe(
        "Polls instead of streaming. Returns, without ids, every change after the cursor that was " +
          "committed when the request arrived. The final event `end` has the next cursor as its id, and " +
          "its `applied` shows how far each partition was read. A partition without a leader is omitted " +
          "from `applied` and keeps its position in the cursor. A response without `end` is incomplete: " +
          "retry with the same cursor.",
      ),
      wait: optionalText(
        "With `until`: seconds for which the poll waits if there is no change yet. It waits at most 40.",
      ),
      keysOnly: z.enum(["true", "false"]).optional().describe(
        "With `until`: events contain only the key and its revision.",
      ),
      name: optionalText(
        "Opens a multiplexed stream. This watch's events have a `watch` field with this name, and POST /watch adds further watches.",
      ),
    }),
    headers: z.object({
      ...RoutingHeaders,
      "Last-Event-ID": optionalText("Cursor to resume after. Takes precedence over `after`."),
    }),
  },
  responses: {
    200: {
      description: "The event stream. For a multiplexed stream, Pontoon-Stream has its ID.",
      content: { [EVENTS_TYPE]: { schema: z.string() } },
    },
    400: problemResponse(
      "The request is malformed, or the cursor is invalid for this watch (invalid-cursor).",
    ),
    ...startProblems,
  },
};

const SharedParameters = {
  stream: z.string().describe("The Pontoon-Stream ID of an open stream on this node."),
  name: z.string().describe("Name of the watch within the stream: letters, digits, - and _."),
};

const noStream = problemResponse("The stream has ended or belongs to another node.");

export const watchDescriptions = {
  "GET /watch": watch,
  "POST /watch": {
    description:
      "The watch's events are sent on the stream, with a `watch` field. Errors are the same as for GET /watch.",
    request: {
      query: z.object({ ...SharedParameters, ...SelectorParameters }),
      headers: z.object(RoutingHeaders),
    },
    responses: {
      204: { description: "The watch is established." },
      400: problemResponse("The request is malformed, or the name is already in use."),
      404: noStream,
      ...startProblems,
    },
  },
  "DELETE /watch": {
    description: "The stream ends when its last watch is removed.",
    request: { query: z.object(SharedParameters) },
    responses: {
      204: { description: "The watch was removed or did not exist." },
      404: noStream,
    },
  },
} satisfies Readonly<Record<string, RouteDescription>>;
