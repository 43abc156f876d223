// OpenAPI description of `POST /calls`. `call.ts` and `call_batch.ts` validate the requests.

import { z } from "zod";
import type { RouteDescription } from "../openapi/schema_route.ts";
import { problemResponse } from "../keys/openapi_keys.ts";

const LineSchema = z.object({
  line: z.int().optional().describe("Batch ID, echoed in the response lines."),
  session: z.string().optional().describe("Session ID for the batch's writes: 32 hex digits."),
  forward: z.enum(["never"]).optional(),
  calls: z.array(z.array(z.unknown())).describe(
    "[METHOD, TARGET, TIMEOUT_MS, SEQUENCE, ACKNOWLEDGED, BODY, HEADERS] each.",
  ),
}).meta({ id: "CallsLine" });

const ResponsesSchema = z.object({
  line: z.int(),
  answers: z.array(z.array(z.unknown())).describe(
    "One [INDEX, STATUS, APPLIED, BODY, RETRY_AFTER, TEXT] per call, in order of completion.",
  ),
}).meta({ id: "CallsAnswers" });

export const callsDescription: RouteDescription = {
  description: "The SDK's batch protocol. Each call means the same as a separate request.",
  request: { body: { required: true, content: { "application/json": { schema: LineSchema } } } },
  responses: {
    200: {
      description: "Lines of results, until every call has one.",
      content: { "application/x-ndjson": { schema: ResponsesSchema } },
    },
    400: problemResponse("The batch is malformed. Nothing was applied."),
    413: problemResponse("The batch is too large."),
    415: problemResponse("The body is not application/json."),
  },
};
