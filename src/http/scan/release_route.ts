// Serves DELETE /keys/moment, which releases the snapshot of a scan that a client stops reading, and
// decides who owns a snapshot. A snapshot name is untrusted input: only its creator may release it.

import { ownerTag, parseCutOwner } from "../../node/cut_name.ts";
import { JSON_INIT } from "../keys/key_responses.ts";
import type { RouteDeps } from "../context.ts";
import { problem, RequestError } from "../problem.ts";
import { parseQuery } from "../request_key.ts";
import type { RouteContext } from "../route_context.ts";
import { parseSnapshotParameter, SNAPSHOT_PARAMETERS } from "./scan_request.ts";

/** Handles DELETE /keys/moment. Throws RequestError. */
export function handleRelease(
  _request: Request,
  { service, digest }: RouteDeps,
  { query, principal }: Pick<RouteContext, "query" | "principal">,
): Response {
  const moment = parseSnapshotParameter(parseQuery(query, SNAPSHOT_PARAMETERS));
  if (moment === undefined || moment === "new") {
    throw new RequestError("invalid-parameter", "Cannot release: give the `snapshot` of a scan");
  }
  if (parseCutOwner(moment) !== ownerTag(principal?.name, digest)) {
    return problem("forbidden", "Cannot release a snapshot that another token created");
  }
  service.releaseCut(moment);
  return new Response('{"released":true}', JSON_INIT);
}
