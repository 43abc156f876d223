// Bearer tokens for simulations with authentication enabled. Each token's secret is its name.

import { utf8Bytes } from "../../../src/base/bytes.ts";
import { type AccessPolicy, TokenTable } from "../../../src/http/access/mod.ts";
import type { HttpHandler } from "../../../src/platform/ports.ts";
import { SimDigest } from "./digest.ts";

const TOKENS = [
  { name: "root", roles: ["read", "write", "admin"] },
  { name: "a", roles: ["read", "write"], prefixes: ["{t}a/", "{t}shared/"] },
  { name: "b", roles: ["read", "write"], prefixes: ["{t}b/", "{t}shared/"] },
  { name: "peer", roles: ["read", "write"] },
  { name: "reader", roles: ["read"] },
  { name: "writer", roles: ["write"] },
  { name: "operator", roles: ["admin"] },
  { name: "limited", roles: ["read"], requestsPerSecond: 2, concurrency: 4 },
  { name: "bystander", roles: ["read", "write"], prefixes: ["in-apart"] },
  { name: "tenant", roles: ["read", "write"], prefixes: ["in-", "{in-", "{deno/in-"] },
];

export interface Rights {
  readonly roles: readonly string[];
  readonly prefixes?: readonly string[] | undefined;
  readonly readPrefixes?: readonly string[] | undefined;
}

/** The tokens that the current run has added. */
const added = new Map<string, Rights>();
let table: TokenTable | undefined;

/** Adds, changes or removes a token on all nodes, as a reload of the token file does. */
export function setToken(name: string, rights: Rights | undefined): void {
  if (rights === undefined) added.delete(name);
  else added.set(name, rights);
  table = undefined;
}

/** Removes the tokens of an earlier run. */
export function resetTokens(): void {
  for (const name of [...added.keys()]) setToken(name, undefined);
}

function buildTable(): TokenTable {
  const digest = new SimDigest();
  const tokens = [...TOKENS, ...[...added].map(([name, rights]) => ({ name, ...rights }))]
    .map((token) => ({ ...token, sha256: digest.sha256(utf8Bytes(token.name)).toHex() }));
  return TokenTable.parse(JSON.stringify({ tokens }));
}

export function simPolicy(): AccessPolicy {
  return { tokens: () => table ??= buildTable(), hosts: [], corsOrigins: [] };
}

/** Wraps `handler` to authenticate requests that have no bearer token as `root`. */
export function withDefaultToken(handler: HttpHandler): HttpHandler {
  return (request, ...rest) => {
    if (!request.headers.has("authorization")) request.headers.set("authorization", "Bearer root");
    return handler(request, ...rest);
  };
}
