// Adds the distant sites of `--site` to a network layout. A site has a read replica and local
// clients, and every link that leaves the site has the delay and the bandwidth of the site's
// uplink.

import { placeLinks, type Site } from "../../scripts/support/sites.ts";
import type { DistantSite, Links } from "../types.ts";
import { CLIENT, type Layout } from "./network_layout.ts";
import { takePorts } from "./ports.ts";

/** Share of its bandwidth at which a line counts as busy. */
const BUSY_SHARE = 0.5;

/** Returns the link endpoint that represents the clients at `site`. */
function nameClients({ name }: Site): string {
  return `${CLIENT}@${name}`;
}

/** Puts each of the last nodes of `layout`, whose links must be proxied, at one of `sites`. */
export function withSites(layout: Layout, sites: readonly Site[]): Layout {
  if (sites.length === 0) return layout;
  const { locations } = layout;
  const replicas = locations.slice(-sites.length);
  const clientLinks = sites.map((site) =>
    takePorts(locations.length).map((port, i) => ({
      from: nameClients(site),
      to: locations[i]!.name,
      listen: `127.0.0.1:${port}`,
      target: locations[i]!.http,
      framed: false,
    }))
  );
  const findSite = (end: string) =>
    sites.find((site, i) => end === replicas[i]!.name || end === nameClients(site));
  const links = placeLinks([...layout.links, ...clientLinks.flat()], findSite);
  const isNode = (end: string) => locations.some(({ name }) => name === end);
  const placed = sites.map((site, i): DistantSite => {
    const crossing = links
      .filter(({ from, to }) => (findSite(from) === site) !== (findSite(to) === site));
    return {
      ...site,
      replica: replicas[i]!.name,
      routes: Object.fromEntries(
        locations.map(({ clientHttp }, node) => [clientHttp, clientLinks[i]![node]!.listen]),
      ),
      links: crossing,
      peerLinks: crossing.filter(({ from }) => isNode(from)),
      isCutOff: false,
    };
  });
  return { ...layout, links, sites: placed };
}

/** Returns the `fetch` of a client at `site`. It rejects an address that would avoid the line. */
export function createSiteFetch({ name, routes }: DistantSite): typeof fetch {
  return async (input, init) => {
    const url = new URL(String(input));
    const route = routes[url.host];
    if (route === undefined) throw new TypeError(`Cannot reach ${url.host} from the site ${name}`);
    url.host = route;
    return await fetch(url, init);
  };
}

/**
 * Starts to measure the traffic on a site's line. The returned function throws an error about
 * `failure` if the line has been busy since then, because the system is then not to blame.
 */
export async function watchLine(
  links: Links,
  site: DistantSite,
): Promise<(failure: string) => Promise<void>> {
  const countBytes = async () => (await links.counters(site.links)).forwardedBytes;
  const [startBytes, startMs] = [await countBytes(), performance.now()];
  return async (failure) => {
    const capacityBytes = (site.bytesPerSecond ?? Infinity) * (performance.now() - startMs) / 1000;
    if (await countBytes() - startBytes < BUSY_SHARE * capacityBytes) return;
    throw new Error(`${failure}, but the line was busy: raise its bandwidth or lower --rate`);
  };
}
