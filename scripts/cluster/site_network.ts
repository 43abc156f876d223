// The simulated distances of a local cluster. Each route between two sites is a link proxy in the
// launcher's own process, so no proxy can outlive it. Nodes reach the proxies through
// `--dial-override`, and clients that follow the cluster map through the advertised addresses.

import { isAddress } from "../../src/partition/members.ts";
import { SiteLines } from "../support/link_proxy/distance.ts";
import { FrameReplayBuffer } from "../support/link_proxy/frame_replay.ts";
import { LinkProxy } from "../support/link_proxy/link_proxy.ts";
import { freePorts, split } from "../support/ports.ts";
import type { Site } from "../support/sites.ts";
import { ClusterError, type ClusterOptions, HOST, NODES_MAX, type NodeSpec } from "./options.ts";
import { listNodes, listSites, type Roster, withNodes } from "./roster.ts";

/** The way from a site, or from the voters, to one port of a node at another site. */
interface Route {
  readonly from: Site | undefined;
  readonly to: NodeSpec;
  readonly target: string;
}

/** Returns a node's client addresses by the flag that advertises them. */
function listClientAddresses({ http, redis }: NodeSpec): [flag: string, address: string][] {
  return Object.entries({
    "--advertise-http": http,
    ...redis && { "--advertise-redis": redis.cluster, "--advertise-sentinel": redis.plain },
  });
}

function planRoutes(nodes: readonly NodeSpec[], clientSite: Site | undefined): Route[] {
  const sites = [undefined, ...nodes.flatMap(({ site }) => site ?? [])];
  return nodes.flatMap((to) =>
    sites.filter((from) => from !== to.site).flatMap((from) => {
      const hasClients = from !== undefined && from === clientSite;
      const addresses = hasClients ? listClientAddresses(to).map(([, address]) => address) : [];
      return [to.peer, ...addresses].map((target) => ({ from, to, target }));
    })
  );
}

/** Returns free addresses, none of which one of `nodes` is going to listen on. */
function findProxyAddresses(count: number, nodes: readonly NodeSpec[]): string[] {
  const reserved = nodes.flatMap(({ http, peer, redis }) =>
    [http, peer, ...Object.values(redis ?? {})].map((address) => split(address).port)
  );
  return freePorts(count + reserved.length).filter((port) => !reserved.includes(port))
    .slice(0, count).map((port) => `${HOST}:${port}`);
}

export class SiteNetwork {
  readonly #routes: readonly (Route & { readonly listen: string })[];

  constructor(nodes: readonly NodeSpec[], clientSite: Site | undefined) {
    const routes = planRoutes(nodes, clientSite);
    const addresses = findProxyAddresses(routes.length, nodes);
    this.#routes = routes.map((route, index) => ({ ...route, listen: addresses[index] }));
  }

  /** Starts the proxies, which run until the process exits. */
  async listen(): Promise<void> {
    const lines = new SiteLines();
    const replays = new FrameReplayBuffer(Math.random);
    await Promise.all(this.#routes.map(({ from, to, listen, target }) => {
      const link = { from: from?.name ?? "", to: to.name, listen, target, framed: false };
      const paths = lines.findPaths({ from, to: to.site });
      return new LinkProxy(link, replays, Math.random, paths).listen().catch((cause: Error) => {
        throw new ClusterError(`Cannot start the proxy between the sites: ${cause.message}`);
      });
    }));
  }

  /**
   * Returns the node with the flags that put it at its site.
   *
   * @throws ClusterError if the sites have no route to the node.
   */
  place(node: NodeSpec): NodeSpec {
    if (!this.#routes.some(({ to }) => to.name === node.name)) {
      throw new ClusterError(
        `Cannot add ${node.name}: the sites have no route to it; restart the cluster first`,
      );
    }
    const overrides = this.#routes
      .filter(({ from, to, target }) => from === node.site && target === to.peer)
      .map(({ target, listen }) => `${target}=${listen}`);
    const advertised = listClientAddresses(node).flatMap(([flag, address]) => {
      const route = this.#routes.find(({ to, target }) =>
        to.name === node.name && target === address
      );
      return route === undefined ? [] : [flag, route.listen];
    });
    const zone = node.site === undefined ? [] : ["--zone", node.site.name];
    return { ...node, siteFlags: [...zone, "--dial-override", overrides.join(), ...advertised] };
  }
}

/** Starts the proxies between the roster's sites. Returns undefined if it has no site. */
export async function startSiteNetwork(
  roster: Roster,
  options: ClusterOptions,
): Promise<SiteNetwork | undefined> {
  const sites = listSites(roster);
  if (sites.length === 0) return undefined;
  // A running node cannot learn a route, so the nodes of later `cluster:add` calls get theirs now.
  const nodes = listNodes(withNodes(roster, NODES_MAX), options).filter(({ peer }) =>
    isAddress(peer)
  );
  const network = new SiteNetwork(nodes, sites.find(({ name }) => name === options.clientSite));
  await network.listen();
  return network;
}
