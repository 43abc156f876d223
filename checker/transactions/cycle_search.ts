// Breadth-first search for the shortest dependency cycle of a given class. It starts from each
// candidate transaction and follows only the edge types that the class allows. The work is bounded,
// so a result is always a real cycle but may not be the shortest.

import { type Graph, PROCESS, REALTIME, RW, VIA } from "./graph.ts";

/**
 * A class of cycles. The first edge must match the mask `first`, and the others must match `rest`.
 */
export interface CycleClass {
  readonly first: number;
  readonly rest: number;
  /** Whether adjacent `RW` edges are forbidden, including the last and first edge of the cycle. */
  readonly apart: boolean;
}

/** The part of the graph to search. */
export interface SearchArea {
  /** Transactions at which a cycle may start. */
  readonly starts: readonly number[];
  /**
   * Component of each node. A cycle stays within one component. For an `apart` class there are two
   * entries per node (see `findNonadjacentComponents`).
   */
  readonly areaOf: Int32Array;
  /** Optional topological ranks. A node with a lower rank than the start cannot reach the start. */
  readonly rank?: Int32Array;
}

export interface Step {
  readonly from: number;
  readonly to: number;
  readonly type: number;
}

export interface FoundCycle {
  readonly steps: readonly Step[];
  readonly smallest: boolean;
}

/** Returns whether `from` precedes `to` in the time order being checked. */
export type Precedes = (from: number, to: number) => boolean;

/** Maximum number of edges that one search may visit. */
const EDGES_MAX = 30_000_000;

/** Searches one graph for cycles, reusing its arrays between searches. */
export class CycleSearch {
  readonly #graph: Graph;
  readonly #precedes: Precedes;
  readonly #isOver: () => boolean;
  // These arrays are indexed by `place`: twice the node, plus 1 if an `apart` search arrived by an
  // `RW` edge.
  /** ID of the last search that visited each place. */
  readonly #seen: Int32Array;
  readonly #parent: Int32Array;
  readonly #edge: Int32Array;
  #search = 0;
  #edgesLeft = 0;

  constructor(graph: Graph, precedes: Precedes, isOver: () => boolean) {
    this.#graph = graph;
    this.#precedes = precedes;
    this.#isOver = isOver;
    this.#seen = new Int32Array(graph.nodeCount * 2);
    this.#parent = new Int32Array(graph.nodeCount * 2);
    this.#edge = new Int32Array(graph.nodeCount * 2);
  }

  /**
   * Returns the shortest cycle of the class, undefined if there is none, or "cut-short" if a limit
   * was reached before any was found.
   */
  find(cycleClass: CycleClass, area: SearchArea): FoundCycle | undefined | "cut-short" {
    this.#edgesLeft = EDGES_MAX;
    let best: Step[] | undefined;
    // Most cycles have length 2, and searching for those first is cheap.
    for (const limit of [2, Infinity]) {
      for (const start of area.starts) {
        const most = best === undefined ? limit : best.length - 1;
        if (most < 2) break;
        best = this.#from(start, cycleClass, area, most) ?? best;
        if (this.#edgesLeft <= 0 || this.#isOver()) {
          return best === undefined ? "cut-short" : { steps: best, smallest: false };
        }
      }
      if (best !== undefined && best.length === 2) break;
    }
    return best === undefined ? undefined : { steps: best, smallest: true };
  }

  /** Returns a shortest cycle through `start` with at most `most` steps. */
  #from(
    start: number,
    { first: firstMask, rest, apart }: CycleClass,
    { areaOf, rank }: SearchArea,
    most: number,
  ): Step[] | undefined {
    const { transactionCount, first, target, type } = this.#graph;
    const seen = this.#seen;
    const search = ++this.#search;
    const time = rest & (PROCESS | REALTIME);
    const origin = start * 2;
    const area = areaOf[apart ? origin : start]!;
    const lowest = rank === undefined ? 0 : rank[start]!;
    // Frontiers of the current and next level. Hubs are expanded first, because leaving a hub costs
    // no step.
    let hubs: number[] = [];
    let level: number[] = [];
    let nextHubs: number[] = [];
    let next: number[] = [];
    const reach = (place: number, parent: number, edge: number, isHere: boolean) => {
      if (seen[place] === search || place >> 1 === start) return;
      if (areaOf[apart ? place : place >> 1] !== area) return;
      if (rank !== undefined && rank[place >> 1]! < lowest) return;
      seen[place] = search;
      this.#parent[place] = parent;
      this.#edge[place] = edge;
      const isHub = place >> 1 >= transactionCount;
      (isHub ? isHere ? hubs : nextHubs : isHere ? level : next).push(place);
    };
    this.#edgesLeft -= first[start + 1]! - first[start]!;
    for (let edge = first[start]!; edge < first[start + 1]!; edge++) {
      if ((type[edge]! & firstMask) === 0) continue;
      reach(target[edge]! * 2 + (apart && type[edge] === RW ? 1 : 0), origin, edge, true);
    }
    /**
     * Hubs on a path from `start` back to itself. That path is not a cycle, but reaching one of
     * these hubs from another transaction closes one.
     */
    let returning: Set<number> | undefined;
    for (let steps = 1; hubs.length + level.length > 0 && steps <= most; steps++) {
      for (let i = 0; i < hubs.length; i++) {
        const place = hubs[i]!;
        const hub = place >> 1;
        this.#edgesLeft -= first[hub + 1]! - first[hub]!;
        for (let edge = first[hub]!; edge < first[hub + 1]!; edge++) {
          const to = target[edge]! * 2 + (place & 1);
          const isBack = to === origin || returning?.has(to) === true;
          if (!isBack) reach(to, place, edge, true);
          else if (steps > 1) return this.#pathTo(place, start, VIA);
          else (returning ??= new Set()).add(place);
        }
      }
      if (steps === 1 && returning !== undefined) this.#spread(returning, hubs);
      for (let i = 0; i < level.length && steps < most; i++) {
        const place = level[i]!;
        const node = place >> 1;
        if (time !== 0 && this.#precedes(node, start)) return this.#pathTo(place, start, time);
        const mask = (place & 1) === 1 ? rest & ~RW : rest;
        this.#edgesLeft -= first[node + 1]! - first[node]!;
        for (let edge = first[node]!; edge < first[node + 1]!; edge++) {
          const kind = type[edge]!;
          if ((kind & mask) === 0) continue;
          const to = target[edge]! * 2 + (apart && kind === RW ? 1 : 0);
          if (to === origin || returning?.has(to) === true) return this.#pathTo(place, start, kind);
          // Skip a time edge if only the closing step is left, because `#precedes` has covered that
          // case.
          if ((kind & time) === 0 || steps + 2 <= most) reach(to, place, edge, false);
        }
        if (this.#edgesLeft <= 0) return undefined;
      }
      [hubs, nextHubs, level, next] = [nextHubs, hubs, next, level];
      nextHubs.length = next.length = 0;
    }
    return undefined;
  }

  /** Adds every hub in `hubs` that can reach a hub in `returning`. */
  #spread(returning: Set<number>, hubs: readonly number[]): void {
    const { first, target } = this.#graph;
    for (let before = -1; before !== returning.size;) {
      before = returning.size;
      // Hub chains were discovered in forward order, so iterating backwards converges faster.
      for (let i = hubs.length - 1; i >= 0; i--) {
        const place = hubs[i]!;
        for (let edge = first[place >> 1]!; edge < first[(place >> 1) + 1]!; edge++) {
          if (returning.has(target[edge]! * 2 + (place & 1))) returning.add(place);
        }
      }
    }
  }

  /** Reconstructs the cycle from the path to `place` and a closing edge of type `kind`. */
  #pathTo(place: number, start: number, kind: number): Step[] {
    const { transactionCount, type } = this.#graph;
    const steps: Step[] = [];
    let to = start;
    for (;;) {
      const node = place >> 1;
      if (node < transactionCount) {
        steps.unshift({ from: node, to, type: kind });
        if (node === start) return steps;
        to = node;
      }
      // A path through hubs has the type of the edge that enters the first hub.
      kind = type[this.#edge[place]!]!;
      place = this.#parent[place]!;
    }
  }
}
