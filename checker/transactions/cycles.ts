// Finds and classifies dependency cycles (Adya's G0, G1c, G-single, G-nonadjacent and G2) in each
// strongly connected component, most severe class first.
//
// A class is skipped if a cycle already found in the component implies it. If a component has a
// cycle of data dependencies alone, a cycle that needs process or real-time edges is reported only
// if it rules out an additional model.

import {
  type AnomalyType,
  type CycleType,
  type DataCycle,
  impliedAnomalies,
  ruledOut,
  type TimeOrder,
} from "./consistency.ts";
import type { Analysis, Reason } from "./analysis.ts";
import {
  type CycleClass,
  CycleSearch,
  type FoundCycle,
  type Precedes,
  type SearchArea,
  type Step,
} from "./cycle_search.ts";
import { Findings } from "./findings.ts";
import {
  type Components,
  DATA,
  findComponents,
  findNonadjacentComponents,
  type Graph,
  PROCESS,
  REALTIME,
  RW,
  WR,
  WW,
} from "./graph.ts";
import type { ColumnarHistory } from "./columnar_history.ts";
import type { Anomaly, Dependency } from "./types.ts";
import { describeValue } from "./format.ts";

/** Cycle classes, most severe first. */
const CLASSES: readonly DataCycle[] = [
  "G0",
  "G1c",
  "G-single-item",
  "G-nonadjacent-item",
  "G2-item",
];

/** Limits on the cycle search. */
export interface SearchLimits {
  readonly isOver: () => boolean;
}

export function findCycles(
  record: ColumnarHistory,
  graph: Graph,
  order: TimeOrder,
  precedes: Precedes,
  analysis: Analysis,
  findings: Findings,
  { isOver }: SearchLimits,
): void {
  const time = order === "none" ? 0 : order === "process" ? PROCESS : REALTIME;
  const all = findComponents(graph, DATA | time);
  if (all.members.length === 0) return;
  const search = new CycleSearch(graph, precedes, isOver);
  const teller = new CycleReporter(record, analysis, findings);
  const data = time === 0 ? all : findComponents(graph, DATA, all);
  const dataLevel = new Level(graph, data, 0, "");
  /** Components that contain a cycle of data dependencies alone. */
  const withData = new Set<number>();
  data.members.forEach((members, component) => {
    withData.add(all.of[members[0]!]!);
    searchComponent(search, dataLevel, component, () => true, teller);
  });
  if (order === "none") return;
  const timeLevel = new Level(graph, all, time, `-${order}`);
  all.members.forEach((_, component) => {
    if (!withData.has(component)) {
      searchComponent(search, timeLevel, component, () => true, teller);
    }
  });
  searchForNewTypes(search, timeLevel, withData, order, [], findings, teller);
}

/**
 * Returns the process-order cycle types that rule out more models than `known` does. A cycle that
 * is reported as a real-time cycle may also be a process-order cycle, which rules out the
 * strong-session models as well.
 */
export function sessionTypes(
  record: ColumnarHistory,
  graph: Graph,
  precedes: Precedes,
  analysis: Analysis,
  known: readonly AnomalyType[],
  { isOver }: SearchLimits,
): readonly AnomalyType[] {
  const all = findComponents(graph, DATA | PROCESS);
  if (all.members.length === 0) return [];
  const findings = new Findings(0);
  const teller = new CycleReporter(record, analysis, findings);
  const level = new Level(graph, all, PROCESS, "-process");
  const search = new CycleSearch(graph, precedes, isOver);
  searchForNewTypes(search, level, all.members.keys(), "process", known, findings, teller);
  return [...findings.types, ...findings.undecided];
}

/** Searches only for cycle types that would rule out a model that `known` and `findings` do not. */
function searchForNewTypes(
  search: CycleSearch,
  level: Level,
  components: Iterable<number>,
  order: "process" | "realtime",
  known: readonly AnomalyType[],
  findings: Findings,
  teller: CycleReporter,
): void {
  let updates = new Set<CycleType>();
  let typeCount = -1;
  for (const component of components) {
    if (typeCount !== findings.types.length) {
      typeCount = findings.types.length;
      const out = ruledOut([...known, ...findings.types]);
      const isUpdates = (type: CycleType) => [...ruledOut([type])].some((model) => !out.has(model));
      updates = new Set(CLASSES.map((name) => `${name}-${order}` as const).filter(isUpdates));
    }
    if (updates.size === 0) return;
    searchComponent(search, level, component, (type) => updates.has(type), teller);
  }
}

/**
 * Strongly connected components under one time order, with lazily computed subcomponents for each
 * class.
 */
class Level {
  readonly components: Components;
  readonly suffix: "" | "-process" | "-realtime";
  readonly #graph: Graph;
  readonly #time: number;
  #writes: Components | undefined;
  #flows: Components | undefined;
  #apart: Components | undefined;

  constructor(
    graph: Graph,
    components: Components,
    time: number,
    suffix: "" | "-process" | "-realtime",
  ) {
    this.#graph = graph;
    this.components = components;
    this.#time = time;
    this.suffix = suffix;
  }

  /**
   * Returns Adya's definition of a cycle class and the part of the component in which it can occur.
   */
  classIn(component: number, name: DataCycle): readonly [CycleClass, SearchArea] {
    const time = this.#time;
    const { of, members } = this.components;
    const all = members[component]!;
    const inside = (parts: Components) => ({
      starts: all.filter((t) => parts.of[t]! >= 0),
      areaOf: parts.of,
    });
    switch (name) {
      case "G0":
        this.#writes ??= findComponents(this.#graph, WW | time, this.components);
        return [{ first: WW, rest: WW | time, apart: false }, inside(this.#writes)];
      case "G1c":
        return [{ first: WR, rest: WW | WR | time, apart: false }, inside(this.#flowing())];
      case "G-single-item": {
        const area = { starts: all, areaOf: of, rank: this.#flowing().rank };
        return [{ first: RW, rest: WW | WR | time, apart: false }, area];
      }
      case "G-nonadjacent-item": {
        this.#apart ??= findNonadjacentComponents(this.#graph, DATA | time, this.components);
        const areaOf = this.#apart.of;
        const starts = all.filter((t) => areaOf[t * 2]! >= 0);
        return [{ first: RW, rest: DATA | time, apart: true }, { starts, areaOf }];
      }
      case "G2-item":
        return [{ first: RW, rest: DATA | time, apart: false }, { starts: all, areaOf: of }];
    }
  }

  #flowing(): Components {
    return this.#flows ??= findComponents(this.#graph, WW | WR | this.#time, this.components);
  }
}

function searchComponent(
  search: CycleSearch,
  level: Level,
  component: number,
  isWanted: (type: CycleType) => boolean,
  teller: CycleReporter,
): void {
  const found = new Set<string>();
  for (const name of CLASSES) {
    const type: CycleType = `${name}${level.suffix}`;
    if (impliedAnomalies(found).has(type) || !isWanted(type)) continue;
    const cycle = search.find(...level.classIn(component, name));
    if (cycle === undefined) continue;
    if (cycle === "cut-short") {
      teller.cutShort(type, level.components.members[component]!.length);
    } else found.add(teller.tell(cycle, type));
  }
}

/** Converts cycles to reported anomalies. */
class CycleReporter {
  readonly #record: ColumnarHistory;
  readonly #analysis: Analysis;
  readonly #findings: Findings;

  constructor(record: ColumnarHistory, analysis: Analysis, findings: Findings) {
    this.#record = record;
    this.#analysis = analysis;
    this.#findings = findings;
  }

  /**
   * Reports a cycle and returns its type, which follows from the explanation of its edges. Observed
   * write-read dependencies are preferred to inferred write-write ones, unless only the inferred
   * ones rule out an additional model.
   */
  tell({ steps, smallest }: FoundCycle, looked: CycleType): CycleType {
    let cycle = this.#explain(steps, true);
    if (classifyCycle(cycle) !== looked) {
      const known = ruledOut([...this.#findings.types, classifyCycle(cycle)]);
      if ([...ruledOut([looked])].some((model) => !known.has(model))) {
        cycle = this.#explain(steps, false);
      }
    }
    const type = classifyCycle(cycle);
    this.#findings.add(type, (): Omit<Anomaly, "type"> => ({
      text: describeCycleType(type),
      transactions: steps.map(({ from }) => this.#record.tell(from)),
      cycle,
      smallest,
    }));
    return type;
  }

  #explain(steps: readonly Step[], asSeen: boolean): Dependency[] {
    const names = new Map(steps.map(({ from }, i) => [from, `T${i + 1}`]));
    return steps.map((step): Dependency => {
      const { from, to, type } = step;
      const [one, two] = [names.get(from)!, names.get(to)!];
      if (type === REALTIME) {
        const text = `${one} completed before ${two} was called`;
        return { type: "realtime", from, to, text };
      }
      if (type === PROCESS) {
        const process = describeValue(this.#record.tell(from).process);
        const text = `process ${process} ran ${one} before ${two}`;
        return { type: "process", from, to, text };
      }
      const reason = this.#analysis.explain(step, asSeen);
      return {
        ...reason,
        from,
        to,
        text: describeDependency(reason, one, two, this.#record.model),
      };
    });
  }

  cutShort(type: AnomalyType, transactions: number): void {
    const text =
      `The search for ${type} in a component of ${transactions} transactions reached its limit.`;
    this.#findings.remarks.push({ type: "search-cut-short", text });
    this.#findings.undecided.add(type);
  }
}

function describeDependency(
  { type, key, value, next }: Reason,
  one: string,
  two: string,
  model: string,
): string {
  const [k, v, n] = [key, value, next ?? null].map(describeValue);
  if (model === "list-append") {
    switch (type) {
      case "ww":
        return `${one} appended ${v} to ${k}, and ${two} appended ${n} after it`;
      case "wr":
        return `${one} appended ${v} to ${k}, and ${two} read it`;
      case "rw":
        return `${one} read ${k} ${value === null ? "as empty" : `up to ${v}`} and missed ` +
          `the ${n} that ${two} appended`;
    }
  }
  switch (type) {
    case "ww":
      return `${one} wrote ${k} = ${v}, and ${two} overwrote it with ${n}`;
    case "wr":
      return `${one} wrote ${k} = ${v}, and ${two} read it`;
    case "rw":
      return `${one} read ${k} = ${v} and missed the ${n} that ${two} wrote`;
  }
}

const MEANINGS: Readonly<Record<DataCycle, string>> = {
  "G0": "Write cycle: transactions overwrote each other's writes in inconsistent orders.",
  "G1c":
    "Circular information flow: each transaction read or overwrote a write of the previous one.",
  "G-single-item":
    "Read skew: a transaction missed a write that its other dependencies place before it.",
  "G-nonadjacent-item":
    "Transactions missed writes that others had seen, so they disagree about the order.",
  "G2-item":
    "Anti-dependency cycle: transactions missed each other's writes, so no serial order exists.",
};

const COUNTED: Readonly<Record<string, string>> = {
  process: " The cycle depends on the order of transactions within a process.",
  realtime: " The cycle depends on real-time order.",
};

function describeCycleType(type: CycleType): string {
  const [, name, order] = /^(.*?)(?:-(process|realtime))?$/.exec(type)!;
  return MEANINGS[name as DataCycle] + (order === undefined ? "" : COUNTED[order]);
}

/** Classifies a cycle by its edge types, regardless of the class that was searched for. */
function classifyCycle(cycle: readonly Dependency[]): CycleType {
  const types = cycle.map(({ type }) => type);
  const rws = types.filter((type) => type === "rw").length;
  const isApart = types.every((type, i) => type !== "rw" || types.at(i - 1) !== "rw");
  const name: DataCycle = rws === 1
    ? "G-single-item"
    : rws > 1
    ? isApart ? "G-nonadjacent-item" : "G2-item"
    : types.includes("wr")
    ? "G1c"
    : "G0";
  return types.includes("realtime")
    ? `${name}-realtime`
    : types.includes("process")
    ? `${name}-process`
    : name;
}
