// Load balancing of linearizable reads while one node leads every partition. A follower confirms
// its read with the leader, which costs the leader much less than serving the read.
//
// Each partition is read at one replica, so that its reads share one confirmation. The leader
// stands in for a follower that is far away, slow or down.

import type { MapRefresher } from "./map_refresher.ts";
import type { NodePool, PooledNode } from "./node_pool.ts";
import type { Routing } from "./routing.ts";

/** Round-trip time up to which a node counts as near. Zones are within it, and regions are not. */
const NEAR_MS_MAX = 10;
/** Interval at which a follower that gets no reads is measured again. */
const PROBE_INTERVAL_MS = 1000;

interface ReadSpreaderDeps {
  readonly mapRefresher: Pick<MapRefresher, "probe">;
  readonly pool: NodePool;
  readonly routing: Routing;
}

export class ReadSpreader {
  readonly #deps: ReadSpreaderDeps;
  readonly #probedMs = new WeakMap<PooledNode, number>();

  constructor(deps: ReadSpreaderDeps) {
    this.#deps = deps;
  }

  /** Returns the follower that should serve the partition's reads, unless its leader should. */
  findFollower(partition: number, leader: PooledNode, nowMs: number): PooledNode | undefined {
    const { mapRefresher, pool, routing } = this.#deps;
    const node = routing.findReadTarget(partition);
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
