// Types for the entries of the route table (`routes.ts`) and for their handlers.

import type { Operation } from "../node/metrics.ts";
import type { KvConnectRoutes } from "../kv_connect/mod.ts";
import type { Role } from "../auth/mod.ts";
import type { BackupRoutes } from "./backup/backup_routes.ts";
import type { DashboardRoutes } from "./dashboard/routes.ts";
import type { SchemaRoute } from "./openapi/schema_route.ts";
import type { KeyRoutes } from "./keys/key_routes.ts";
import type { RouteDeps } from "./context.ts";
import type { RouteContext } from "./route_context.ts";
import type { WatchRoute } from "./watch/watch_route.ts";

/** Path template of a key, and the prefix of its subresources such as `/ttl`. */
export const KEY_PATH = "/key/{key}";

/**
 * The objects that a handler works with. `service` is limited to the request's principal; the
 * node-wide objects below are given that service with each call.
 */
export interface RouteHost extends RouteDeps {
  readonly keys: KeyRoutes;
  readonly watches: WatchRoute;
  readonly backups: BackupRoutes;
  readonly dashboard: DashboardRoutes;
  /** Deno KV Connect frontend. */
  readonly databases: KvConnectRoutes;
  readonly description: ApiDescription;
}

export interface ApiDescription {
  /** Returns the OpenAPI document. */
  json(): Promise<string>;
  /** Returns the OpenAPI document rendered as HTML. */
  page(): Promise<string>;
}

/** Handles a request. It may throw or reject: a `RequestError` becomes a problem response. */
export type Handler = (
  request: Request,
  host: RouteHost,
  target: RouteContext,
) => Response | Promise<Response>;

/**
 * Where a request specifies the keys that it accesses:
 *
 * - `path`: in the path or in `key64`.
 * - `range`: as bounds in the query.
 * - `partition`: nowhere, because it accesses all keys of a partition.
 * - `database`: as a Deno KV database in the path.
 * - `operations`: in the operations of the body.
 * - `lock`, `election`, `queue`, `rate`: as the `name` field of the JSON body.
 */
export type KeySource =
  | "path"
  | "range"
  | "partition"
  | "database"
  | "operations"
  | "lock"
  | "election"
  | "queue"
  | "rate";

interface Row {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /**
   * Path template with the placeholders `{partition}`, `{database}` and `{key}`. `/key/{key}…` is
   * also served as `/key…?key64=`.
   */
  readonly path: string;
  /** Further literal paths that serve the same route. */
  readonly aliases?: readonly string[];
  /** One-line summary for the route index, the API reference and `/openapi.json`. */
  readonly text: string;
  /** Summary of the parameters or body, for the route index. */
  readonly takes?: string;
  /**
   * Required role. "any" means every valid token, and "both" means read and write. "document"
   * means that the roles depend on the body, in which case a custom `handle` must check `principal`
   * itself.
   */
  readonly role: "open" | "any" | Role | "both" | "document";
  /**
   * Source of the keys that are checked against a token's prefixes. Absent if the route uses no
   * keys.
   */
  readonly keys?: KeySource;
  /** Whether the response may be a stream of unbounded duration. */
  readonly streams?: true;
  /**
   * Whether a request pins a snapshot or takes another scarce slot, although a browser would send
   * it without a preflight. A function decides by the query. See `access/foreign_pages.ts`.
   */
  readonly pins?: true | ((query: string) => boolean);
  /** Whether the body carries calls, each of which is authorized and rate-limited individually. */
  readonly carries?: true;
  /** Whether HEAD is unsupported for this GET route, because it would be equally expensive. */
  readonly withoutHead?: true;
  /**
   * Whether any `Host` is accepted, for probes and scrapers that use a pod or container name. Such
   * a route must not reveal keys or values.
   */
  readonly anyHost?: true;
  /** Operation label for the request metrics. */
  readonly counts?: Operation;
  /** Hint appended to the 405 response for other methods. */
  readonly hint?: string;
}

/** A route whose handler parses the request itself. */
interface PlainRoute extends Row {
  readonly handle: Handler;
}

/** A POST route whose JSON body is validated by a schema. The handler is loaded on first use. */
export interface DocumentRoute extends Row {
  readonly method: "POST";
  /**
   * Body size limit. Defaults to `ADMIN_BODY_SIZE_BYTES_MAX`, which suffices for names and numbers.
   */
  readonly bodySizeBytesMax?: number | undefined;
  readonly document: () => Promise<(host: RouteHost) => SchemaRoute>;
}

export type Route = PlainRoute | DocumentRoute;
