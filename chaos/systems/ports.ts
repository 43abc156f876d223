// Hands out each loopback port once per runner. The port of a killed node is free in the kernel's
// eyes, so a cluster that starts beside it could otherwise receive its traffic.

import { freePorts } from "../../scripts/support/ports.ts";

/** Number of ports that are remembered. It is far above what concurrent clusters use. */
const REMEMBERED_MAX = 4000;

const taken = new Set<number>();

/** Returns free ports in ascending order. */
export function takePorts(count: number): number[] {
  const ports: number[] = [];
  while (ports.length < count) {
    for (const port of freePorts(count - ports.length)) {
      if (!taken.has(port)) ports.push(port);
      taken.add(port);
    }
  }
  for (const port of taken) if (taken.size > REMEMBERED_MAX) taken.delete(port);
  return ports.sort((a, b) => a - b);
}
