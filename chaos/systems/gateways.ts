// Address layout and command line of the gateway process, for systems that do not speak the key
// API.

import type { Endpoint } from "../types.ts";
import { takePorts } from "./ports.ts";
import { denoCommand, localPath } from "./deno_command.ts";
import type { Command } from "./node_process.ts";
import { findEndpoint, type Layout, type NodeLocation, routeEndpoint } from "./network_layout.ts";

/** One node's gateway: its listen address, and the target that is passed to its store. */
export interface Front {
  readonly listen: string;
  readonly target: string;
}

const GATEWAY = localPath("./gateway.ts", import.meta.url);
/** Permissions that the client libraries need. */
const PERMISSIONS = ["--allow-net", "--allow-env", "--allow-read", "--allow-sys"];

/** Returns the command that starts the gateway. `store` is a store name in `gateway.ts`. */
export function gatewayCommand(store: string, fronts: readonly Front[], layout: Layout): Command {
  const routes = layout.clientRoutes === undefined ? [] : [JSON.stringify(layout.clientRoutes)];
  return denoCommand(PERMISSIONS, GATEWAY, [store, JSON.stringify(fronts), ...routes]);
}

/**
 * Returns a layout in which clients reach each node through a gateway, and the gateways' settings.
 *
 * @param locate returns the addresses at which a user's workload reaches a node itself
 */
export function withGateways(
  layout: Layout,
  locate: (place: NodeLocation) => Endpoint = findEndpoint,
): {
  readonly layout: Layout;
  readonly fronts: readonly Front[];
} {
  const ports = takePorts(layout.locations.length);
  const listen = (place: number) => `127.0.0.1:${ports[place]}`;
  return {
    layout: {
      ...layout,
      locations: layout.locations.map((place, i) => ({
        ...place,
        clientHttp: listen(i),
        endpoint: routeEndpoint(place, locate(place)),
      })),
    },
    fronts: layout.locations.map(({ clientHttp }, i) => ({
      listen: listen(i),
      target: clientHttp,
    })),
  };
}
