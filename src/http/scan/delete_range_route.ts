// Handles `DELETE /keys`: incremental deletion of a key range of any size, in every partition that
// can hold it. The deletion is not atomic, and a partition that has started continues if the client
// disconnects.

import { failure } from "../../node/errors.ts";
import { RequestOutcome } from "../../node/request_outcome.ts";
import type { Failure, WriteAnswer } from "../../node/service.ts";
import { idempotencyOf } from "../idempotency.ts";
import { JSON_INIT, refusalOf, refusedWrite } from "../keys/key_responses.ts";
import { bytesParameter, partitionsOfPrefix, RANGE_PARAMETERS, rangeOf } from "../key_range.ts";
import type { RouteParts } from "../context.ts";
import { failureResponse, RequestError } from "../problem.ts";
import { RequestHeaders, timeoutMsOf } from "../request_headers.ts";
import { parseQuery, splitUrl } from "../request_key.ts";
import { refuseConditions } from "../unsupported_headers.ts";
import { SCAN_PATH } from "./scan_route.ts";

/** `Accept` parameter that requests the log index at which each partition finished. */
const WANTS_APPLIED = /;\s*applied=true\b/;

/** Handles `DELETE /keys`. Rejects with `RequestError`. */
export async function handleClear(
  request: Request,
  { service, digest, requestTimeoutMs }: RouteParts,
): Promise<Response> {
  const parameters = parseQuery(splitUrl(request.url).query, RANGE_PARAMETERS);
  if (parameters.size === 0) {
    throw new RequestError(
      "invalid-parameter",
      "Specify the keys to delete with prefix, or with start and end; ?prefix= selects all keys",
    );
  }
  const headers = new RequestHeaders(request.headers);
  refuseConditions(request.headers);
  const bounds = ["prefix", "start", "end"].map((name) => bytesParameter(parameters, name));
  const [prefix, start, end] = bounds;
  const range = rangeOf(prefix, start, end);
  const timeoutMs = timeoutMsOf(headers.timeoutMs, requestTimeoutMs);
  const partitions = partitionsOfPrefix(service, prefix ?? "");
  const identity = {
    method: "DELETE",
    route: SCAN_PATH,
    key: "",
    details: bounds,
    contentType: "",
  };
  const idempotency = idempotencyOf(headers, digest, identity, new Uint8Array());
  const options = { forward: "forward", timeoutMs } as const;
  const isEmpty = range.end !== undefined && range.end <= range.start;
  const answers = isEmpty
    ? []
    : await Promise.all(partitions.map((partition) =>
      service.clear(partition, range.start, range.end, idempotency, options)
    ));
  return renderFailure(answers) ??
    renderCleared(answers as WriteAnswer[], WANTS_APPLIED.test(headers.accept ?? ""));
}

/** Renders the error for the whole request. Returns undefined if every partition was cleared. */
function renderFailure(answers: readonly (WriteAnswer | Failure)[]): Response | undefined {
  const outcome = new RequestOutcome();
  let failed: WriteAnswer | Failure | undefined;
  for (const answer of answers) {
    if (answer.ok && answer.applied.result.kind === "cleared") outcome.recordEffect();
    else failed ??= answer;
    if (!answer.ok) outcome.recordFailure(answer);
  }
  if (failed === undefined) return undefined;
  if (failed.ok && outcome.isNone) return refusedWrite(failed.applied);
  const cause = failed.ok
    ? failure(
      "unavailable",
      "none",
      `in partition ${failed.partition}: ${refusalOf(failed.applied).detail}`,
    )
    : failed;
  return failureResponse(outcome.report(cause), SCAN_PATH, false);
}

function renderCleared(answers: readonly WriteAnswer[], withApplied: boolean): Response {
  let deletedCount: number | undefined = 0;
  for (const { applied: { result } } of answers) {
    const count = result.kind === "cleared" ? result.deletedCount : undefined;
    // If a partition's cached result no longer has its count, the total is unknown.
    if (count === undefined) deletedCount = undefined;
    else if (deletedCount !== undefined) deletedCount += count;
  }
  const applied = withApplied
    ? Object.fromEntries(answers.map(({ partition, applied }) => [partition, applied.appliedIndex]))
    : undefined;
  const response = new Response(
    JSON.stringify({ cleared: true, deletedCount, applied }),
    JSON_INIT,
  );
  if (answers.some(({ applied }) => applied.replayed)) {
    response.headers.append("pontoon-replayed", "true");
  }
  return response;
}
