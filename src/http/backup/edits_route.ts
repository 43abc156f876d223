// Handles `POST /cluster/edits`, which replays another cluster's edits of a large collection.
//
// Edits are not idempotent, so each request names the highest revision that the collection may
// have. Their items bypass the JSON parser (invariant: items-from-parser), so the route validates
// them against the local replica and requires the admin role.

import { EDITS_TYPE } from "../../backup/mod.ts";
import { CONTENT_TYPE_SIZE_BYTES_MAX, TXN_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Failure } from "../../node/service.ts";
import { areEditsSafe } from "../../store/mod.ts";
import type { Expiry, TxnCommand } from "../../store/types.ts";
import type { RouteDeps } from "../context.ts";
import { renderWrite } from "../keys/key_responses.ts";
import { parseTtlMs } from "../keys/ttl.ts";
import { failureResponse, RequestError } from "../problem.ts";
import { parseRequestOptions, RequestHeaders, requireUncoded } from "../request_headers.ts";
import { keyFromBase64Url, parseQuery } from "../request_key.ts";
import { parseInteger } from "../scalar_parameters.ts";

const EXPIRES_AT = { name: "expiresAt", min: 1, rule: "must be a Unix time in ms" };
const SINCE = { name: "since", rule: "must be a revision" };

function parseExpiry(parameters: ReadonlyMap<string, string>): Expiry {
  const [ttlMs, expiresAt] = [parseTtlMs(parameters.get("ttl")), parameters.get("expiresAt")];
  if (expiresAt === undefined) {
    return ttlMs === undefined ? { kind: "none" } : { kind: "after", ttlMs };
  }
  if (ttlMs !== undefined) {
    throw new RequestError("invalid-parameter", "ttl and expiresAt are mutually exclusive");
  }
  return { kind: "wall", timeMs: parseInteger(expiresAt, EXPIRES_AT) };
}

/** Applies the edits in the request's body. Rejects with `RequestError`. */
export async function replayEdits(
  request: Request,
  { service, bodies, requestTimeoutMs }: RouteDeps,
  query: string,
): Promise<Response> {
  const parameters = parseQuery(query, ["key64", "type", "since", "ttl", "expiresAt"]);
  const key = keyFromBase64Url(parameters.get("key64") ?? "");
  const contentType = parameters.get("type") ?? "";
  if (!/^[!-~]+$/.test(contentType) || contentType.length > CONTENT_TYPE_SIZE_BYTES_MAX) {
    throw new RequestError("invalid-parameter", "type must be the collection's content type");
  }
  const since = parseInteger(parameters.get("since") ?? "", SINCE);
  const expiry = parseExpiry(parameters);
  const headers = new RequestHeaders(request.headers);
  requireUncoded(headers);
  if (headers.contentType !== EDITS_TYPE) {
    throw new RequestError("invalid-header", `Content-Type must be ${EDITS_TYPE}`);
  }
  const options = parseRequestOptions(headers, requestTimeoutMs);
  const edits = await bodies.read(request, headers.contentLength, TXN_SIZE_BYTES_MAX);
  const fail = (failure: Failure) =>
    failureResponse(failure, `/cluster/edits?${query}`, options.forward === "redirect");
  const found = await service.readItems({ key, itemsMax: 1 }, options);
  if (!found.ok) return fail(found);
  const revision = found.record?.revision;
  if (revision === undefined || revision > since) return Response.json({ revision: null });
  // The transaction compares the revision, so it edits exactly the lists that were validated.
  const local = service.applied(service.partitionOf(key));
  const lists = local?.metadata(key)?.revision === revision ? local.lists(key) : undefined;
  if (lists === undefined || !areEditsSafe(contentType, lists, edits)) {
    return Response.json({ revision: null });
  }
  const command: TxnCommand = {
    kind: "txn",
    compares: [{ target: "revision", operator: "=", key, revision }],
    then: [{ kind: "edit", key, contentType, isNew: false, edits, expiry }],
    else: [],
  };
  const response = await service.write(command, undefined, options);
  if (!response.ok) return fail(response);
  const { result } = response.applied;
  if (result.kind === "txn") {
    return Response.json({ revision: result.succeeded ? result.revision : null });
  }
  const isMisfit = result.kind === "txn-failed" && result.error === "no-such-items";
  return isMisfit ? Response.json({ revision: null }) : renderWrite(response, key);
}
