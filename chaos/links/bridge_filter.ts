// The nftables table on the bridge between network namespaces.

import { run } from "../../scripts/support/run.ts";
import { CLIENT } from "../systems/network_layout.ts";
import { type Network, removeNetwork } from "./netns.ts";
import type { PacketFilter } from "./packet_links.ts";

/** Bridge hooks for traffic between nodes, to the runner and from the runner. */
const HOOKS = ["forward", "input", "output"] as const;

/** Returns the filter of `network`. Closing the filter removes the network. */
export function createBridgeFilter({ tag, hostAddress, addresses }: Network): PacketFilter {
  const table = `bridge ${tag}t`;
  const lookupAddress = (name: string) => name === CLIENT ? hostAddress : addresses.get(name)!;
  return {
    async replaceRules(counters, drops) {
      const rules = drops.map(({ from, to, action }) =>
        `ip saddr ${lookupAddress(from)} ip daddr ${lookupAddress(to)} ${action}`
      );
      // Apply all rules in one nftables transaction, so that no packet sees a partial update.
      const lines = [
        `table ${table} {`,
        ...counters.map((name) => `counter ${name} { }`),
        ...HOOKS.map((hook) =>
          `chain ${hook} { type filter hook ${hook} priority 0; policy accept; }`
        ),
        "}",
        ...HOOKS.flatMap((hook) => [
          `flush chain ${table} ${hook}`,
          ...rules.map((rule) => `add rule ${table} ${hook} ${rule}`),
        ]),
      ];
      await run("nft", ["-f", "-"], { input: `${lines.join("\n")}\n` });
    },
    listCounters: async () => [
      await run("nft", ["--json", "list", "counters", "table", ...table.split(" ")]),
    ],
    close: removeNetwork,
  };
}
