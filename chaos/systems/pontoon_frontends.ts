// The systems `pontoon-redis` and `pontoon-deno-kv`: ordinary Pontoon nodes, reached through a
// gateway that translates the key API to their Redis or Deno KV frontend.

import { takePorts } from "./ports.ts";
import type { SystemKind } from "./cluster.ts";
import { gatewayCommand, withGateways } from "./gateways.ts";
import type { Layout } from "./network_layout.ts";
import { CAPABILITIES } from "./capabilities.ts";

/** Puts a gateway for the named frontend in front of `nodes`, the plain Pontoon system. */
export function viaFrontend(
  name: "pontoon-redis" | "pontoon-deno-kv",
  nodes: SystemKind,
  plain: Layout,
): { kind: SystemKind; layout: Layout } {
  const { layout, fronts } = withGateways(plain);
  const ports = name === "pontoon-redis" ? takePorts(2 * plain.locations.length) : [];
  const frontends = Array.from(ports, (port) => `127.0.0.1:${port}`);
  const gateways = fronts.map(({ listen, target }, i) => ({
    listen,
    target: frontends[2 * i] ?? target,
  }));
  const kind: SystemKind = {
    ...nodes,
    name,
    features: CAPABILITIES[name].features,
    companion: gatewayCommand(name.slice("pontoon-".length), gateways),
    command: (place, _, joining) => {
      const i = plain.locations.findIndex((one) => one.name === place.name);
      const { args, ...rest } = nodes.command(plain.locations[i]!, plain, joining);
      const flags = ["--redis", frontends[2 * i]!, "--redis-cluster", frontends[2 * i + 1]!];
      return { ...rest, args: frontends.length === 0 ? args : [...args, ...flags] };
    },
  };
  return { kind, layout };
}
