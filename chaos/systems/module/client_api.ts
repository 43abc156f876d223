// Serves the key API for one node from the client of a user's module. A method that the client
// lacks gives 501, so the usual probes detect the supported workloads.

import { encodeStatements, STATEMENTS_HEADER } from "../../base/statements.ts";
import type { Client, LogStatement, NativeStep } from "../../system_module.ts";
import { keyApi } from "../api_adapter.ts";
import { Interfaces } from "./interfaces.ts";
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

/** Serves `POST /steps`, which runs a native transaction. */
async function handleSteps(client: Client, request: Request, log: LogStatement): Promise<Response> {
  const { steps }: { steps: NativeStep[] } = await request.json();
  const results = await client.runTransaction!(steps, log);
  if (Array.isArray(results) && results.length === steps.length) {
    return respond(200, { values: steps.map(({ op }, i) => op === "get" ? results[i] : null) });
  }
  const { aborted } = Object(results);
  return aborted === undefined
    ? respond(400, { code: "runTransaction must return one result for each step, or { aborted }" })
    : respond(503, { code: `conflict: ${aborted}` });
}

async function handle(
  client: Client,
  interfaces: Interfaces,
  request: Request,
  log: LogStatement,
  onFailure: (cause: unknown) => void,
): Promise<Response> {
  const { pathname, search } = new URL(request.url);
  const { method, headers } = request;
  if (pathname === "/leader") return respond(200, { leader: await client.leader?.() ?? null });
  if (pathname === "/health/ready") {
    // A client that only a user's workload calls may lack `get`. It is ready once it has connected.
    await client.get?.("ready");
    return respond(200);
  }
  const [, key, action] = /^\/key\/([^/]+)(\/increment)?$/.exec(pathname) ?? [];
  if (interfaces.has("runTransaction") && pathname === "/steps") {
    return await handleSteps(client, request, log);
  }
  if (interfaces.has("lock") && pathname.startsWith("/lock")) {
    const { name, ttl, token } = await request.json();
    if (pathname === "/lock/release") {
      return await client.unlock!(name, token).then(() => respond(200));
    }
    const taken = await client.lock!(name, 1000 * ttl);
    return taken === false
      ? respond(409, { code: "held" })
      : respond(200, { token: taken, guard: null });
  }
  const isTransactional = pathname === "/txn" ||
    pathname === "/watch" && interfaces.has("watch") ||
    key !== undefined && action === undefined && search === "";
  if (interfaces.has("transact") && isTransactional) {
    const store = transactionalStore(client, interfaces.has("watch"), log, onFailure);
    return await keyApi(store)(request);
  }
  if (key === undefined || search !== "" || headers.has("If-None-Match")) return respond(501);
  const name = decodeURIComponent(key);
  if (action !== undefined) {
    if (client.increment === undefined) return respond(501);
    await client.increment(name, (await request.json()).by);
    return respond(200);
  }
  if (client.get === undefined && client.put === undefined) return respond(501);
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
  interfaces: Interfaces = new Interfaces(),
): (request: Request) => Promise<Response> {
  let client: Client | undefined;
  let nextAttemptMs = 0;
  const closeLater = (old: Client) =>
    setTimeout(() => Promise.try(() => old.close?.()).catch(onError), CLOSE_DELAY_MS);
  /** The first client, until its methods have been tried. */
  let untried: Client | undefined;
  const connectFirst = async (): Promise<Client> => {
    const [old, first] = [untried, untried = await connect()];
    if (old !== undefined && old !== first) closeLater(old);
    const failed = await interfaces.detect(first);
    if (failed.length === 0) return first;
    onError(`ignoring ${failed.join(", ")}, which did not respond as system_module.ts documents`);
    const fresh = await connect();
    if (fresh !== first) closeLater(first);
    return fresh;
  };
  const reconnect = async () => {
    if (performance.now() < nextAttemptMs) return;
    nextAttemptMs = performance.now() + CONNECT_TIMEOUT_MS;
    try {
      const fresh = await (client === undefined ? connectFirst() : connect());
      const old = client;
      client = fresh;
      if (old !== undefined && old !== fresh) closeLater(old);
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
    const statements: string[] = [];
    const log = (statement: string) => void statements.push(statement);
    const response = await handle(client, interfaces, request, log, onFailure).catch((cause) => {
      onFailure(cause);
      const notApplied = (cause as { notApplied?: unknown } | null)?.notApplied === true;
      const code = cause instanceof Error ? cause.message : String(cause);
      return respond(notApplied || request.method === "GET" ? 503 : 504, { code });
    });
    if (statements.length > 0) {
      response.headers.set(STATEMENTS_HEADER, encodeStatements(statements));
    }
    return response;
  };
}
