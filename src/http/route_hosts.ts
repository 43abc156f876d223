// Creates the objects through which route handlers reach the node. Requests with the same token
// scope share one host, whose service applies that scope.

import { ownedService, type Scope } from "../auth/mod.ts";
import { KvConnectRoutes } from "../kv_connect/mod.ts";
import type { NodeService } from "../node/service.ts";
import { BackupRoutes } from "./backup/backup_routes.ts";
import type { RouteDeps } from "./context.ts";
import { DashboardRoutes } from "./dashboard/routes.ts";
import { JsonRoutes } from "./json_routes.ts";
import { KeyRoutes } from "./keys/key_routes.ts";
import type { RouteHost } from "./route.ts";
import { WatchRoute } from "./watch/watch_route.ts";

export interface Host extends RouteHost {
  readonly documents: JsonRoutes;
}

export class RouteHosts {
  readonly #deps: RouteDeps;
  /** The handlers whose state and limits are the same for all scopes. */
  readonly #nodeWide: Pick<RouteHost, "watches" | "backups" | "dashboard" | "databases">;
  readonly #unscoped: Host;
  readonly #byScope = new WeakMap<Scope, Host>();

  constructor(deps: RouteDeps) {
    this.#deps = deps;
    this.#nodeWide = {
      watches: new WatchRoute(deps),
      backups: new BackupRoutes(deps),
      dashboard: new DashboardRoutes(deps),
      databases: new KvConnectRoutes({
        ...deps,
        readBody: (request, sizeBytesMax) =>
          deps.bodies.read(request, request.headers.get("content-length"), sizeBytesMax),
      }),
    };
    this.#unscoped = this.#create(deps.service);
  }

  /** Returns the host for a request. With a scope, its handlers reach the store only through it. */
  find(scope: Scope | undefined): Host {
    if (scope === undefined) return this.#unscoped;
    let host = this.#byScope.get(scope);
    if (host === undefined) {
      const service = ownedService(this.#deps.service, scope, this.#deps.digest);
      host = this.#create(service, scope, this.#unscoped.documents);
      this.#byScope.set(scope, host);
    }
    return host;
  }

  #create(service: NodeService, scope?: Scope, description?: JsonRoutes): Host {
    const deps = { ...this.#deps, service, scope };
    const documents = new JsonRoutes(() => host);
    const host: Host = {
      ...deps,
      ...this.#nodeWide,
      keys: new KeyRoutes(deps),
      documents,
      description: description ?? documents,
    };
    return host;
  }
}
