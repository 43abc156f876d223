// Builds the Hono app that routes the API from the route table. Hono matches the method and path,
// and its router also supplies the Allow header of a 405 response.
//
// Each route has exactly one Hono handler and there is no middleware, because Hono composes a
// promise chain for every request that matches more than one handler. Access control wraps the
// handler instead.

import { Context, type Handler, Hono } from "hono";
import type { Log } from "../platform/ports.ts";
import type { AccessControl, RequestEnvironment, RequestHandler } from "./access/mod.ts";
import { errorResponse, problem } from "./problem.ts";
import { splitUrl } from "./request_key.ts";
import { KEY_PATH, type Route } from "./route.ts";

export type App = Hono<{ Bindings: RequestEnvironment }>;

interface RouterOptions {
  readonly routes: readonly Route[];
  /** Creates the handler for admitted requests to a route. */
  readonly createHandler: (route: Route) => RequestHandler;
  /** The access control in front of every handler. Without it, every request is admitted. */
  readonly access: Pick<AccessControl, "guard"> | undefined;
  readonly log: Log;
}

/** The number of characters of an unknown path that an error message repeats. */
const PATH_SHOWN = 200;
const METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/**
 * An unused context of each app, which keeps V8's hidden classes for `Context` alive. A collection
 * between two requests would free them. After a few of those, V8 initializes every context's thirty
 * fields on its slow path, which takes a seventh of the CPU time of a get.
 */
const SPARE_CONTEXTS = new WeakMap<App, Context>();

/**
 * Converts a route's path to a Hono pattern. A key may contain slashes or be given in the query.
 */
function toPattern({ path }: Route): string {
  if (path === KEY_PATH) return "/key/*";
  return path.replace("{key}", ":key{.+}")
    .replace("{partition}", ":partition{(?:0|[1-9][0-9]{0,3})}")
    .replace("{database}", ":database");
}

/**
 * Returns the path that Hono matches. The path stays undecoded, because keys are bytes and `%2F` in
 * a key is not a separator. A dash replaces the key of a POST that gives its key in the query.
 */
function getPath({ method, url }: Pick<Request, "method" | "url">): string {
  const { path } = splitUrl(url);
  return method === "POST" ? path.replace(/^\/key\/\/?(?=\w+$)/, "/key/-/") : path;
}

/**
 * Creates a Hono app that serves `routes` and returns a problem response for all other requests.
 */
export function createRouter({ routes, createHandler, access, log }: RouterOptions): App {
  const app: App = new Hono({ getPath });
  SPARE_CONTEXTS.set(app, new Context(new Request("http://localhost")));
  const routesByHandler = new Map<unknown, Route>();

  const matchRoute = (method: string, url: string): Route | undefined => {
    const [matches] = app.router.match(
      method === "HEAD" ? "GET" : method,
      getPath({ method, url }),
    );
    const route = routesByHandler.get(matches[0]?.[0][0]);
    return method === "HEAD" && route?.withoutHead ? undefined : route;
  };
  const rejectUnrouted = ({ method, url }: Request): Response => {
    const allowed = METHODS.filter((other) => matchRoute(other, url) !== undefined);
    if (allowed.length === 0) {
      const shown = splitUrl(url).path.slice(0, PATH_SHOWN);
      return problem("no-such-route", `No route matches ${shown}; GET / lists the routes`);
    }
    const hint = matchRoute(allowed[0], url)?.hint;
    const detail = `${method} is not allowed on this path${hint === undefined ? "" : `; ${hint}`}`;
    return problem("method-not-allowed", detail, { headers: { allow: allowed.join(", ") } });
  };
  const guard = (route: Route | undefined, next: RequestHandler): RequestHandler =>
    access?.guard(route, next) ?? next;
  const reject = guard(undefined, rejectUnrouted);

  for (const route of routes) {
    if (route.method === "HEAD") continue; // Hono dispatches HEAD to the GET handler.
    const head = routes.find(({ method, path }) => method === "HEAD" && path === route.path);
    const serve = guard(route, createHandler(route));
    const serveHead = route.withoutHead ? reject : head ? guard(head, createHandler(head)) : serve;
    const handler: Handler<{ Bindings: RequestEnvironment }> = ({ req: { raw }, env }) =>
      raw.method === "HEAD" ? serveHead(raw, env) : serve(raw, env);
    routesByHandler.set(handler, route);
    app.on(route.method, [toPattern(route), ...route.aliases ?? []], handler);
  }
  app.notFound((c) => reject(c.req.raw, c.env));
  app.onError((error, c) => errorResponse(error, c.req.method, log));
  return app;
}
