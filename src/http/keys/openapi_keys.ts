// OpenAPI descriptions of the `/key` routes. `key_routes.ts` validates the requests by hand, so
// this module is loaded only with the other schemas.

import { z } from "zod";
import {
  IDEMPOTENCY_KEY_SIZE_BYTES_MAX,
  ITEMS_PAGE_MAX,
  KEY_SIZE_BYTES_MAX,
  STALENESS_MS_MAX,
} from "../../base/limits.ts";
import { ENTITY_TAG } from "../../base/entity_tags.ts";
import type { RouteDescription } from "../openapi/schema_route.ts";
import { PROBLEM_TYPE } from "../problem.ts";
import { TTL_SECONDS_MAX, TTL_SECONDS_MIN } from "./ttl.ts";
import {
  DeletedSchema,
  KeyMembers,
  optionalText,
  ProblemSchema,
  RecordSchema,
  TimeToLiveSchema,
  TouchedSchema,
  WrittenSchema,
} from "../openapi/schemas.ts";
import { IncrementMembers } from "../txn/operations.ts";
import { SESSION } from "../idempotency.ts";

const IncrementSchema = z.strictObject(IncrementMembers).meta({ id: "Increment" });
const IncrementedSchema = z.object({
  ...KeyMembers,
  value: z.string().describe("The new value, as a decimal string."),
  revision: z.int(),
}).meta({ id: "Incremented" });

type Responses = RouteDescription["responses"];

/** Describes a problem response. */
export function problemResponse(description: string) {
  return { description, content: { [PROBLEM_TYPE]: { schema: ProblemSchema } } };
}

export function json(description: string, schema: z.ZodType) {
  return { description, content: { "application/json": { schema } } };
}

/**
 * Schema of a key in the path. Its character limit is only an upper bound, since the real limit is
 * in bytes.
 */
export const Key = z.string().min(1).max(KEY_SIZE_BYTES_MAX).regex(/^(?!\.{1,2}$)/).describe(
  "The key: 1 to 4096 bytes of UTF-8, percent-encoded, with a slash as %2F. Cannot be . or ..",
);
/** Matches canonical base64url: no padding, and unused bits set to zero. */
const BASE64URL = /^(?:[\w-]{4})*(?:[\w-][AQgw]|[\w-]{2}[AEIMQUYcgkosw048])?$/;
export const Key64 = z.string().min(2).max(Math.ceil(KEY_SIZE_BYTES_MAX * 4 / 3)).regex(BASE64URL)
  .describe(
    "The key in base64url without padding. Use it for . and .. and for keys that are not UTF-8.",
  );

/** Headers accepted by every data route. */
export const RoutingHeaders = {
  "Pontoon-Forward": z.enum(["never", "redirect"]).optional().describe(
    "If another node is the leader, return 421 (never) or 307 (redirect) instead of forwarding.",
  ),
  "Pontoon-Timeout-Ms": z.int().min(1).max(60_000).optional(),
};

const keyedHeaders = {
  ...RoutingHeaders,
  "Idempotency-Key": z.string().regex(/^(?:[\x21-\x7e]+|"[\x20-\x7e]+"(?:\/\d+)?)$/).max(
    IDEMPOTENCY_KEY_SIZE_BYTES_MAX,
  )
    .optional(),
  "Pontoon-Session": z.string().regex(SESSION).optional().describe(
    "SESSION;seq=N;ack=M, where SESSION is 32 hex digits and N starts at 1, optionally followed by ;scope=all and ;quick. Cannot be combined with Idempotency-Key.",
  ),
};

/** Headers of writes that take no conditional headers. */
export const KeyedHeaders = z.object(keyedHeaders);

/** Schema of `If-Match`: one revision in ETag form, or `*`. */
const IfMatch = z.string().regex(new RegExp(`^\\*$|${ENTITY_TAG.source}`)).optional().describe(
  'The ETag of an earlier response, one revision ("7") or *.',
);
const ENTITY_TAGS =
  /^(?:\*|[ ,]*(?:W\/)?"[\x21\x23-\x7e]*"(?: *,[ ,]*(?:W\/)?"[\x21\x23-\x7e]*")*[ ,]*)$/;

const WriteHeaders = {
  ...keyedHeaders,
  "If-Match": IfMatch,
};

const ReadHeaders = {
  ...RoutingHeaders,
  "Pontoon-Min-Applied": z.int().min(0).optional().describe(
    "For stale reads: the log index that the replica must have applied.",
  ),
  "If-Match": IfMatch,
  "If-None-Match": z.string().regex(ENTITY_TAGS).optional().describe(
    "* or a list of ETags. The response is 304 if one of them matches.",
  ),
};

/** A query parameter that is true if it has no value. */
export const Flag = z.enum(["", "true", "false"]).optional();
export const Consistency = z.enum(["linearizable", "stale"]).optional();
export const SnapshotAlias = optionalText("Alias of `snapshot`. Sending both is an error.");

/** Describes a parameter that can be given either as text or in base64url. */
export function bytes(name: string, description: string) {
  const alternative = `Alternative to \`${name}\`, in base64url.`;
  return { [name]: optionalText(description), [`${name}64`]: optionalText(alternative) };
}

const ReadQuery = {
  raw: Flag.describe("Return the raw bytes instead of a JSON record."),
  consistency: Consistency,
  maxStaleness: z.int().min(0).max(STALENESS_MS_MAX).optional().describe(
    "For stale reads: maximum staleness in milliseconds. If the replica is staler, the leader is read.",
  ),
};

const PageQuery = {
  limit: z.int().min(1).max(ITEMS_PAGE_MAX).optional().describe(
    "Maximum number of collection items to return. Continue with the `next` cursor.",
  ),
  after: optionalText("The `next` cursor of the previous page."),
  snapshot: optionalText("The `snapshot` of a scan to read from."),
  moment: SnapshotAlias,
};

const PutQuery = {
  ttl: z.number().min(TTL_SECONDS_MIN).max(TTL_SECONDS_MAX).optional().describe(
    "TTL in seconds. Fractions are allowed.",
  ),
};

export const NOT_LEADER = problemResponse(
  "Another node is the leader, and Pontoon-Forward: never forbids forwarding.",
);

const common: Responses = {
  307: {
    description:
      "With Pontoon-Forward: redirect, another node is the leader. Location has its URL.",
  },
  400: problemResponse("The request is malformed. `detail` gives the reason."),
  414: problemResponse("The key is too long."),
  421: NOT_LEADER,
  500: problemResponse("Internal error. The outcome of a write is unknown."),
  503: problemResponse("The request was not applied."),
};

const writeResponses: Responses = {
  ...common,
  409: problemResponse("The session has already acknowledged this sequence number."),
  412: problemResponse("The condition failed. `revision` is the key's current revision."),
  422: problemResponse("The idempotency key was already used for a different request."),
  429: problemResponse("The idempotency table is full."),
  504: problemResponse("The outcome is unknown."),
};

const Bytes = z.string().meta({ format: "binary" });

const readResponses: Responses = {
  ...common,
  200: {
    description: "The record, or its raw bytes. The ETag identifies its revision.",
    headers: { ETag: { description: "The value for If-Match.", schema: { type: "string" } } },
    content: {
      "application/json": { schema: RecordSchema },
      "application/octet-stream": { schema: Bytes },
    },
  },
  304: { description: "If-None-Match matches the current revision." },
  404: problemResponse("The key does not exist."),
  412: problemResponse("If-Match does not match the current revision."),
};

/** Describes a POST to a key's subresource. */
function posted(
  schema: z.ZodType,
  responses: Responses,
  type = "application/json",
  required = true,
): RouteDescription {
  return {
    request: {
      headers: z.object(WriteHeaders),
      body: { required, content: { [type]: { schema } } },
    },
    responses: {
      ...writeResponses,
      415: problemResponse("The body is not application/json."),
      ...responses,
    },
  };
}

/** Descriptions by route. `openapi/spec.ts` adds the key parameter. */
export const keyDescriptions = {
  "GET /key/{key}": {
    request: { query: z.object({ ...ReadQuery, ...PageQuery }), headers: z.object(ReadHeaders) },
    responses: readResponses,
  },
  "PUT /key/{key}": {
    request: {
      query: z.object(PutQuery),
      headers: z.object({
        ...WriteHeaders,
        "If-None-Match": z.literal("*").optional().describe("Write only if the key is absent."),
      }),
      body: {
        description: "The value. It is stored verbatim, with its content type.",
        // Generated clients send the first type literally, and the node would store `*/*`.
        content: {
          "text/plain": { schema: z.string() },
          "application/octet-stream": { schema: Bytes },
          "*/*": { schema: Bytes },
        },
      },
    },
    responses: {
      ...writeResponses,
      200: json("Replaced.", WrittenSchema),
      201: json("Created.", WrittenSchema),
      408: problemResponse("The request body timed out."),
      413: problemResponse("The value is too large."),
      415: problemResponse("Content-Encoding is not supported."),
    },
  },
  "DELETE /key/{key}": {
    request: { headers: z.object(WriteHeaders) },
    responses: {
      ...writeResponses,
      200: json("Removed.", DeletedSchema),
      404: problemResponse("The key does not exist."),
    },
  },
  "POST /key/{key}/ttl": posted(TimeToLiveSchema, {
    200: json("The TTL was changed, and the key has a new revision.", TouchedSchema),
    404: problemResponse("The key does not exist."),
  }),
  "POST /key/{key}/items": posted(
    z.unknown(),
    {
      200: json("The items were added, and the key has a new revision.", WrittenSchema),
      201: json("Created.", WrittenSchema),
      409: problemResponse("Some of the items already exist, or the value has the wrong type."),
    },
    "application/x-redis-hash+json",
  ),
  "POST /key/{key}/increment": posted(
    IncrementSchema,
    {
      200: json("The value was incremented, and the key has a new revision.", IncrementedSchema),
      409: problemResponse("The value is not a number, or the result is out of range."),
    },
    "application/json",
    false,
  ),
} satisfies Readonly<Record<string, RouteDescription>>;
