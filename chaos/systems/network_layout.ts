// Network layout of a run: each node's addresses and directories, and the proxied links through
// which nodes and clients reach it.

import type { ProxiedLink } from "../../scripts/support/link_proxy/messages.ts";
import { split } from "../../scripts/support/ports.ts";
import type { Routes } from "../links/reroute.ts";
import type { DistantSite, Endpoint, Link } from "../types.ts";
import { takePorts } from "./ports.ts";

/** Addresses and paths of one node. */
export interface NodeLocation {
  readonly name: string;
  /** Listen address of the HTTP API. */
  readonly http: string;
  /** Advertised peer address. */
  readonly peer: string;
  /**
   * Listen address for peers. Differs from `peer` if all peers connect through one shared proxy
   * port.
   */
  readonly peerListen: string;
  /** Address at which clients reach the HTTP API. */
  readonly clientHttp: string;
  /** Additional listen ports, by their names in `LinkShape`. */
  readonly ports?: Readonly<Record<string, number>>;
  /** The port of the clients' proxy for each port of the node, if all are proxied. */
  readonly proxyPorts?: Readonly<Record<number, number>>;
  /** The node's own addresses, if they are not `clientHttp` and `ports`. */
  readonly endpoint?: Endpoint;
  readonly dataDir: string;
  readonly logFile: string;
}

/** The nodes of a run and the links between them. */
export interface Layout {
  readonly locations: readonly NodeLocation[];
  /** Proxied links. Empty if there is no proxy. */
  readonly links: readonly ProxiedLink[];
  /** Present if the clients reach every port of a node through the proxy. */
  readonly clientRoutes?: Routes;
  /** Present if some nodes are at distant sites. */
  readonly sites?: readonly DistantSite[];
  /** Returns the address that `from` must dial to reach `to`, or its additional port `port`. */
  dialAddress(from: string, to: string, port?: string): string;
  /** Present if the nodes run on other machines. */
  readonly hosts?: {
    /** The addresses from which the runner and the nodes connect to a node. */
    readonly sources: readonly string[];
    /** Reads a small file that a node has written in or beside its data directory. */
    readText(node: string, path: string): Promise<string>;
  };
}

export { split };

/** Returns the addresses by which clients reach `endpoint`, which has the node's own ports. */
export function routeEndpoint(
  { proxyPorts, clientHttp }: NodeLocation,
  endpoint: Endpoint,
): Endpoint {
  if (proxyPorts === undefined) return endpoint;
  const ports = Object.entries(endpoint.ports).map((
    [name, port],
  ) => [name, proxyPorts[port] ?? port]);
  return { ...endpoint, address: clientHttp, ports: Object.fromEntries(ports) };
}

export function findEndpoint(place: NodeLocation): Endpoint {
  const { endpoint, clientHttp, ports = {} } = place;
  return endpoint ?? routeEndpoint(place, { address: clientHttp, ports, isHttp: true });
}

/** Link endpoint that represents all clients. */
export const CLIENT = "client";

/** Returns all directed links between nodes, plus a link from the clients to each node. */
export function allLinks(names: readonly string[]): Link[] {
  return [CLIENT, ...names].flatMap((from) =>
    names.filter((to) => to !== from).map((to) => ({ from, to }))
  );
}

/** Properties of a system's peer links. */
export interface LinkShape {
  /** True if the links carry Pontoon peer frames. */
  readonly framed?: boolean;
  /** True if peers connect to the HTTP port. */
  readonly peersByHttp?: boolean;
  /** Names of additional ports of each node. Peers reach them over the same links. */
  readonly ports?: readonly string[];
  /** Names of additional ports that peers reach without a proxy, so a node can announce them. */
  readonly directPorts?: readonly string[];
  /** Set if all peers dial one address per node. The HTTP header identifies the dialler. */
  readonly dialler?: { readonly header: string; readonly valueOf: (peer: string) => string };
}

/**
 * Returns a layout on loopback, with either all links proxied or none. Ports are allocated in node
 * order, so nodes that rank each other by address agree even though they dial different proxy
 * ports.
 */
export function loopbackLayout(
  names: readonly string[],
  dir: string,
  shape: LinkShape & { readonly proxied: boolean },
): Layout {
  const wanted = shape.proxied ? allLinks(names) : [];
  const diallers = [CLIENT, ...names];
  const extras = shape.ports ?? [];
  /** Ports per block: three for the node itself, and one for each incoming link. */
  const block = 3 + (shape.proxied ? diallers.length : 0);
  /** Ports per node: one block, and another for each additional port. */
  const each = block * (1 + extras.length);
  const ports = takePorts(each * names.length);
  const address = (name: string, place: number) =>
    `127.0.0.1:${ports[each * names.indexOf(name) + place]}`;
  const httpOf = (name: string) => address(name, 0);
  const peerListenOf = (name: string) => shape.peersByHttp ? httpOf(name) : address(name, 1);
  const isShared = shape.proxied && shape.dialler !== undefined;
  const peerOf = (name: string) => isShared ? address(name, 2) : peerListenOf(name);
  const proxied = wanted.map(({ from, to }): ProxiedLink => {
    const own = address(to, 3 + diallers.indexOf(from));
    if (from === CLIENT) return { from, to, listen: own, target: httpOf(to), framed: false };
    const target = peerListenOf(to);
    if (!isShared) return { from, to, listen: own, target, framed: shape.framed ?? false };
    const { header, valueOf } = shape.dialler!;
    const dialler = { header, value: valueOf(peerOf(from)) };
    return { from, to, listen: peerOf(to), target, framed: false, dialler };
  });
  const extraAddress = (name: string, port: string, from?: string) =>
    address(
      name,
      block * (1 + extras.indexOf(port)) +
        (from === undefined || !shape.proxied ? 0 : 3 + diallers.indexOf(from)),
    );
  const extraLinks = extras.flatMap((port) =>
    wanted.filter(({ from }) => from !== CLIENT).map(({ from, to }): ProxiedLink => (
      {
        from,
        to,
        listen: extraAddress(to, port, from),
        target: extraAddress(to, port),
        framed: false,
      }
    ))
  );
  const dialAddress = (from: string, to: string, port?: string) =>
    port !== undefined
      ? extraAddress(to, port, from)
      : proxied.find((link) => link.from === from && link.to === to)?.listen ??
        (from === CLIENT ? httpOf(to) : peerOf(to));
  const locations = names.map((name) => ({
    name,
    http: httpOf(name),
    peer: peerOf(name),
    peerListen: peerListenOf(name),
    clientHttp: dialAddress(CLIENT, name),
    ports: Object.fromEntries([
      ...extras.map((port) => [port, split(extraAddress(name, port)).port]),
      ...(shape.directPorts ?? []).map((port) => [port, takePorts(1)[0]!]),
    ]),
    dataDir: `${dir}/${name}`,
    logFile: `${dir}/${name}.log`,
  }));
  return { locations, links: [...proxied, ...extraLinks], dialAddress };
}

/**
 * Puts a proxy on loopback between the clients and every port of every node. The nodes keep their
 * own addresses, so that their traffic stays out of it.
 */
export function withClientLinks(layout: Layout): Layout {
  const links = layout.links.filter(({ from }) => from !== CLIENT);
  const clientRoutes: Record<string, string> = {};
  const locations = layout.locations.map((place) => {
    const { host, port } = split(place.http);
    const own = [
      ...new Set([port, split(place.peerListen).port, ...Object.values(place.ports ?? {})]),
    ];
    const proxies = takePorts(own.length);
    own.forEach((one, i) => {
      const [target, listen] = [`${host}:${one}`, `127.0.0.1:${proxies[i]}`];
      clientRoutes[target] = listen;
      links.push({ from: CLIENT, to: place.name, listen, target, framed: false });
    });
    const proxyPorts = Object.fromEntries(own.map((one, i) => [one, proxies[i]!]));
    return { ...place, clientHttp: clientRoutes[place.http]!, proxyPorts };
  });
  return { ...layout, locations, links, clientRoutes };
}

const HTTP_PORT = 7001;
const PEER_PORT = 8001;
const FIRST_EXTRA_PORT = 9001;

/**
 * Returns a layout in which each node has its own IP address. The logs are in `dir`, and so are the
 * data directories, unless `locateData` places them.
 */
export function networkLayout(
  names: readonly string[],
  dir: string,
  network: LinkShape & {
    readonly addresses: ReadonlyMap<string, string>;
    readonly locateData?: (name: string) => string;
  },
): Layout {
  const locations = names.map((name) => {
    const address = network.addresses.get(name)!;
    const http = `${address}:${HTTP_PORT}`;
    const peer = network.peersByHttp ? http : `${address}:${PEER_PORT}`;
    return {
      name,
      http,
      peer,
      peerListen: peer,
      clientHttp: http,
      ports: Object.fromEntries(
        [...network.ports ?? [], ...network.directPorts ?? []]
          .map((port, i) => [port, FIRST_EXTRA_PORT + i]),
      ),
      dataDir: network.locateData?.(name) ?? `${dir}/${name}`,
      logFile: `${dir}/${name}.log`,
    };
  });
  const dialAddress = (from: string, to: string, port?: string) => {
    const place = locations.find(({ name }) => name === to)!;
    if (port !== undefined) return `${network.addresses.get(to)}:${place.ports[port]}`;
    return from === CLIENT ? place.http : place.peer;
  };
  return { locations, links: [], dialAddress };
}
