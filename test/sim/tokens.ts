// Bearer tokens for simulations with authentication enabled. Each token's secret is its name.

import { utf8Bytes } from "../../src/base/bytes.ts";
import { type AccessPolicy, TokenTable } from "../../src/http/access/mod.ts";
import type { HttpHandler } from "../../src/platform/ports.ts";
import { SimDigest } from "./digest.ts";

const TOKENS = [
  { name: "root", roles: ["read", "write", "admin"] },
  { name: "a", roles: ["read", "write"], prefixes: ["{t}a/", "{t}shared/"] },
  { name: "b", roles: ["read", "write"], prefixes: ["{t}b/", "{t}shared/"] },
  { name: "reader", roles: ["read"] },
  { name: "writer", roles: ["write"] },
  { name: "operator", roles: ["admin"] },
  { name: "limited", roles: ["read"], requestsPerSecond: 2, concurrency: 4 },
  { name: "tenant", roles: ["read", "write"], prefixes: ["in-", "{in-", "{deno/in-"] },
];

export function simPolicy(): AccessPolicy {
  const digest = new SimDigest();
  const tokens = TOKENS.map((token) => ({
    ...token,
    sha256: digest.sha256(utf8Bytes(token.name)).toHex(),
  }));
  const table = TokenTable.parse(JSON.stringify({ tokens }));
  return { tokens: () => table, hosts: [], corsOrigins: [] };
}

/** Wraps `handler` to authenticate requests that have no bearer token as `root`. */
export function withDefaultToken(handler: HttpHandler): HttpHandler {
  return (request, ...rest) => {
    if (!request.headers.has("authorization")) request.headers.set("authorization", "Bearer root");
    return handler(request, ...rest);
  };
}
