// Adds real-time or process order to the dependency graph. An edge for every ordered pair would be
// quadratic. Instead, the completions between two invocations share a hub, and each hub links to
// the next.

import type { TimeOrder } from "./consistency.ts";
import type { Precedes } from "./cycle_search.ts";
import { type GraphBuilder, PROCESS, REALTIME, VIA } from "./graph.ts";
import { type ColumnarHistory, FAIL, OK } from "./columnar_history.ts";

/** A chain of hubs. Completions have an edge into the chain, and invocations an edge out of it. */
class HubChain {
  readonly #graph: GraphBuilder;
  readonly #type: number;
  #hub = -1;
  #isUsed = false;

  constructor(graph: GraphBuilder, type: number) {
    this.#graph = graph;
    this.#type = type;
  }

  end(transaction: number): void {
    if (this.#hub < 0 || this.#isUsed) {
      const hub = this.#graph.addHub();
      if (this.#hub >= 0) this.#graph.add(this.#hub, hub, VIA);
      this.#hub = hub;
      this.#isUsed = false;
    }
    this.#graph.add(transaction, this.#hub, this.#type);
  }

  call(transaction: number): void {
    if (this.#hub < 0) return;
    this.#graph.add(this.#hub, transaction, VIA);
    this.#isUsed = true;
  }
}

/**
 * Marks an empty position in `timeline`, which holds `~t` for an invocation and `t` for a
 * completion.
 */
const NOTHING = 0x7fffffff;

export function timeline(record: ColumnarHistory): Int32Array {
  const events = new Int32Array(record.eventCount).fill(NOTHING);
  for (let t = 0; t < record.length; t++) {
    if (record.outcome.items[t] === FAIL) continue;
    if (record.call.items[t]! >= 0) events[record.call.items[t]!] = ~t;
    if (record.outcome.items[t] === OK) events[record.end.items[t]!] = t;
  }
  return events;
}

/**
 * Adds the edges for `order` and returns a function that compares two transactions in that order.
 */
export function addTime(
  record: ColumnarHistory,
  graph: GraphBuilder,
  order: TimeOrder,
): Precedes {
  const { call, end, outcome, process } = record;
  if (order === "none") return () => false;
  if (order === "realtime") {
    const line = new HubChain(graph, REALTIME);
    for (const event of timeline(record)) {
      if (event === NOTHING) continue;
      if (event < 0) line.call(~event);
      else line.end(event);
    }
    return (from, to) => end.items[from]! < call.items[to]!;
  }
  // The record lists each process's transactions in order, even if their invocations are missing.
  const lines = new Map<number, HubChain>();
  for (let t = 0; t < record.length; t++) {
    if (outcome.items[t] === FAIL) continue;
    let line = lines.get(process.items[t]!);
    if (line === undefined) lines.set(process.items[t]!, line = new HubChain(graph, PROCESS));
    line.call(t);
    if (outcome.items[t] === OK) line.end(t);
  }
  return (from, to) =>
    from < to && process.items[from] === process.items[to] && outcome.items[from] === OK;
}
