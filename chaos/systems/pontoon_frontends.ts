// The systems `pontoon-redis` and `pontoon-deno-kv`: ordinary Pontoon nodes, reached through a
// gateway that translates the key API to their Redis or Deno KV frontend.

import type { SystemKind } from "./cluster.ts";
import { gatewayCommand, withGateways } from "./gateways.ts";
import { type Layout, split } from "./network_layout.ts";
import { CAPABILITIES } from "./capabilities.ts";

/** Puts a gateway for the named frontend in front of `nodes`, the plain Pontoon system. */
export function viaFrontend(
  name: "pontoon-redis" | "pontoon-deno-kv",
  nodes: SystemKind,
  plain: Layout,
): { kind: SystemKind; layout: Layout } {
  const { layout, fronts } = withGateways(plain);
  const gateways = name !== "pontoon-redis" ? fronts : plain.locations.map(({ http, ports }, i) => (
    { listen: fronts[i]!.listen, target: `${split(http).host}:${ports!.redis}` }
  ));
  const kind: SystemKind = {
    ...nodes,
    name,
    features: CAPABILITIES[name].features,
    companion: gatewayCommand(name.slice("pontoon-".length), gateways, plain),
    command: (place, _, joining) =>
      nodes.command(plain.locations.find((one) => one.name === place.name)!, plain, joining),
  };
  return { kind, layout };
}
