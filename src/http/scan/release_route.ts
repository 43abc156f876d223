// Serves DELETE /keys/moment, which releases the snapshot of a scan that a client stops reading, and
// decides who owns a snapshot. A snapshot name is untrusted input: only its creator may release it.

import type { Principal } from "../../auth/mod.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import { OWNER_TAG_BYTES, parseCutOwner } from "../../node/cut_name.ts";
import type { Digest } from "../../platform/ports.ts";
import { JSON_INIT } from "../keys/key_responses.ts";
import type { RouteDeps } from "../context.ts";
import { problem, RequestError } from "../problem.ts";
import { parseQuery } from "../request_key.ts";
import type { RouteContext } from "../route_context.ts";
import { parseSnapshotParameter, SNAPSHOT_PARAMETERS } from "./scan_request.ts";

/** Returns the tag that marks a principal's snapshots. It survives a rotation of the secret. */
export function ownerTag(principal: Principal | undefined, digest: Digest): string | undefined {
  if (principal === undefined) return undefined;
  const hash = digest.sha256(utf8Bytes(principal.name)).subarray(0, OWNER_TAG_BYTES);
  return Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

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
  if (parseCutOwner(moment) !== ownerTag(principal, digest)) {
    return problem("forbidden", "Cannot release a snapshot that another token created");
  }
  service.releaseCut(moment);
  return new Response('{"released":true}', JSON_INIT);
}
