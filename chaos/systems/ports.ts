// Hands out loopback ports that stay free until their process listens, and while it is down.
//
// The kernel gives its ephemeral ports to any outgoing connection and to any listener on port 0, so
// the ports come from below that range. A claim keeps each port from the other runners on this
// machine, whose clusters could otherwise receive the traffic of a killed node.

import { tryClaim } from "../base/claims.ts";
import { shuffled } from "../base/random.ts";

/** Ports for the nodes. They lie above most services, and below the node ports of Kubernetes. */
const PORTS = { from: 20_000, to: 30_000 };
/** Ports that replace those if the ephemeral range is widened. Below them, `fetch` blocks some. */
const SPARE_PORTS = { from: 10_100, to: 65_536 };
/** Number of ports that stay claimed. It is above what concurrent clusters use. */
const CLAIMS_MAX = 1000;

const claims = new Map<number, { close(): void }>();
/** The ports in random order, as a ring, so that a port is reused as late as possible. */
let ring: readonly number[] | undefined;
let cursor = 0;

/** Returns the first and the last ephemeral port. */
function readEphemeralRange(): number[] {
  try {
    const text = Deno.readTextFileSync("/proc/sys/net/ipv4/ip_local_port_range");
    return text.trim().split(/\s+/).map(Number);
  } catch {
    // The range of macOS and Windows.
    return [49_152, 65_535];
  }
}

/** Returns the ports to choose from. They are ephemeral only if the kernel leaves too few others. */
export function listCandidatePorts([first, last]: readonly number[]): number[] {
  const list = ({ from, to }: typeof PORTS) =>
    Array.from({ length: to - from }, (_, i) => from + i);
  return [PORTS, SPARE_PORTS]
    .map((range) => list(range).filter((port) => port < first! || port > last!))
    .find(({ length }) => length >= 2 * CLAIMS_MAX) ?? list(PORTS);
}

function isFree(port: number): boolean {
  try {
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch {
    return false;
  }
}

function takePort(): number {
  ring ??= shuffled(Math.random, listCandidatePorts(readEphemeralRange()));
  for (let tried = 0; tried < ring.length; tried++) {
    const port = ring[cursor++ % ring.length]!;
    // The claim comes first, because the probe would block another runner's node for a moment.
    const claim = claims.has(port) ? undefined : tryClaim(`port-${port}`);
    if (claim !== undefined && isFree(port)) {
      claims.set(port, claim);
      return port;
    }
    claim?.close();
  }
  throw new Error(`Cannot find a free port on 127.0.0.1 among ${ring.length}: use fewer --jobs`);
}

/** Returns free ports in ascending order. */
export function takePorts(count: number): number[] {
  const ports = Array.from({ length: count }, takePort);
  for (const [port, claim] of claims) {
    if (claims.size <= CLAIMS_MAX) break;
    claim.close();
    claims.delete(port);
  }
  return ports.sort((a, b) => a - b);
}
