// Client-side load balancing while one node leads every partition. A follower serves a linearizable
// read once the leader has confirmed it, and parses a cross-partition transaction before it forwards
// it. Both save the leader much of its work. Other writes would gain too little for the extra hop.
//
// Each partition's calls go to one replica, so that its reads share one confirmation. The leader
// stands in for a follower that is far away, slow or down.

import type { MapRefresher } from "./map_refresher.ts";
import type { NodePool, PooledNode } from "./node_pool.ts";
import type { Routing } from "./routing.ts";

/** Number of calls in flight up to which all go to the leader, where they share a batch. */
export const UNSPREAD_CALLS_MAX = 16;
/** Round-trip time up to which a node counts as near. Zones are within it, and regions are not. */
const NEAR_MS_MAX = 10;
/** Interval at which a follower that gets no calls is measured again. */
const PROBE_INTERVAL_MS = 1000;

interface CallSpreaderDeps {
  readonly mapRefresher: Pick<MapRefresher, "probe">;
  readonly pool: NodePool;
  readonly routing: Routing;
}

export class CallSpreader {
  readonly #deps: CallSpreaderDeps;
  readonly #probedMs = new WeakMap<PooledNode, number>();

  constructor(deps: CallSpreaderDeps) {
    this.#deps = deps;
  }

  /** Returns the follower that should get the partition's calls, unless its leader should. */
  findFollower(partition: number, leader: PooledNode, nowMs: number): PooledNode | undefined {
    const { mapRefresher, pool, routing } = this.#deps;
    const node = routing.findSpreadTarget(partition);
    if (node === undefined || node === leader || !pool.isUsable(node, nowMs)) return undefined;
    const keepsUp = node.latencyMs <= 2 * leader.latencyMs + NEAR_MS_MAX;
    if (node.closestMs <= NEAR_MS_MAX && keepsUp) return node;
    if (nowMs - (this.#probedMs.get(node) ?? -Infinity) >= PROBE_INTERVAL_MS) {
      this.#probedMs.set(node, nowMs);
      mapRefresher.probe(node);
    }
    return undefined;
  }
}
