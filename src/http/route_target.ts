// What a handler is told of a request beside the request itself. Types only.

import type { Client } from "../node/answers.ts";
import type { Principal, Role } from "../auth/mod.ts";

/** Admits the calls that one request carries, by its token as it is then. */
export interface CallGate {
  /** Whether the token allows this, and nothing else has to be counted or told. */
  isFree(role: Role, key: string): boolean;
  /** Counts a malformed call against the token's rate. Returns the 429 if that is used up. */
  countMalformed(): Response | undefined;
  /** Answers a call as a request of its own. */
  ask(request: Request): Response | Promise<Response>;
}

export interface RouteTarget {
  /** As they came, undecoded; the query without its "?". */
  readonly path: string;
  readonly query: string;
  /** The token's holder, if the node asks for tokens and the route needs one. */
  readonly principal?: Principal;
  /** For a route that `carries` calls. */
  readonly gate?: CallGate;
  readonly client: Client;
}
