// Adds the client's bearer token to its requests.

import type { ConnectOptions } from "./types.ts";

/** Returns whether a header can carry a token. The runtime's own error would quote the token. */
export function isValidToken(token: string): boolean {
  return /^[\t\x20-\x7e\x80-\xff]*$/.test(token.trim());
}

function formatBearer(token: string): string {
  if (isValidToken(String(token))) return `Bearer ${String(token).trim()}`;
  throw new TypeError("Cannot use the token: it has a line break or another invalid character");
}

/**
 * Returns a function that builds the `Authorization` header. A token callback runs on every use.
 * Throws `TypeError`.
 */
export function createAuthorizer(token: ConnectOptions["token"]): () => string | undefined {
  if (typeof token === "function") return () => formatBearer(token());
  const header = token === undefined ? undefined : formatBearer(token);
  return () => header;
}

/**
 * Wraps `fetcher` to add the `Authorization` header. The SDK always passes headers as plain
 * objects.
 */
export function withAuthorization(
  fetcher: typeof fetch,
  authorizationNow: () => string | undefined,
): typeof fetch {
  return (input, init) => {
    const authorization = authorizationNow();
    if (authorization === undefined) return fetcher(input, init);
    const headers = { ...init?.headers as Record<string, string>, authorization };
    return fetcher(input, { ...init, headers });
  };
}
