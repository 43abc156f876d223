// Decides which requests the copies are responsible for, and serves them with a node's own
// handlers.

import type { RequestEnvironment } from "../../http/access/mod.ts";
import { bytesParameter, intersectRange } from "../../http/key_range.ts";
import { KeyReader } from "../../http/keys/key_reader.ts";
import { GET_PARAMETERS, parseTarget } from "../../http/keys/key_request.ts";
import { errorResponse, failureResponse, RequestError, withoutBody } from "../../http/problem.ts";
import { RequestContext } from "../../http/request_context.ts";
import { parseQuery, splitUrl } from "../../http/request_key.ts";
import { KEY_PATH, type Route } from "../../http/route.ts";
import { SCAN_PARAMETERS } from "../../http/scan/scan_request.ts";
import { handleScan, SCAN_PATH } from "../../http/scan/scan_route.ts";
import { WATCH_PARAMETERS, WATCH_PATH, WatchRoute } from "../../http/watch/watch_route.ts";
import { NOT_LEADER } from "../../node/api/errors.ts";
import { ResponseBudget } from "../../node/api/response_budget.ts";
import { MemoryLedger } from "../../node/memory_ledger.ts";
import type { EdgePlatform } from "../config.ts";
import type { Copies } from "../copy/copies.ts";
import type { Copy } from "../copy/copy.ts";
import type { Upstream } from "../home/upstream.ts";
import { CopyView } from "./copy_view.ts";

/** Time for which a read waits for the memory of its response. */
const REQUEST_TIMEOUT_MS = 5000;
/** The size of a node whose share for unread responses and open watches the proxy has. */
const LEDGER_BYTES = 1024 * 1024 * 1024;

export interface LocalReadsDeps {
  readonly copies: Copies;
  readonly upstream: Pick<Upstream, "home">;
  readonly platform: EdgePlatform;
  readonly stopping: AbortSignal;
}

export class LocalReads {
  readonly #deps: LocalReadsDeps;
  readonly #shared: Omit<Parameters<typeof handleScan>[1], "service">;
  readonly #keys: KeyReader;
  /** The watches of each copy. They share no stream, because each copy has its own positions. */
  readonly #watches: ReadonlyMap<Copy, WatchRoute>;

  constructor(deps: LocalReadsDeps) {
    const { copies, platform, platform: { clock, digest }, stopping } = deps;
    const { buffers, connections } = new MemoryLedger(LEDGER_BYTES);
    const responseBudget = new ResponseBudget(clock, buffers, connections);
    this.#deps = deps;
    this.#shared = { clock, digest, responseBudget, requestTimeoutMs: REQUEST_TIMEOUT_MS };
    const shared = { ...this.#shared, log: platform.log, random: platform.random };
    this.#keys = new KeyReader(shared);
    const onStopping = (listener: () => void) => {
      stopping.addEventListener("abort", listener);
      return () => stopping.removeEventListener("abort", listener);
    };
    this.#watches = new Map(copies.all.map((copy) => {
      const events: CopyView["events"] = (...query) => copy.history!.read(...query);
      return [copy, new WatchRoute({ ...shared, service: { events, onStopping } })];
    }));
  }

  /** Returns whether some requests to a route are stale reads. */
  static mayServe({ method, path }: Route): boolean {
    if (path === WATCH_PATH) return method !== "DELETE";
    return (method === "GET" || method === "HEAD") && (path === KEY_PATH || path === SCAN_PATH);
  }

  /** Returns the copy that has all keys of a request, if the request asks for staleness. */
  findCopy(route: Route, url: string): Copy | undefined {
    const { copies } = this.#deps;
    const { path, query } = splitUrl(url);
    if (!query.includes("consistency")) return undefined;
    try {
      if (route.path === KEY_PATH) {
        const { key, parameters } = parseTarget(path, query, GET_PARAMETERS);
        return parameters.get("consistency") === "stale" ? copies.find(key) : undefined;
      }
      const parameters = parseQuery(
        query,
        route.path === SCAN_PATH ? SCAN_PARAMETERS : WATCH_PARAMETERS,
      );
      if (parameters.get("consistency") !== "stale") return undefined;
      const [key, prefix, start, end] = ["key", "prefix", "start", "end"].map((name) =>
        bytesParameter(parameters, name)
      );
      return copies.findRange(intersectRange(key ?? prefix, start, end));
    } catch (error) {
      // Home rejects the request.
      if (error instanceof RequestError) return undefined;
      throw error;
    }
  }

  /** Serves a request from `copy`, or declines it with `DECLINED_STATUS`. Never rejects. */
  async serve(
    route: Route,
    copy: Copy,
    request: Request,
    environment: RequestEnvironment | undefined,
  ): Promise<Response> {
    const { platform: { clock, log }, upstream } = this.#deps;
    if (copy.contents === undefined) return failureResponse(NOT_LEADER, "", false);
    const target = new RequestContext(request, environment, splitUrl(request.url), undefined);
    const isLive = route.path === WATCH_PATH;
    const service = new CopyView(copy, {
      scope: environment?.scope,
      clock,
      homeId: upstream.home?.clusterId,
      isLive,
    });
    try {
      const response =
        await (route.path === KEY_PATH
          ? this.#keys.get(request, service, target)
          : route.path === SCAN_PATH
          ? handleScan(request, { ...this.#shared, service }, target)
          : this.#watches.get(copy)![route.method === "GET" ? "handle" : "add"](
            request,
            service,
            target,
          ));
      if (route.path === SCAN_PATH && !response.headers.has("cache-control")) {
        response.headers.append("cache-control", "no-store");
      }
      return request.method === "HEAD" ? await withoutBody(response) : response;
    } catch (error) {
      return errorResponse(error, "GET", log);
    }
  }

  /** Handles `DELETE /watch`. Returns undefined for a remote stream. Throws `RequestError`. */
  removeWatch(request: Request, environment: RequestEnvironment | undefined): Response | undefined {
    const target = new RequestContext(request, environment, splitUrl(request.url), undefined);
    return this.#watches.values().map((watches) => watches.remove(request, target)).find(({ ok }) =>
      ok
    );
  }

  /** Returns whether a request names a multiplexed stream of this proxy. */
  hasStream(url: string): boolean {
    const id = /[?&]stream=(\w+)/.exec(url)?.[1];
    return id !== undefined && this.#watches.values().some((watches) => watches.hasStream(id));
  }
}
