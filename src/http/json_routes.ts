// Common pipeline for POST routes with a JSON body: read the body within its size limit, parse it,
// authorize its operations, then validate it against the route's schema.
//
// The schemas also generate the OpenAPI document. They are loaded lazily, because zod adds 60 ms to
// startup.

import { assert } from "../base/assert.ts";
import {
  ADMIN_BODY_SIZE_BYTES_MAX,
  TXN_RANGE_COMPARES_MAX,
  TXN_REQUEST_COMPARES_MAX,
} from "../base/limits.ts";
import { sleep } from "../base/sleep.ts";
import { describeOtherKeys, missingRole, type Principal } from "../auth/mod.ts";
import { Audit, forbidden, requiredPermissions } from "./access/mod.ts";
import type { ApiDocument } from "./openapi/docs_page.ts";
import type { SchemaRoute } from "./openapi/schema_route.ts";
import { parseDocument } from "./json/document.ts";
import { RequestHeaders, requireJson } from "./request_headers.ts";
import { parseQuery, partitionIn } from "./request_key.ts";
import type { ApiDescription, DocumentRoute, Route, RouteHost } from "./route.ts";
import type { RouteContext } from "./route_context.ts";
import { ROUTES } from "./routes.ts";
import { TimeSlices } from "../node/api/time_slices.ts";
import { describeTxnLimits } from "./txn/txn_length.ts";
import { rejectConditionalHeaders, rejectUnsupportedHeaders } from "./unsupported_headers.ts";
import { classifyBody } from "./request_labels.ts";

const TXN_COMPARES = {
  names: ["if", "reserve"],
  lengthMax: TXN_REQUEST_COMPARES_MAX + TXN_RANGE_COMPARES_MAX,
  describeLimits: describeTxnLimits,
};

type OpenApiGenerator = typeof import("./openapi/spec.ts");

// The lazily loaded modules are shared by the whole process.
let documents: ReadonlyMap<Route, (host: RouteHost) => SchemaRoute> | undefined;
let loading: Promise<void> | undefined;
let generator: Promise<OpenApiGenerator> | undefined;

/** Loads the schemas that validate requests, unless they are already loaded. */
export function loadSchemas(): Promise<void> {
  return loading ??= loadDocuments();
}

async function loadDocuments(): Promise<void> {
  const loaded = new Map<Route, (host: RouteHost) => SchemaRoute>();
  await Promise.all(ROUTES.map(async (route) => {
    if ("document" in route) loaded.set(route, await route.document());
  }));
  documents = loaded;
}

/** Loads the generator of the OpenAPI document. It takes 3 MiB, and most nodes never need it. */
function loadGenerator(): Promise<OpenApiGenerator> {
  return generator ??= import("./openapi/spec.ts");
}

/**
 * Loads the schemas and the generator ahead of their first use. Simulations must call this, because
 * loading takes real time and the simulated clock does not wait for it.
 */
export async function preloadSchemaRoutes(): Promise<void> {
  await Promise.all([loadSchemas(), loadGenerator()]);
}

export class JsonRoutes implements ApiDescription {
  readonly #host: () => RouteHost;
  #audit: Audit | undefined;
  #routes: ReadonlyMap<Route, SchemaRoute> | undefined;
  #json: string | undefined;
  #page: string | undefined;

  constructor(host: () => RouteHost) {
    this.#host = host;
  }

  async json(): Promise<string> {
    return this.#json ??= JSON.stringify(await this.#describe());
  }

  async page(): Promise<string> {
    return this.#page ??= (await this.#loadGenerator()).docsPage(await this.#describe());
  }

  async #describe(): Promise<ApiDocument> {
    const routes = await this.#load();
    const { describeApi, toRouteConfigs } = await this.#loadGenerator();
    return describeApi(
      ROUTES.flatMap((one) => toRouteConfigs(one, routes.get(one)?.description)),
    );
  }

  /** Loads the generator. Loading and generating both block, so heartbeats get a turn between. */
  async #loadGenerator(): Promise<OpenApiGenerator> {
    if (generator === undefined) {
      await loadGenerator();
      // Unlike deferred work, a timer lets the event loop poll the sockets.
      await sleep(this.#host().clock, 1);
    }
    return await loadGenerator();
  }

  /** Handles a POST to `route`. Rejects with `RequestError`. */
  async post(
    route: DocumentRoute,
    request: Request,
    target: RouteContext,
  ): Promise<Response> {
    const { path, query, principal, client } = target;
    parseQuery(query, []);
    const headers = new RequestHeaders(request.headers);
    requireJson(headers);
    rejectUnsupportedHeaders(request.headers, "POST", headers.contentLength);
    rejectConditionalHeaders(request.headers);
    const { bodies, clock, service, log } = this.#host();
    if (route.role === "document" && principal !== undefined && !mayUseDocuments(principal)) {
      return forbidden(principal, "the role read or write");
    }
    const { bodySizeBytesMax = ADMIN_BODY_SIZE_BYTES_MAX } = route;
    const body = await bodies.read(request, headers.contentLength, bodySizeBytesMax);
    const longList = route.path === "/txn" ? TXN_COMPARES : undefined;
    const steps = new TimeSlices(clock);
    const document = await parseDocument(
      body,
      service.valueSizeBytesMax,
      steps,
      longList,
      service.documentSizeBytesMax,
    );
    target.labels = classifyBody(route, document);
    const rejected = principal && authorizeBody(route, document, principal);
    if (rejected !== undefined) return rejected;
    const checked = (await this.#load()).get(route);
    assert(checked !== undefined, `${path} has no schema`);
    const response = await checked.handle(document, {
      headers,
      body,
      partition: partitionIn(path),
      client,
    });
    if (route.role === "admin") {
      this.#audit ??= new Audit(clock, log);
      this.#audit.logOperation(principal?.name ?? null, path, document, response.status);
    }
    return response;
  }

  /** Loads the schemas if necessary and returns the routes bound to this host. */
  async #load(): Promise<ReadonlyMap<Route, SchemaRoute>> {
    if (documents === undefined) await loadSchemas();
    return this.#routes ??= new Map(
      [...documents!].map(([route, make]) => [route, make(this.#host())]),
    );
  }
}

/** Reports whether the principal has a role that could allow any operation. */
function mayUseDocuments({ roles }: Principal): boolean {
  return roles.has("read") || roles.has("write");
}

/** Returns a 403 response unless the principal may perform every operation in `document`. */
export function authorizeBody(
  { keys }: Route,
  document: unknown,
  principal: Principal,
): Response | undefined {
  if (keys === undefined) return undefined;
  const needs = requiredPermissions(document, keys);
  const missing = missingRole(principal, needs.roles);
  if (missing !== undefined) return forbidden(principal, `the role ${missing}`);
  const isWithin = principal.prefixes === undefined || needs.isWithin(principal);
  return isWithin ? undefined : forbidden(principal, describeOtherKeys(principal));
}
