// Infers the version order of registers (Kingsbury and Alvaro, "Elle", 2020). Reads do not reveal
// it, so it is derived from assumptions about the system, called sources. Sources are merged one at
// a time. If a source contradicts the earlier ones for a key, the cycle is recorded and that source
// is ignored for the key.

import { Column } from "./columns.ts";
import { findComponents, type Graph, GraphBuilder, WW } from "./graph.ts";
import type { VersionOrder } from "./consistency.ts";

/** Versions of one key whose inferred order is cyclic. */
export interface VersionCycle {
  readonly key: number;
  readonly versions: readonly number[];
  readonly sources: readonly string[];
}

/** A list of (earlier, later) version pairs. */
export class VersionPairs {
  readonly from: Column = new Column();
  readonly to: Column = new Column();

  add(from: number, to: number): void {
    if (from === to) return;
    this.from.push(from);
    this.to.push(to);
  }
}

/**
 * Real-time bounds per version, as positions in the record. Version a precedes version b if
 * `end[a] < call[b]`.
 */
export interface VersionTimes {
  /** Earliest completion of a transaction that left the key at this version. */
  readonly end: Int32Array;
  /** Latest invocation of a transaction that found the key at this version. */
  readonly call: Int32Array;
}

export interface VersionSource {
  readonly name: "initial-state" | VersionOrder;
  readonly pairs?: VersionPairs;
  readonly times?: VersionTimes;
}

/** The acyclic version order that results from merging the sources. */
export class InferredVersionOrder {
  readonly cycles: VersionCycle[] = [];
  /** Graph of the explicit (earlier, later) pairs. */
  readonly later: Graph;
  /** Real-time bounds, which apply to all keys except those in `untimed`. */
  readonly times: VersionTimes | undefined;
  readonly untimed: Set<number> = new Set();

  constructor(keyOf: Int32Array, sources: readonly VersionSource[]) {
    const taken: { readonly source: VersionSource; readonly except: ReadonlySet<number> }[] = [];
    const names: string[] = [];
    for (const source of sources) {
      names.push(source.name);
      const except = new Set<number>();
      const graph = new GraphBuilder(keyOf.length);
      for (const one of [...taken, { source, except }]) {
        addPairs(graph, one.source.pairs, keyOf, one.except);
        if (one.source.times !== undefined) addLines(graph, one.source.times, keyOf, one.except);
      }
      for (const versions of findComponents(graph.build(), WW).members) {
        const key = keyOf[versions[0]!]!;
        except.add(key);
        this.cycles.push({ key, versions, sources: [...names] });
      }
      taken.push({ source, except });
    }
    const pairs = new GraphBuilder(keyOf.length);
    for (const { source, except } of taken) {
      addPairs(pairs, source.pairs, keyOf, except);
      if (source.times === undefined) continue;
      this.times = source.times;
      for (const key of except) this.untimed.add(key);
    }
    this.later = pairs.build();
  }

  /**
   * Returns whether an explicit pair or real time orders version `from` before `to`. It is not
   * transitive.
   */
  isBefore(key: number, from: number, to: number): boolean {
    for (let edge = this.later.first[from]!; edge < this.later.first[from + 1]!; edge++) {
      if (this.later.target[edge] === to) return true;
    }
    return this.times !== undefined && !this.untimed.has(key) && from !== to &&
      this.times.end[from]! < this.times.call[to]!;
  }
}

function addPairs(
  graph: GraphBuilder,
  pairs: VersionPairs | undefined,
  keyOf: Int32Array,
  except: ReadonlySet<number>,
): void {
  if (pairs === undefined) return;
  for (let i = 0; i < pairs.from.length; i++) {
    const from = pairs.from.items[i]!;
    if (!except.has(keyOf[from]!)) graph.add(from, pairs.to.items[i]!, WW);
  }
}

/** Adds the real-time order of each key's versions as a chain of hubs. */
function addLines(
  graph: GraphBuilder,
  times: VersionTimes,
  keyOf: Int32Array,
  except: ReadonlySet<number>,
): void {
  for (const events of eventsByKey(times, keyOf, except)) {
    let hub = -1;
    for (const event of events) {
      if (event < 0) {
        if (hub >= 0) graph.add(hub, ~event, WW);
        continue;
      }
      const next = graph.addHub();
      if (hub >= 0) graph.add(hub, next, WW);
      hub = next;
      graph.add(event, hub, WW);
    }
  }
}

/**
 * Yields each key's events in recorded order: `version` at its `end`, and `~version` at its `call`.
 */
export function* eventsByKey(
  times: VersionTimes,
  keyOf: Int32Array,
  except: ReadonlySet<number>,
): Generator<readonly number[]> {
  const events = new Map<number, number[]>();
  for (let version = 0; version < keyOf.length; version++) {
    const key = keyOf[version]!;
    if (except.has(key)) continue;
    let own = events.get(key);
    if (own === undefined) events.set(key, own = []);
    if (times.end[version] !== NEVER_ENDED) own.push(version);
    if (times.call[version] !== NEVER_CALLED) own.push(~version);
  }
  const at = (event: number) => event < 0 ? times.call[~event]! : times.end[event]!;
  for (const own of events.values()) yield own.sort((a, b) => at(a) - at(b));
}

export const NEVER_ENDED = 0x7fffffff;
export const NEVER_CALLED = -1;
