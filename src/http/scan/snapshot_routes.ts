// Serves POST /keys/moment, which pins a snapshot for a read-only transaction, and DELETE
// /keys/moment, which releases a snapshot. A snapshot name is untrusted input: only its creator may
// release it.

import { parseWholeNumber } from "../../base/number_text.ts";
import { ownerTag, parseCutOwner } from "../../node/api/cut_name.ts";
import { JSON_INIT } from "../keys/key_responses.ts";
import type { RouteDeps } from "../context.ts";
import { failureResponse, invalidParameter, problem, RequestError } from "../problem.ts";
import { parseTimeoutMs, RequestHeaders } from "../request_headers.ts";
import { parseQuery } from "../request_key.ts";
import type { RouteContext } from "../route_context.ts";
import { parseSnapshotParameter, SNAPSHOT_PARAMETERS } from "./scan_request.ts";

/** Handles POST /keys/moment. Rejects with RequestError. */
export async function handlePin(
  request: Request,
  { service, requestTimeoutMs }: RouteDeps,
  { path, query, client }: Pick<RouteContext, "path" | "query" | "client">,
): Promise<Response> {
  const partitionText = parseQuery(query, ["partition"]).get("partition");
  const partitions = service.dataPartitions().filter((partition) =>
    partitionText === undefined || parseWholeNumber(partitionText) === partition
  );
  if (partitionText !== undefined && partitions.length === 0) {
    throw invalidParameter("partition", partitionText, "must be a data partition");
  }
  const timeoutMs = parseTimeoutMs(new RequestHeaders(request.headers).timeoutMs, requestTimeoutMs);
  const found = await service.pinSnapshot(partitions, { forward: "forward", timeoutMs, client });
  if (!found.ok) return failureResponse(found, path, false);
  return new Response(`{"snapshot":"${found.id}"}`, JSON_INIT);
}

/** Handles DELETE /keys/moment. Throws RequestError. */
export function handleRelease(
  _request: Request,
  { service, digest }: RouteDeps,
  { query, principal }: Pick<RouteContext, "query" | "principal">,
): Response {
  const snapshotId = parseSnapshotParameter(parseQuery(query, SNAPSHOT_PARAMETERS));
  if (snapshotId === undefined || snapshotId === "new") {
    throw new RequestError("invalid-parameter", "Cannot release: give the `snapshot` of a scan");
  }
  if (parseCutOwner(snapshotId) !== ownerTag(principal?.name, digest)) {
    return problem("forbidden", "Cannot release a snapshot that another token created");
  }
  service.releaseSnapshot(snapshotId);
  return new Response('{"released":true}', JSON_INIT);
}
