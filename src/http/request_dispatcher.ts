// Takes a request from access control to its response. The methods follow the request in order:
//
// 1. `#serve` creates its context.
// 2. `#admit` takes it through the admission gate.
// 3. `#run` waits for the cluster map if necessary, and calls the route's handler.
// 4. `#record` ends its permit, and counts the response.
//
// A request that need not wait passes all steps synchronously, and allocates no promise here.

import { estimateCost } from "../node/admission/cost.ts";
import type { Permit } from "../node/admission/permit.ts";
import { failure } from "../node/api/errors.ts";
import { SMALL_PIECE_BYTES } from "../node/api/socket_buffers.ts";
import { type CoarseClock, getCoarseClock } from "../node/coarse_clock.ts";
import type { Failure } from "../node/service.ts";
import type { RequestEnvironment, RequestHandler } from "./access/mod.ts";
import { findRouteCost, hasBody, mayStore, SlowAdmission } from "./admission.ts";
import { rejectOtherCluster } from "./cluster_fence.ts";
import type { RouteDeps } from "./context.ts";
import { errorResponse, failureResponse, withoutBody } from "./problem.ts";
import { RequestContext } from "./request_context.ts";
import { parseTimeoutMs } from "./request_headers.ts";
import { splitUrl } from "./request_key.ts";
import { toCountedStatus } from "./request_labels.ts";
import type { Route } from "./route.ts";
import type { CallGate } from "./route_context.ts";
import { type Host, RouteHosts } from "./route_hosts.ts";

/** Failure for key requests that arrive before the cluster map, which is needed to route them. */
const NO_MAP: Failure = failure(
  "no-leader",
  "none",
  "this node has not received the cluster map yet",
);

/** A request in flight. */
interface Exchange {
  readonly route: Route;
  readonly request: Request;
  readonly context: RequestContext;
  readonly host: Host;
  readonly startedMs: number;
}

export class RequestDispatcher {
  readonly #deps: RouteDeps;
  readonly #hosts: RouteHosts;
  readonly #stepClock: CoarseClock;
  readonly #fetch: RequestHandler;

  /** @param fetch The entry of the app, through which the calls of a batch pass again. */
  constructor(deps: RouteDeps, fetch: RequestHandler) {
    this.#deps = deps;
    this.#hosts = new RouteHosts(deps);
    this.#stepClock = getCoarseClock(deps.clock);
    this.#fetch = fetch;
  }

  /** Returns the handler for the requests to a route that access control has let through. */
  createHandler(route: Route): RequestHandler {
    const baseCost = findRouteCost(route);
    return (request, environment) =>
      rejectOtherCluster(request, this.#deps.service) ??
        this.#serve(route, baseCost, request, environment);
  }

  /** Serves a request. `baseCost` is undefined if the route bypasses the admission gate. */
  #serve(
    route: Route,
    baseCost: number | undefined,
    request: Request,
    environment: RequestEnvironment | undefined,
  ): Response | Promise<Response> {
    const startedMs = this.#stepClock.monotonicMs();
    const gate = route.carries && this.#createCallGate(environment);
    const context = new RequestContext(request, environment, splitUrl(request.url), gate);
    const host = this.#hosts.find(environment?.scope);
    const exchange: Exchange = { route, request, context, host, startedMs };
    // A call of a batch arrives with a permit, which the batch ends.
    const isGated = baseCost !== undefined && context.permit === undefined;
    const permit = isGated ? this.#deps.admission?.createPermit(baseCost) : undefined;
    if (permit !== undefined) context.permit = permit;
    const waiting = permit && this.#admit(exchange, baseCost!, permit);
    const pending = waiting === undefined ? this.#run(exchange) : waiting.then(
      () => this.#run(exchange),
      (error) => errorResponse(error, request.method, this.#deps.log),
    );
    if (route.counts === undefined && permit === undefined) return pending;
    // A handler responds synchronously if it rejects a request based on its URL or headers.
    if (pending instanceof Promise) {
      pending.then((response) => this.#record(exchange, permit, response));
    } else this.#record(exchange, permit, pending);
    return pending;
  }

  #createCallGate(environment: RequestEnvironment | undefined): CallGate {
    return {
      isFree: environment?.isFree ?? (() => true),
      countMalformed: environment?.countMalformed ?? (() => undefined),
      ask: (carried, carrierSignal, awaitRoom, permit) =>
        this.#fetch(carried, { address: environment?.address, carrierSignal, awaitRoom, permit }),
    };
  }

  /** Takes a request through the admission gate. Returns a promise if it must not run yet. */
  #admit(
    { route, request, context: { client } }: Exchange,
    baseCost: number,
    permit: Permit,
  ): Promise<void> | undefined {
    const { bodies, responseBudget } = this.#deps;
    const admission = this.#deps.admission!;
    const sizeBytes = hasBody(route.method)
      ? readNumber(request.headers, "content-length") ?? Infinity
      : 0;
    const isPaced = sizeBytes > SMALL_PIECE_BYTES && client.awaitRoom === undefined &&
      !responseBudget.socketBuffers.mayGrow(client.connection);
    const isAdmitted = !isPaced && permit.tryHold(sizeBytes) &&
      (baseCost === 0 ||
        admission.tryEnter(permit, estimateCost(baseCost, sizeBytes), mayStore(route)));
    if (isAdmitted) return undefined;
    const slow = new SlowAdmission(admission, route, request, client, permit, isPaced);
    if (slow.waitsUnread(sizeBytes)) return slow.awaitTurn(sizeBytes);
    bodies.admitWith(request, slow);
    return undefined;
  }

  #run(exchange: Exchange): Response | Promise<Response> {
    return this.#deps.service.hasMap || exchange.route.keys === undefined
      ? this.#runHandler(exchange)
      : this.#runAfterMap(exchange);
  }

  /** Waits for the cluster map, which a node lacks just after its start, and runs the handler. */
  async #runAfterMap(exchange: Exchange): Promise<Response> {
    const { log, requestTimeoutMs, service } = this.#deps;
    const { request, context } = exchange;
    try {
      const timeoutMs = parseTimeoutMs(request.headers.get("pontoon-timeout-ms"), requestTimeoutMs);
      const hasMap = await service.awaitMap(timeoutMs);
      return hasMap
        ? await this.#runHandler(exchange)
        : failureResponse(NO_MAP, context.path, false);
    } catch (error) {
      return errorResponse(error, request.method, log);
    }
  }

  #runHandler(exchange: Exchange): Response | Promise<Response> {
    const { route, request, host, context } = exchange;
    // Single-key handlers never throw or reject, so they skip the wrapper and its extra promise.
    return route.keys === "path" && "handle" in route
      ? route.handle(request, host, context)
      : this.#runCatching(exchange);
  }

  /** Runs any handler except those of single keys, and converts thrown errors to responses. */
  async #runCatching({ route, request, host, context }: Exchange): Promise<Response> {
    const { method } = request;
    try {
      const response =
        await ("handle" in route
          ? route.handle(request, host, context)
          : host.documents.post(route, request, context));
      // nginx would otherwise hold back the results of a batch until its slowest call ends.
      if (route.carries) {
        response.headers.set("x-accel-buffering", "no");
      }
      if (method !== "GET" && method !== "HEAD") {
        return response;
      }
      // Responses are not cacheable unless the handler says otherwise.
      if (!response.headers.has("cache-control")) {
        response.headers.append("cache-control", "no-store");
      }
      return method === "HEAD" ? await withoutBody(response) : response;
    } catch (error) {
      return errorResponse(error, method, this.#deps.log);
    }
  }

  /** Ends the request's own permit, and adds the response to the metrics and the slow log. */
  #record(
    { route, context, startedMs }: Exchange,
    permit: Permit | undefined,
    response: Response,
  ): void {
    const { responseBudget, service } = this.#deps;
    permit?.finish();
    if (response.status === 503 && responseBudget.isFull) {
      response.headers.set("connection", "close");
    }
    const { operation = route.counts, waits } = context.labels ?? {};
    if (operation === undefined) return;
    const status = toCountedStatus(route, response.status);
    const durationMs = waits ? undefined : this.#stepClock.monotonicMs() - startedMs;
    service.meters.recordResponse(operation, status, durationMs);
    if (durationMs === undefined || !service.slowRequests.isSlow(durationMs)) return;
    const { headers } = response;
    const partition = readNumber(headers, "pontoon-partition");
    const isRead = operation === "get" || operation === "scan";
    const index = isRead ? "read" : readNumber(headers, "pontoon-applied");
    const target = context.path;
    service.slowRequests.record({ operation, target, status, partition, index, startedMs });
  }
}

function readNumber(headers: Headers, name: string): number | undefined {
  const text = headers.get(name);
  return text === null ? undefined : Number(text);
}
