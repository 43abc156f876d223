// Sends the connections of this process through the clients' link proxy, as destination NAT would.
// A client library follows the addresses that Sentinel or a cluster announces. Those are the
// servers' own, because the servers use them too, and their traffic must not pass through that
// proxy.
//
// The hosts of modules import this file, so it has no packages.

import { AsyncLocalStorage } from "node:async_hooks";
import { Socket } from "node:net";

/** The address of the proxy for each address on which a node listens, both as HOST:PORT. */
export type Routes = Readonly<Record<string, string>>;

let routes: Routes = {};
let dialListener: ((address: string) => void) | undefined;
const exemption = new AsyncLocalStorage<true>();

function findRoute(host: unknown, port: unknown): { host: string; port: number } | undefined {
  if (exemption.getStore()) return undefined;
  const name = host === undefined || host === "localhost" ? "127.0.0.1" : host;
  dialListener?.(`${name}:${port}`);
  const [proxyHost, proxyPort] = routes[`${name}:${port}`]?.split(":") ?? [];
  return proxyHost === undefined ? undefined : { host: proxyHost, port: Number(proxyPort) };
}

/** Rewrites the arguments of `Socket.connect`, which `net.connect` passes as one array. */
function rerouteArguments(args: unknown[]): void {
  const [first, second] = args;
  if (Array.isArray(first)) return rerouteArguments(first);
  if (typeof first === "object") {
    const route = findRoute(Object(first).host, Object(first).port);
    if (route !== undefined) args[0] = { ...first, ...route };
    return;
  }
  const hasHost = typeof second === "string";
  const route = findRoute(hasHost ? second : undefined, first);
  if (route !== undefined) args.splice(0, hasHost ? 2 : 1, route.port, route.host);
}

/**
 * Reroutes `node:net` and `Deno.connect` from now on. Call it at most once.
 *
 * @param onDial called with the original HOST:PORT of each connection and each rerouted `fetch`
 */
export function rerouteConnections(given: Routes, onDial?: (address: string) => void): void {
  routes = given;
  dialListener = onDial;
  const [connectSocket, connectDeno] = [Socket.prototype.connect, Deno.connect];
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    rerouteArguments(args);
    return Reflect.apply(connectSocket, this, args);
  };
  Deno.connect = ((options: Deno.ConnectOptions) => {
    const route = findRoute(options.hostname, options.port);
    return connectDeno({ ...options, ...route && { hostname: route.host, port: route.port } });
  }) as typeof Deno.connect;
}

/** Reroutes the first argument of `fetch`. */
export function rerouteRequest(resource: RequestInfo | URL): RequestInfo | URL {
  const url = URL.parse(resource instanceof Request ? resource.url : resource);
  const route = url === null ? undefined : findRoute(url.hostname, url.port);
  if (route === undefined) return resource;
  url!.host = `${route.host}:${route.port}`;
  return resource instanceof Request ? new Request(url!, resource) : url!;
}

/** Runs `work` without the rerouting, because its connections are not a client's. */
export function connectDirectly<Result>(work: () => Result): Result {
  return exemption.run(true, work);
}
