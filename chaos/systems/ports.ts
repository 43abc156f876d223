// Hands out each loopback port once per machine. The port of a killed node is free in the kernel's
// eyes, so a cluster that starts beside it could otherwise receive its traffic.

import { freePorts } from "../../scripts/support/ports.ts";
import { tryClaim } from "../base/claims.ts";

/** Number of ports that are remembered. It is above what concurrent clusters use. */
const REMEMBERED_MAX = 1000;

const taken = new Map<number, { close(): void }>();

/** Returns free ports in ascending order. */
export function takePorts(count: number): number[] {
  const ports: number[] = [];
  while (ports.length < count) {
    for (const port of freePorts(count - ports.length)) {
      const claim = taken.has(port) ? undefined : tryClaim(`port-${port}`);
      if (claim === undefined) continue;
      ports.push(port);
      taken.set(port, claim);
    }
  }
  for (const [port, claim] of taken) {
    if (taken.size <= REMEMBERED_MAX) break;
    claim.close();
    taken.delete(port);
  }
  return ports.sort((a, b) => a - b);
}
