// Serves the key API for one node from the client of a user's module. A method that the client
// lacks gives 501, so the usual probes detect the supported workloads.

import type { Client } from "../../system_module.ts";
import { keyApi } from "../api_adapter.ts";
import { transactionalStore } from "./transactional_store.ts";

/** Time after which a connection attempt is abandoned. */
const CONNECT_TIMEOUT_MS = 10_000;
const CONNECT_INTERVAL_MS = 250;
/** Time for which a replaced client stays open, so that its calls in flight can complete. */
const CLOSE_DELAY_MS = 3000;

function respond(status: number, body: object = {}): Response {
  return Response.json(body, { status });
}

function parseValue(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The checker reports a corrupted value as one that was never written.
    return text;
  }
}

async function handle(
  client: Client,
  request: Request,
  onFailure: (cause: unknown) => void,
): Promise<Response> {
  const { pathname, search } = new URL(request.url);
  const { method, headers } = request;
  if (pathname === "/leader") return respond(200, { leader: await client.leader?.() ?? null });
  if (pathname === "/health/ready") return await client.get("ready").then(() => respond(200));
  const [, key, action] = /^\/key\/([^/]+)(\/increment)?$/.exec(pathname) ?? [];
  if (client.lock !== undefined && client.unlock !== undefined && pathname.startsWith("/lock")) {
    const { name, ttl, token } = await request.json();
    if (pathname === "/lock/release") {
      return await client.unlock(name, token).then(() => respond(200));
    }
    const taken = await client.lock(name, 1000 * ttl);
    return taken === false
      ? respond(409, { code: "held" })
      : respond(200, { token: taken, guard: null });
  }
  const isTransactional = pathname === "/txn" ||
    pathname === "/watch" && client.watch !== undefined ||
    key !== undefined && action === undefined && search === "";
  if (client.transact !== undefined && isTransactional) {
    return await keyApi(transactionalStore(client, onFailure))(request);
  }
  if (key === undefined || search !== "" || headers.has("If-None-Match")) return respond(501);
  const name = decodeURIComponent(key);
  if (action !== undefined) {
    if (client.increment === undefined) return respond(501);
    await client.increment(name, (await request.json()).by);
    return respond(200);
  }
  if (method === "GET") {
    const found = await client.get(name);
    if (found === undefined || found === null) return respond(404);
    return typeof found === "object"
      ? respond(200, { value: parseValue(found.value), revision: found.revision })
      : respond(200, { value: parseValue(found) });
  }
  const match = headers.get("If-Match");
  if (method !== "PUT" || (match !== null && client.cas === undefined)) return respond(501);
  const value = await request.text();
  const revision = match === null
    ? await client.put(name, value)
    : await client.cas!(name, value, Number(match.replaceAll('"', "")));
  if (match !== null && revision === false) return respond(412);
  // Without `cas`, a number may be something else, such as a row count.
  return respond(200, client.cas !== undefined && typeof revision === "number" ? { revision } : {});
}

/** Returns a `Deno.serve` handler. It replaces the client in the background after a failure. */
export function clientApi(
  connect: () => Client | Promise<Client>,
  onError: (cause: unknown) => void,
): (request: Request) => Promise<Response> {
  let client: Client | undefined;
  let nextAttemptMs = 0;
  const reconnect = async () => {
    if (performance.now() < nextAttemptMs) return;
    nextAttemptMs = performance.now() + CONNECT_TIMEOUT_MS;
    try {
      const fresh = await connect();
      const old = client;
      client = fresh;
      if (old === undefined || old === fresh) return;
      setTimeout(() => Promise.try(() => old.close?.()).catch(onError), CLOSE_DELAY_MS);
    } catch (cause) {
      onError(cause);
    } finally {
      nextAttemptMs = performance.now() + CONNECT_INTERVAL_MS;
    }
  };
  const onFailure = (cause: unknown) => {
    onError(cause);
    void reconnect();
  };
  return async (request) => {
    if (client === undefined) {
      void reconnect();
      return respond(503, { code: "not-connected" });
    }
    try {
      return await handle(client, request, onFailure);
    } catch (cause) {
      onFailure(cause);
      const notApplied = (cause as { notApplied?: unknown } | null)?.notApplied === true;
      const code = cause instanceof Error ? cause.message : String(cause);
      return respond(notApplied || request.method === "GET" ? 503 : 504, { code });
    }
  };
}
