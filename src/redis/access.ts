// Which clients may use the door. The answer comes from the tokens that the HTTP API goes by.

import type { Principal } from "../auth/mod.ts";
import { latin1FromBytes, utf8Bytes } from "../base/bytes.ts";

export interface Access {
  /** Whether clients must show a token now. */
  isGuarded(): boolean;
  /** The principal of a token now; undefined if the token is unknown. */
  find(token: string): Principal | undefined;
  /** Counts some requests against the principal's limit, or says why they are refused. */
  begin(principal: Principal): string | undefined;
  end(principal: Principal): void;
}

/** All clients may do everything. */
export const OPEN_ACCESS: Access = {
  isGuarded: () => false,
  find: () => undefined,
  begin: () => undefined,
  end: () => {},
};

/** The principal's name as clients send and get it: its UTF-8, one character per byte. */
export function userNameOf({ name }: Principal): string {
  return latin1FromBytes(utf8Bytes(name));
}
