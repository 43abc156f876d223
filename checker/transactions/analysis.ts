// Interface shared by the list-append and rw-register analyses. An analysis reports non-cycle
// anomalies, adds dependencies to the graph, and explains the edges of a cycle.

import type { Json } from "../history/types.ts";
import type { Step } from "./cycle_search.ts";
import type { GraphBuilder } from "./graph.ts";

/** The key and values that justify a dependency edge. */
export interface Reason {
  readonly type: "ww" | "wr" | "rw";
  readonly key: Json;
  readonly value: Json;
  readonly next?: Json;
}

export interface Analysis {
  /** Adds the write-write, write-read and read-write edges to the graph. */
  addDependencies(graph: GraphBuilder): void;
  /**
   * Returns the justification for an edge.
   *
   * @param asSeen Whether to prefer an observed write-read dependency to an inferred write-write
   * one.
   */
  explain(step: Step, asSeen: boolean): Reason;
}
