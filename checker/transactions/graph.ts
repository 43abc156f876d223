// Dependency graph of transactions with typed edges, and its strongly connected components.
//
// Connecting every transaction of one set to every transaction of another would need a quadratic
// number of edges. Such edges go through an auxiliary node, called a hub, instead. The edge into
// the hub carries the type, and the `VIA` edges out of it do not count as steps. A path from a
// transaction to itself through hubs alone is not a cycle.

import { Column } from "./columns.ts";

export const WW = 1;
export const WR = 2;
export const RW = 4;
export const PROCESS = 8;
export const REALTIME = 16;
/** Type of an edge that leaves a hub. */
export const VIA = 32;

export const DATA = WW | WR | RW;

/**
 * Graph in compressed sparse row form. Nodes below `transactionCount` are transactions, and the
 * rest are hubs. The edges of `node` are in [first[node], first[node + 1]).
 */
export interface Graph {
  readonly transactionCount: number;
  readonly nodeCount: number;
  readonly first: Int32Array;
  readonly target: Int32Array;
  readonly type: Uint8Array;
}

export class GraphBuilder {
  readonly #transactionCount: number;
  #nodeCount: number;
  readonly #from = new Column();
  readonly #to = new Column();
  #type = new Uint8Array(64);
  /** Number of edges whose target is a transaction. */
  #dependencies = 0;

  constructor(transactionCount: number, nodeCount: number = transactionCount) {
    this.#transactionCount = transactionCount;
    this.#nodeCount = nodeCount;
  }

  /** Whether no transaction depends on another. */
  get isEmpty(): boolean {
    return this.#dependencies === 0;
  }

  addHub(): number {
    return this.#nodeCount++;
  }

  add(from: number, to: number, type: number): void {
    const edge = this.#from.length;
    if (edge === this.#type.length) {
      const grown = new Uint8Array(edge * 2);
      grown.set(this.#type);
      this.#type = grown;
    }
    this.#type[edge] = type;
    this.#from.push(from);
    this.#to.push(to);
    if (to < this.#transactionCount) this.#dependencies++;
  }

  /**
   * Connects each of `from` to each of `to`, using a hub if that saves edges. Self-edges do not
   * count.
   */
  addAll(from: readonly number[], to: readonly number[], type: number): void {
    if (from.length * to.length <= 2 * (from.length + to.length)) {
      for (const a of from) for (const b of to) if (a !== b) this.add(a, b, type);
      return;
    }
    const hub = this.addHub();
    for (const a of from) this.add(a, hub, type);
    for (const b of to) this.add(hub, b, VIA);
  }

  /** Builds the graph. The builder must not be used afterwards. */
  build(): Graph {
    const first = new Int32Array(this.#nodeCount + 1);
    const edgeCount = this.#from.length;
    const from = this.#from.items;
    for (let edge = 0; edge < edgeCount; edge++) first[from[edge]! + 1]!++;
    for (let node = 0; node < this.#nodeCount; node++) first[node + 1]! += first[node]!;
    const target = new Int32Array(edgeCount);
    const type = new Uint8Array(edgeCount);
    const next = first.slice();
    for (let edge = 0; edge < edgeCount; edge++) {
      const place = next[from[edge]!]!++;
      target[place] = this.#to.items[edge]!;
      type[place] = this.#type[edge]!;
    }
    return {
      transactionCount: this.#transactionCount,
      nodeCount: this.#nodeCount,
      first,
      target,
      type,
    };
  }
}

/** Strongly connected components that contain at least two transactions. */
export interface Components {
  /** Component of each node, or -1 if the node is not in such a component. */
  readonly of: Int32Array;
  /** Transactions of each component, in ascending order. */
  readonly members: readonly (readonly number[])[];
  /**
   * Reverse topological rank. A node outranks every node that it can reach in another component.
   */
  readonly rank: Int32Array;
}

/**
 * Finds strongly connected components with an iterative form of Tarjan's algorithm ("Depth-first
 * search and linear graph algorithms", 1972).
 *
 * @param mask Edge types to follow. `VIA` edges are always followed.
 * @param within If given, restricts the search to these components.
 */
export function findComponents(graph: Graph, mask: number, within?: Components): Components {
  const { nodeCount, transactionCount, first, target, type } = graph;
  const allowed = mask | VIA;
  const order = new Int32Array(nodeCount);
  const low = new Int32Array(nodeCount);
  const of = new Int32Array(nodeCount).fill(-1);
  const members: number[][] = [];
  const edgeOf = new Int32Array(nodeCount);
  const path = new Int32Array(nodeCount);
  const stack = new Int32Array(nodeCount);
  let pathLength = 0;
  let stackLength = 0;
  let count = 0;
  const rank = new Int32Array(nodeCount);
  let ranks = 0;
  // `low` value of a finished node, high enough never to lower another node's.
  const DONE = 0x7fffffff;
  // Most edges lead to later transactions. Starting from the last one keeps the DFS shallow and
  // makes ranks follow time.
  for (let i = 1; i <= nodeCount; i++) {
    const root = i <= transactionCount ? transactionCount - i : i - 1;
    if (order[root] !== 0 || within !== undefined && within.of[root]! < 0) continue;
    path[pathLength++] = root;
    order[root] = low[root] = ++count;
    stack[stackLength++] = root;
    edgeOf[root] = first[root]!;
    while (pathLength > 0) {
      const node = path[pathLength - 1]!;
      const end = first[node + 1]!;
      let edge = edgeOf[node]!;
      let lowest = low[node]!;
      let child = -1;
      for (; edge < end; edge++) {
        if ((type[edge]! & allowed) === 0) continue;
        const next = target[edge]!;
        if (order[next] === 0) {
          if (within !== undefined && within.of[next] !== within.of[node]) continue;
          child = next;
          break;
        }
        if (low[next]! < lowest) lowest = low[next]!;
      }
      low[node] = lowest;
      edgeOf[node] = edge;
      if (child >= 0) {
        path[pathLength++] = child;
        order[child] = low[child] = ++count;
        stack[stackLength++] = child;
        edgeOf[child] = first[child]!;
        continue;
      }
      pathLength--;
      if (lowest !== order[node]) continue;
      let from = stackLength;
      let transactions = 0;
      let member: number;
      do {
        member = stack[--from]!;
        low[member] = DONE;
        rank[member] = ranks;
        if (member < transactionCount) transactions++;
      } while (member !== node);
      ranks++;
      if (transactions > 1) {
        const found: number[] = [];
        for (let i = from; i < stackLength; i++) {
          const inside = stack[i]!;
          of[inside] = members.length;
          if (inside < transactionCount) found.push(inside);
        }
        members.push(found.sort((a, b) => a - b));
      }
      stackLength = from;
    }
  }
  return { of, members, rank };
}

/**
 * Finds the components for paths without adjacent `RW` edges. Each node is split in two:
 * `2 * node + 1` if it was reached by an `RW` edge, and `2 * node` otherwise.
 */
export function findNonadjacentComponents(
  graph: Graph,
  mask: number,
  within: Components,
): Components {
  const { transactionCount, nodeCount, first, target, type } = graph;
  const builder = new GraphBuilder(transactionCount * 2, nodeCount * 2);
  for (let node = 0; node < nodeCount; node++) {
    if (within.of[node]! < 0) continue;
    for (let edge = first[node]!; edge < first[node + 1]!; edge++) {
      const to = target[edge]! * 2;
      const kind = type[edge]!;
      if ((kind & (mask | VIA)) === 0 || within.of[to / 2] !== within.of[node]) continue;
      if (kind === RW) {
        builder.add(node * 2, to + 1, RW);
        continue;
      }
      builder.add(node * 2, to, kind);
      builder.add(node * 2 + 1, kind === VIA ? to + 1 : to, kind);
    }
  }
  return findComponents(builder.build(), mask);
}
