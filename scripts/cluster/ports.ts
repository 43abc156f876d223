// Checks that the nodes' ports are free before any node is started.

import { ClusterError, type NodeSpec } from "./options.ts";

/**
 * Briefly binds every HTTP and peer address.
 *
 * @throws ClusterError for the first port that cannot be bound.
 */
export function assertPortsFree(nodes: readonly NodeSpec[]): void {
  const http = nodes.map((node) => [node.http, `HTTP port of ${node.name}`, "--port"]);
  const peer = nodes.map((node) => [node.peer, `peer port of ${node.name}`, "--peer-port"]);
  for (const [address, use, flag] of [...http, ...peer]) {
    const why = whyUnusable(address);
    if (why === undefined) continue;
    throw new ClusterError(`port ${portOf(address)} (${use}) ${why}; choose others with ${flag}`);
  }
}

function portOf(address: string): number {
  return Number(address.split(":")[1]);
}

/** Returns the reason that an address cannot be bound, or undefined if it can. */
function whyUnusable(address: string): string | undefined {
  try {
    Deno.listen({ hostname: address.split(":")[0], port: portOf(address) }).close();
    return undefined;
  } catch (cause) {
    const taken = cause instanceof Deno.errors.AddrInUse;
    return taken ? "is in use" : `cannot be used: ${(cause as Error).message}`;
  }
}

/**
 * Disables Redis on each node that has an unavailable Redis port, and reports that through `report`.
 */
export function withFreeRedisPorts(
  nodes: readonly NodeSpec[],
  report: (text: string) => void,
): NodeSpec[] {
  return nodes.map((node) => {
    const { redis, ...rest } = node;
    const taken = Object.values(redis ?? {}).find((address) => whyUnusable(address) !== undefined);
    if (taken === undefined) return node;
    report(`port ${portOf(taken)} ${whyUnusable(taken)}: Redis is disabled on ${node.name}`);
    return rest;
  });
}
