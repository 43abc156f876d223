// Authentication interface of the Redis frontend. It uses the same bearer tokens as the HTTP API.

import type { Principal } from "../auth/mod.ts";
import { latin1FromBytes, utf8Bytes } from "../base/bytes.ts";

export interface Access {
  /** Returns whether clients must currently authenticate. */
  requiresAuth(): boolean;
  /** Returns a token's current principal, or undefined if the token is unknown. */
  find(token: string): Principal | undefined;
  /**
   * Admits a request under the principal's limits, or returns the reason for rejecting it. Pair
   * with `end`.
   */
  begin(principal: Principal): string | undefined;
  end(principal: Principal): void;
}

/** Returns the principal's name as a Redis user name: UTF-8 bytes in a latin1 string. */
export function encodeUserName({ name }: Principal): string {
  return latin1FromBytes(utf8Bytes(name));
}
