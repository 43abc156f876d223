// What a row of the table of routes (routes.ts) says, and what a handler is given.

import type { Operation } from "../node/meters.ts";
import type { KvConnectRoutes } from "../kv_connect/mod.ts";
import type { Role } from "../auth/mod.ts";
import type { BackupRoutes } from "./backup/backup_routes.ts";
import type { DashboardRoutes } from "./dashboard/routes.ts";
import type { RouteDescription, SchemaRoute } from "./description/checked_route.ts";
import type { KeyRoutes } from "./keys/key_routes.ts";
import type { RouteParts } from "./parts.ts";
import type { RouteTarget } from "./route_target.ts";
import type { WatchRoute } from "./watch/watch_route.ts";

/** The path of a key. What belongs to one, as its time to live, has a path that begins so. */
export const KEY_PATH = "/key/{key}";

/**
 * The objects that a handler works with. `service` is limited to the request's principal; the
 * node-wide objects below are given that service with each call.
 */
export interface RouteHost extends RouteParts {
  readonly keys: KeyRoutes;
  readonly watches: WatchRoute;
  readonly backups: BackupRoutes;
  readonly dashboard: DashboardRoutes;
  /** Of Deno KV. */
  readonly databases: KvConnectRoutes;
  readonly description: ApiDescription;
}

export interface ApiDescription {
  /** The OpenAPI document. */
  json(): Promise<string>;
  /** The same as a page. */
  page(): Promise<string>;
}

/** May throw or reject; a RequestError becomes its problem document. */
export type Handler = (
  request: Request,
  host: RouteHost,
  target: RouteTarget,
) => Response | Promise<Response>;

/**
 * Where a request names the keys that it touches: the path or `key64`; bounds in the query; all of a partition; a
 * database of Deno KV; operations in the document; the `name` there of a lock, an election or a rate limit.
 */
export type KeySource =
  | "path"
  | "range"
  | "partition"
  | "database"
  | "operations"
  | "lock"
  | "election"
  | "rate";

interface Row {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  /** Literal but for `{partition}`, `{database}` and `{key}`. `/key/{key}…` is served as `/key…?key64=`, too. */
  readonly path: string;
  /** What it does, in one line: for the index, the manual and /openapi.json. */
  readonly text: string;
  /** Parameters, or members of the body, for the index. */
  readonly takes?: string;
  /**
   * What a token must allow. "both": read and write. "document": what the document asks for; a `handle` of its own has to
   * check `principal`.
   */
  readonly role: "open" | Role | "both" | "document";
  /** Where the keys are named that the request touches: tokens may be held to prefixes. Absent: it touches none. */
  readonly keys?: KeySource;
  /** The answer goes on as long as the client reads. */
  readonly streams?: true;
  /** Its body holds calls, each of which is admitted by itself: by its role, its keys and the token's rate. */
  readonly carries?: true;
  /** There is no HEAD beside this GET: it would cost as much. */
  readonly withoutHead?: true;
  /** It may be called by any Host: probes and scrapers use a pod's or a container's name. Shows no key and no value. */
  readonly anyHost?: true;
  /** The timed operation that it counts as. */
  readonly counts?: Operation;
  /** For a part of a key, as `/ttl`: no other method takes the path for that of a key which ends so. */
  readonly reserved?: true;
  /** What is said to who uses another method. */
  readonly hint?: string;
}

/** A route that reads its own request. */
interface PlainRoute extends Row {
  readonly handle: Handler;
  /** Request and answers for /openapi.json; loaded on first use. */
  readonly description?: () => Promise<RouteDescription>;
}

/** A POST of a JSON document that a schema checks; loaded on first use. */
export interface DocumentRoute extends Row {
  readonly method: "POST";
  /** Absent: room for names and numbers. */
  readonly bodySizeBytesMax?: number | undefined;
  readonly document: () => Promise<(host: RouteHost) => SchemaRoute>;
}

export type Route = PlainRoute | DocumentRoute;
