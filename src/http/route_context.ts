// Types for the per-request context that handlers receive with the `Request`.

import type { RequestClient } from "../node/api/response_budget.ts";
import type { Principal, Role } from "../auth/mod.ts";
import type { RequestLabels } from "./request_labels.ts";

/**
 * Admission control for the calls in a `POST /calls` request, based on the token's current rights.
 */
export interface CallGate {
  /**
   * Reports whether a call may take the fast path: the token allows it and has no limits to
   * enforce.
   */
  isFree(role: Role, key: string): boolean;
  /** Charges a malformed call to the token's rate limit. Returns a 429 if the limit is exceeded. */
  countMalformed(): Response | undefined;
  /** Dispatches a call as a separate request, with all access checks. `signal` aborts it. */
  ask(
    request: Request,
    signal: AbortSignal,
    awaitRoom?: RequestClient["awaitRoom"],
    permit?: RequestClient["permit"],
  ): Response | Promise<Response>;
}

export interface RouteContext {
  /** Undecoded path and query. The query excludes the "?". */
  readonly path: string;
  readonly query: string;
  /** The authenticated principal. Absent if authentication is disabled or the route is open. */
  readonly principal?: Principal;
  /** Set only for a route that `carries` calls. */
  readonly gate?: CallGate;
  readonly client: RequestClient;
  /** Labels derived from the request's body, set once the body has been read. */
  labels?: RequestLabels | undefined;
}
