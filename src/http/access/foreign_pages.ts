// The defence against cross-site request forgery. A browser lets any page send some requests without
// a CORS preflight. The page cannot read the response, but the request must have no effect either.
// Most writes need a preflight because of their method or their JSON type. This file covers the
// rest: Deno KV's routes, and the requests that pin a snapshot.
//
// A request that needed a preflight is always let through. Whoever answered the preflight has allowed
// the page, and that may be a gateway in front of the node.
//
// The rules read only the request and its route, so anything that forwards requests can apply them.

import { problem } from "../problem.ts";
import { splitUrl } from "../request_key.ts";
import type { Route } from "../route.ts";

/** Values of `Content-Type`, including none, that a browser sends without a preflight. */
const SAFELISTED_TYPE =
  /^(?:$|text\/plain|multipart\/form-data|application\/x-www-form-urlencoded)/i;

/** Returns a rejection if another origin's page may have forged a Deno KV request. */
export function rejectForeignPost(
  route: Route,
  { headers, url }: Request,
  allowedOrigins: readonly string[],
): Response | undefined {
  if (route.keys !== "database") return undefined;
  // A browser sends `Origin` with every POST, also over plain HTTP.
  const origin = headers.get("origin");
  if (origin === null || allowedOrigins.includes(origin) || url.startsWith(`${origin}/`)) {
    return undefined;
  }
  return hasPreflightedHeader(headers) ? undefined : problem(
    "unsupported-media-type",
    "A page on another origin must send a bearer token or the body's Content-Type, " +
      "and be allowed with --cors-origin",
  );
}

/**
 * Returns a rejection if the request would pin something, and the browser's Fetch Metadata shows that
 * another origin's page sent it without a preflight. Other clients send no such metadata.
 */
export function rejectForeignPin(
  route: Route,
  { headers, url }: Request,
  allowedOrigins: readonly string[],
): Response | undefined {
  if (route.pins === undefined) return undefined;
  // Another port of the same host is `same-site`. An address that the user typed is `none`.
  const site = headers.get("sec-fetch-site");
  if (site !== "cross-site" && site !== "same-site") return undefined;
  if (isFromAllowedPage(headers, allowedOrigins)) return undefined;
  // Images, forms and links get no preflight, whatever headers a gateway has added since.
  const isCors = (headers.get("sec-fetch-mode") ?? "cors") === "cors";
  if (isCors && hasPreflightedHeader(headers)) return undefined;
  if (route.pins !== true && !route.pins(splitUrl(url).query)) return undefined;
  return problem(
    "forbidden",
    "A page on another origin cannot pin a snapshot without a preflight: allow the page with " +
      "--cors-origin, or send a bearer token or Pontoon-Timeout-Ms",
  );
}

/** Reports whether an allowed page sent the request. A link or an image has only a `Referer`. */
function isFromAllowedPage(headers: Headers, allowedOrigins: readonly string[]): boolean {
  const origin = headers.get("origin");
  if (origin !== null) return allowedOrigins.includes(origin);
  const referer = headers.get("referer") ?? "";
  return allowedOrigins.some((allowed) => referer.startsWith(`${allowed}/`));
}

/**
 * Reports whether the request has a header of the API that a page can send only after a preflight.
 * Other headers prove nothing. Proxies add their own, and the browser itself adds Basic credentials,
 * `If-None-Match` and `Last-Event-ID`.
 */
function hasPreflightedHeader(headers: Headers): boolean {
  return !SAFELISTED_TYPE.test(headers.get("content-type") ?? "") ||
    /^Bearer /i.test(headers.get("authorization") ?? "") ||
    [...headers.keys()].some((name) => name.startsWith("pontoon-") || name === "idempotency-key");
}
