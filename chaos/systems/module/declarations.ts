// Describes a system to its module, and the module's faults to the runner. The built-in systems that
// declare faults use the same interface. The module's host imports this file, so it has no packages.

import type { DeclaredFault, NodeInfo } from "../../system_module.ts";
import type { FaultOutline } from "../../types.ts";
import type { Layout, NodeLocation } from "../network_layout.ts";

const STEPS = ["inject", "whileStopped", "heal"] as const;
const TARGETS: readonly unknown[] = [undefined, "leader", "follower", "any"];

/** Returns the outlines of a module's `faults`. Throws if one is invalid. */
export function outlineFaults(
  faults: Readonly<Record<string, DeclaredFault>> = {},
): FaultOutline[] {
  return Object.entries(faults).map(([name, fault]) => {
    const steps = STEPS.filter((step) => typeof fault?.[step] === "function");
    if (!/^[\w-]+$/.test(name)) {
      throw new Error(`the name of the fault ${name} may have only letters, digits, _ and -`);
    }
    if (steps.every((step) => step === "heal")) {
      throw new Error(`the fault ${name} must have the function inject or whileStopped`);
    }
    if (!TARGETS.includes(fault.target)) {
      throw new Error(`the target of the fault ${name} must be leader, follower or any`);
    }
    return { name, steps, target: fault.target };
  });
}

/** Returns what a module is told about the node at `place`. */
export function describeNode(place: NodeLocation, layout: Layout): NodeInfo {
  const { name, http, dataDir, ports = {} } = place;
  const findHost = (address: string) => address.slice(0, address.lastIndexOf(":"));
  const mapPorts = (locate: (port: string) => string) =>
    Object.fromEntries(Object.keys(ports).map((port) => [port, locate(port)]));
  const peers = layout.locations.filter((other) => other !== place).map((other) => ({
    name: other.name,
    address: layout.dialAddress(name, other.name),
    addresses: mapPorts((port) => layout.dialAddress(name, other.name, port)),
  }));
  const members = layout.locations.map((member) => ({
    name: member.name,
    address: member.http,
    addresses: mapPorts((port) => `${findHost(member.http)}:${member.ports![port]}`),
  }));
  const host = findHost(http);
  return { name, host, port: Number(http.slice(host.length + 1)), ports, dataDir, peers, members };
}
