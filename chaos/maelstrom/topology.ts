// Neighbour topologies for the broadcast workload.

export const TOPOLOGIES = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"] as const;
export type Topology = typeof TOPOLOGIES[number];

/** Returns the branching factor of a tree topology. `tree` is an alias for `tree2`. */
function branches(topology: Topology): number {
  return Number(/\d$/.exec(topology)?.[0] ?? 2);
}

/** Returns whether the nodes with indexes `a` and `b` are neighbours. */
function areNeighbours(topology: Topology, count: number, a: number, b: number): boolean {
  const [low, high] = a < b ? [a, b] : [b, a];
  if (low === high) return false;
  if (topology === "total") return true;
  if (topology === "line") return high - low === 1;
  if (topology === "grid") {
    const side = Math.ceil(Math.sqrt(count));
    const isSameRow = Math.floor(low / side) === Math.floor(high / side);
    return high - low === side || (high - low === 1 && isSameRow);
  }
  // Nodes are numbered breadth-first, as in an array-backed heap.
  return Math.floor((high - 1) / branches(topology)) === low;
}

export function buildTopology(
  topology: Topology,
  names: readonly string[],
): Readonly<Record<string, readonly string[]>> {
  return Object.fromEntries(names.map((name, a) => [
    name,
    names.filter((_, b) => areNeighbours(topology, names.length, a, b)),
  ]));
}
