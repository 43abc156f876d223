// Infers the leader of a system that reports none, from the bytes that pass the link proxy. The
// traffic of leader-based replication forms a star: the leader talks to every node, and the
// followers hardly talk to each other.

import { sleep } from "../base/sleep.ts";
import type { System, SystemNode } from "../types.ts";

/** Time for which the traffic is counted. It covers the usual intervals between heartbeats. */
const WINDOW_MS = 250;
/** Factor by which the hub's quietest pair must exceed the busiest pair without the hub. */
const HUB_FACTOR = 10;

/** The bytes that two nodes have exchanged. */
export interface PairTraffic {
  readonly pair: readonly [string, string];
  readonly bytes: number;
}

/** Returns the node at the centre of the traffic, if the traffic forms a star. */
export function findHub(traffic: readonly PairTraffic[]): string | undefined {
  const names = new Set(traffic.flatMap(({ pair }) => pair));
  if (names.size < 3) return undefined;
  return [...names].find((name) => {
    const listBytes = (isOwn: boolean) =>
      traffic.filter(({ pair }) => pair.includes(name) === isOwn).map(({ bytes }) => bytes);
    return Math.min(...listBytes(true)) > HUB_FACTOR * Math.max(...listBytes(false));
  });
}

/** Returns whether any node responds to the question of who leads. */
export async function reportsLeaders(system: System): Promise<boolean> {
  const statuses = await Promise.all(system.nodes.map((node) => system.status(node)));
  return statuses.some((status) => status !== undefined);
}

/** Returns whether the leader must and can be inferred. A star needs three nodes that are up. */
export async function canInferLeader(system: System): Promise<boolean> {
  const { links, nodes } = system;
  return links?.net === "proxy" && !system.features.has("messages") && nodes.length >= 3 &&
    nodes.every(({ down }) => !down) && !await reportsLeaders(system);
}

/** Watches the traffic for a moment, and returns its hub. */
export async function inferLeader({ links, nodes }: System): Promise<SystemNode | undefined> {
  const pairs = nodes.flatMap(({ name }, i) =>
    nodes.slice(i + 1).map((other) => [name, other.name] as const)
  );
  const count = () =>
    Promise.all(pairs.map(async ([from, to]) => {
      return (await links!.counters([{ from, to }, { from: to, to: from }])).forwardedBytes;
    }));
  const before = await count();
  await sleep(WINDOW_MS);
  const after = await count();
  const hub = findHub(pairs.map((pair, i) => ({ pair, bytes: after[i]! - before[i]! })));
  return nodes.find(({ name }) => name === hub);
}
