// Checks every route with every kind of token. A request without the route's roles, or outside its
// token's prefixes, must get 401 or 403 and change nothing. Any other request must get neither.

import { assert, assertEquals } from "@std/assert";
import { type HttpRequest, JSON_BODY } from "../http_user.ts";
import { checkReadPrefixes } from "./read_prefixes.ts";
import { NodeClient, type Round } from "./round.ts";

/** Roles of the tokens of `../../tokens.ts`: read, write and admin. */
const TOKEN_ROLES = { reader: "r", writer: "w", operator: "a", tenant: "rw", unknown: "" } as const;
const REQUESTS_PER_ROUND = 12;
/** Key outside the tenant's prefixes. No permitted request changes it. */
const CANARY = "canary";

interface Probe {
  /** Roles that the request needs. */
  readonly roles: string;
  /** Query and body. A permitted write has a false condition or is invalid. */
  readonly query?: string;
  readonly body?: unknown;
  /** Whether the request names no key outside the tenant's prefixes. */
  readonly isKeyless?: true;
  /** Whether the request needs a valid token, although it needs no role. */
  readonly needsToken?: true;
}

const open: Probe = { roles: "", isKeyless: true };
const status: Probe = { roles: "r", isKeyless: true };
const admin: Probe = { roles: "a", body: { invalid: true } };
const invalid = "?invalid=1";

function coordinationProbes(kind: string): Record<string, Probe> {
  const body = { name: CANARY, token: 1 };
  return {
    [`POST /${kind}`]: { roles: "rw", body },
    [`POST /${kind}/renew`]: { roles: "rw", body },
    [`POST /${kind}/wait`]: { roles: "r", body },
    [`POST /${kind}/release`]: { roles: "rw", body },
    [`POST /${kind}/holder`]: { roles: "r", body: { name: CANARY } },
  };
}

/** One request for each row of the route table, with roles that are stated independently of it. */
export const PROBES: Readonly<Record<string, Probe>> = {
  "GET /key/{key}": { roles: "r" },
  "HEAD /key/{key}": { roles: "r" },
  "PUT /key/{key}": { roles: "w", body: "changed" },
  "DELETE /key/{key}": { roles: "w" },
  "POST /key/{key}/increment": { roles: "rw", body: {} },
  "POST /key/{key}/items": { roles: "w", body: [] },
  "POST /key/{key}/ttl": { roles: "w", body: { ttl: 0.001 } },
  "GET /keys": { roles: "r", query: `?prefix=${CANARY}` },
  "DELETE /keys": { roles: "w", query: `?prefix=${CANARY}/` },
  "POST /keys/moment": { ...status, query: invalid },
  "DELETE /keys/moment": status,
  "GET /watch": { roles: "r", query: `?key=${CANARY}&until=now` },
  "POST /watch": { roles: "r", query: `?key=${CANARY}&stream=none&name=a` },
  "DELETE /watch": { ...status, query: "?stream=none&name=a" },
  "POST /txn": {
    roles: "rw",
    body: { if: [{ key: CANARY, revision: 1 }], then: [{ op: "delete", key: CANARY }] },
  },
  "POST /batch": {
    roles: "w",
    body: { operations: [{ op: "delete", key: CANARY, ifRevision: 1 }] },
  },
  // A valid body would have no condition, and so would change the canary.
  "POST /batch/puts": { roles: "w", isKeyless: true, body: "invalid" },
  "POST /calls": { roles: "r", body: { calls: [["GET", `/key/${CANARY}`, 1000]] } },
  ...coordinationProbes("lock"),
  ...coordinationProbes("election"),
  "POST /rate-limit": { roles: "rw", body: { name: CANARY } },
  "POST /queue/time": { roles: "r", body: { name: CANARY } },
  "POST /kv/{database}": { roles: "r", body: { supportedVersions: [1] } },
  "POST /kv/{database}/snapshot_read": { roles: "r", body: "invalid" },
  "POST /kv/{database}/atomic_write": { roles: "w", body: "invalid" },
  "POST /kv/{database}/watch": { roles: "r", body: "invalid" },
  "GET /cluster": { ...open, needsToken: true },
  "GET /cluster/hash": { ...status, query: invalid },
  "GET /cluster/edges": { roles: "r", query: invalid },
  "POST /cluster/edges/forget": admin,
  "POST /cluster/members": admin,
  "POST /cluster/level": admin,
  "POST /cluster/leaders": admin,
  "POST /cluster/caches": admin,
  "POST /cluster/replicas": admin,
  "POST /cluster/transfer": admin,
  "POST /cluster/partitions/{partition}/move": admin,
  "POST /cluster/partitions/{partition}/transfer": admin,
  "POST /cluster/partitions/{partition}/zone": admin,
  "POST /cluster/partitions/{partition}/abandon": admin,
  "POST /cluster/revisions": { ...admin, roles: "w" },
  "GET /cluster/partitions/{partition}/copy": { roles: "r", query: invalid },
  "GET /cluster/partitions/{partition}/changes": { roles: "r", query: invalid },
  "GET /cluster/moment": { roles: "r", query: invalid },
  "POST /cluster/hot": admin,
  "POST /cluster/edits": admin,
  "GET /health/live": open,
  "GET /health": open,
  "GET /health/ready": open,
  "GET /health/stoppable": { ...status, query: invalid },
  "GET /cluster/status": { ...status, query: invalid },
  "GET /cluster/settings": { roles: "a", isKeyless: true, query: invalid },
  "GET /metrics": { ...status, query: invalid },
  "GET /dashboard/events": { ...status, query: invalid },
  "GET /": open,
  "GET /docs": { ...open, query: invalid },
  "GET /openapi.json": { ...open, query: invalid },
};

function toRequest(route: string, { query = "", body }: Probe): HttpRequest {
  const [method, template] = route.split(" ");
  const path = template.replace("{partition}", "1").replace(/\{\w+\}/, CANARY) + query;
  const isKeyWrite = template.startsWith("/key/") && method !== "GET" && method !== "HEAD";
  const headers = { ...body !== undefined && JSON_BODY, ...isKeyWrite && { "if-match": '"1"' } };
  return { method, path, headers, body: JSON.stringify(body) };
}

/** Checks that a token's rate limit admits its burst at most, plus the refill in the meantime. */
async function checkTokenRate({ round, node }: NodeClient): Promise<void> {
  const client = new NodeClient(round, node, "limited");
  const startMs = Date.now();
  const send = () => client.send({ method: "GET", path: "/cluster" }, 200, 429);
  const responses = await Promise.all(Array.from({ length: 6 }, send));
  const admitted = responses.filter(({ status }) => status === 200).length;
  const admittedMax = 2 + 2 * (Date.now() - startMs + 1) / 1000;
  assert(admitted <= admittedMax || round.env.hasDrift, `${admitted} requests were admitted`);
  for (const { status, headers } of responses) {
    assertEquals(headers.has("retry-after"), status === 429);
  }
}

export async function checkAccess(round: Round): Promise<void> {
  const { env: { random }, kv, isLast } = round;
  const root = await NodeClient.find(round);
  if (!await root.requiresTokens()) return;
  await kv.set(CANARY, 0, { ifRevision: 0 });
  const canary = await kv.get(CANARY);
  for (let i = 0; i < REQUESTS_PER_ROUND * (isLast ? 8 : 1); i++) {
    const [route, probe] = random.pick(Object.entries(PROBES));
    const [token, roles] = random.pick(Object.entries(TOKEN_ROLES));
    const isAllowed = [...probe.roles].every((role) => roles.includes(role)) &&
      (token !== "tenant" || probe.isKeyless) && (token !== "unknown" || !probe.needsToken);
    const response = await new NodeClient(round, root.node, token)
      .send(toRequest(route, probe), 200, 400, 401, 403, 404, 409, 412, 415, 429, 503, 504);
    const isCarried = route === "POST /calls" && response.status === 200;
    const status = isCarried ? JSON.parse(response.text).answers[0][1] : response.status;
    const denial = token === "unknown" ? 401 : 403;
    const isExpected = isAllowed ? status !== 401 && status !== 403 : status === denial;
    assert(isExpected || status === 503, `${route} as ${token} got ${status} ${response.text}`);
  }
  assertEquals(await kv.get(CANARY), canary);
  if (isLast) await checkTokenRate(root);
  await checkReadPrefixes(round, root);
}
