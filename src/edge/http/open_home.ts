// Applies the local token file to the requests for a home that has no tokens.
//
// Access control has already checked a request's role, and the keys in its path and query. A node
// checks the rest while it serves the request, which a proxy cannot do. It therefore rejects what
// it cannot check in advance.

import { describeOtherKeys, missingRole, type Principal } from "../../auth/mod.ts";
import { encodeBase64Url } from "../../base/base64url.ts";
import { NO_BYTES } from "../../base/bytes.ts";
import { forbidden } from "../../http/access/mod.ts";
import { PACKED_PUTS_PATH, parsePackedPuts } from "../../http/batch/packed_puts_route.ts";
import { authorizeBody } from "../../http/json_routes.ts";
import { RequestError } from "../../http/problem.ts";
import type { Route } from "../../http/route.ts";

/** The routes without keys that neither show nor affect any key. */
const HARMLESS_PATHS = ["/keys/moment", "/watch"];

/** Returns a 403 response unless the principal may send a request. Throws `RequestError`. */
export function authorizeForOpenHome(
  route: Route,
  body: Uint8Array | undefined,
  principal: Principal,
): Response | undefined {
  const mayReachAnyKey = route.keys === undefined && !HARMLESS_PATHS.includes(route.path);
  if (mayReachAnyKey && principal.prefixes !== undefined) {
    return forbidden(principal, describeOtherKeys(principal, true));
  }
  if (route.path === PACKED_PUTS_PATH) {
    const then = parsePackedPuts(body ?? NO_BYTES)
      .map(({ key }) => ({ op: "put", key64: encodeBase64Url(key) }));
    return authorizeBody(route, { then }, principal);
  }
  // Some administration reads or changes keys, which the role `admin` alone does not allow.
  const missing = route.role === "admin" && route.keys !== undefined
    ? missingRole(principal, ["read", "write"])
    : undefined;
  if (missing !== undefined) return forbidden(principal, `the role ${missing}`);
  if (!("document" in route)) return undefined;
  const document = parseJson(body);
  const denial = authorizeBody(route, document, principal);
  const { reserve } = (document ?? {}) as { readonly reserve?: unknown };
  if (denial !== undefined || reserve === undefined) return denial;
  // Home would not skip the keys that the principal may only read, and so would hold up their writers.
  return authorizeBody(route, { reserve }, { ...principal, readPrefixes: undefined });
}

function parseJson(body: Uint8Array | undefined): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(body));
  } catch (cause) {
    throw new RequestError("invalid-json", `The body is not JSON: ${(cause as Error).message}`);
  }
}
