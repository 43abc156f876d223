// Precomputes the data for the HTML report, so that the browser script does not need the model.

import { isKnown, type Operation } from "../history/types.ts";
import {
  type AnyModel,
  type AnyNondeterministicModel,
  deterministic,
  preprocessHistory,
} from "../models/model.ts";
import { findIndependent } from "../search/independence.ts";
import { formatCounts, summarizeAnomalies } from "../verdict/anomalies.ts";
import { RUN_MS_MAX } from "../verdict/explain.ts";
import type { PartitionVerdict, Verdict } from "../verdict/types.ts";
import { chooseFocus, type PageFault } from "./focus.ts";

export interface PageOptions {
  /** Page title. Default: "History". */
  readonly title?: string;
  /** Operations that the system rejected. They let the page name a dirty read. */
  readonly failed?: readonly Operation[] | undefined;
  /** Faults, on the clock of `Operation.calledMs`. The page shades them, and opens near one. */
  readonly faults?: readonly PageFault[] | undefined;
  /** The page's word for a partition of the history, such as "key". Default: "partition". */
  readonly partitionNoun?: string;
}

/**
 * Maximum number of operations in a report. A larger history is reduced to the illegal partition,
 * and then to a window that ends near the counterexample or starts at the beginning.
 */
export const PAGE_OPERATIONS_MAX = 50_000;

export interface PageOperation {
  readonly id: number;
  /** Label of the row: the client if it is known, or else the process. */
  readonly caller: string;
  readonly node?: string | undefined;
  /** Rank of the call among all events. Ranks remove the gaps between recorded positions. */
  readonly call: number;
  /** Rank of the return, or undefined if the outcome is unknown. */
  readonly end?: number;
  readonly text: string;
  readonly line?: number;
  readonly part: number;
  /**
   * Zero-based index in the partition's linearization, or undefined if the operation is not in it.
   */
  readonly place?: number;
  /** State after the operation in that linearization. */
  readonly state?: string;
}

export interface PagePart {
  readonly key: string;
  readonly verdict: string;
  readonly method: string;
  readonly operationCount: number;
  readonly initial: string;
}

export interface PageData {
  readonly title: string;
  readonly model: string;
  readonly verdict: string;
  readonly summary: string;
  readonly reason?: string;
  /** Sentence that names the anomaly. */
  readonly headline?: string;
  readonly counts?: string | undefined;
  readonly explanation?: string | undefined;
  readonly states?: readonly string[];
  readonly minimal?: boolean;
  readonly operations: readonly PageOperation[];
  readonly parts: readonly PagePart[];
  /** Index of the partition displayed initially, or -1 for all partitions. */
  readonly shown: number;
  readonly noun: string;
  /** Time of each event, by its rank. Empty unless the history has times. */
  readonly timesMs: readonly number[];
  readonly faults: readonly PageFault[];
  /** The moment on which the page opens. Default: the start. */
  readonly focusMs?: number | undefined;
  readonly blocked?: number;
  readonly counterexample: readonly number[];
  /** Notice to display if some operations were omitted. */
  readonly omitted?: string;
}

export function pageData(
  recorded: readonly Operation[],
  given: AnyModel | AnyNondeterministicModel,
  verdict: Verdict,
  title: string,
  { failed = [], faults = [], partitionNoun: noun = "partition" }: PageOptions = {},
): PageData {
  const model = deterministic(given);
  const history = preprocessHistory(recorded, model);
  const { counterexample } = verdict;
  const partIndex = new Map(verdict.partitions.map((part, i) => [part.key, i]));
  const partition = model.partition ?? findIndependent(model, history);
  const partOf = history.map((one) => partIndex.get(partition?.call(model, one) ?? 0) ?? 0);
  const { part: shown, atMs: focusMs } = counterexample === undefined
    ? chooseFocus(history, partOf, faults)
    : { part: partIndex.get(counterexample.partition) ?? -1, atMs: undefined };
  const anomalies = counterexample && summarizeAnomalies(model, history, counterexample, failed);
  const involved = [
    ...new Set([...counterexample?.operations ?? [], ...anomalies?.operations ?? []]),
  ];
  const ids = selectIds(history, partOf, shown, involved);
  const places = replayOrders(history, model, verdict, shown, counterexample?.prefix ?? []);
  const rank = computeRanks(history, ids);
  return {
    title,
    model: verdict.model,
    verdict: verdict.verdict,
    summary: formatSummary(verdict, noun),
    ...(verdict.reason === undefined ? {} : { reason: verdict.reason }),
    ...(counterexample === undefined ? {} : {
      headline: anomalies!.headline,
      counts: formatCounts(anomalies!),
      explanation: model.brokenInvariant === undefined ? counterexample.explanation : undefined,
      states: counterexample.states,
      minimal: counterexample.minimal && involved.length === counterexample.operations.length,
      blocked: counterexample.blocked,
    }),
    operations: ids.map((id) => {
      const operation = history[id]!;
      const place = places.get(id);
      return {
        id,
        caller: operation.client === undefined
          ? `process ${operation.process}`
          : `client ${operation.client + 1}`,
        node: operation.node,
        call: rank.get(operation.call)!,
        ...(isKnown(operation) ? { end: rank.get(operation.return!)! } : {}),
        text: model.describe(operation),
        ...(operation.line === undefined ? {} : { line: operation.line }),
        part: partOf[id]!,
        ...(place === undefined ? {} : place),
      };
    }),
    parts: verdict.partitions.slice(0, PAGE_OPERATIONS_MAX).map((part) => ({
      key: String(part.key),
      verdict: part.verdict,
      method: part.method,
      operationCount: part.operationCount,
      initial: model.describeState(model.init()),
    })),
    shown,
    noun,
    timesMs: listTimes(ids.map((id) => history[id]!), rank),
    faults: faults.map(({ kind, atMs, untilMs }) => ({ kind, atMs, untilMs })),
    focusMs,
    counterexample: involved,
    ...(ids.length === history.length
      ? {}
      : { omitted: `Showing ${ids.length} of ${history.length} operations.` }),
  };
}

function formatSummary(verdict: Verdict, noun: string): string {
  const parts = verdict.partitions.length;
  return `${verdict.operationCount} operations, ${verdict.unknownOutcomeCount} of unknown outcome, ` +
    `${parts} ${noun}${parts === 1 ? "" : "s"}, model ${verdict.model}, ` +
    `${verdict.elapsedMs.toFixed(0)} ms`;
}

function selectIds(
  history: readonly Operation[],
  partOf: readonly number[],
  shown: number,
  always: readonly number[],
): number[] {
  const all = history.map((_, id) => id);
  if (all.length <= PAGE_OPERATIONS_MAX) return all;
  const chosen = all.filter((id) => shown < 0 || partOf[id] === shown);
  if (chosen.length <= PAGE_OPERATIONS_MAX) return chosen;
  // End the window shortly after the counterexample. Without one, start at the beginning.
  const last = Math.max(...always, -1);
  const end = last < 0 ? PAGE_OPERATIONS_MAX : chosen.findIndex((id) => id >= last) + 100;
  const window = chosen.slice(
    Math.max(0, end - PAGE_OPERATIONS_MAX),
    Math.max(end, PAGE_OPERATIONS_MAX),
  );
  return [...new Set([...always, ...window])].sort((a, b) => a - b);
}

function computeRanks(history: readonly Operation[], ids: readonly number[]): Map<number, number> {
  const positions = new Set<number>();
  for (const id of ids) {
    positions.add(history[id]!.call);
    if (isKnown(history[id]!)) positions.add(history[id]!.return!);
  }
  return new Map([...positions].sort((a, b) => a - b).map((position, rank) => [position, rank]));
}

/** Returns the time of each event since the start of the run, or none if any is missing. */
function listTimes(operations: readonly Operation[], rank: ReadonlyMap<number, number>): number[] {
  const times = new Array<number>(rank.size).fill(NaN);
  for (const { call, return: end, calledMs, returnedMs } of operations) {
    if (typeof calledMs === "number") times[rank.get(call)!] = calledMs;
    if (typeof returnedMs === "number" && typeof end === "number") {
      times[rank.get(end)!] = returnedMs;
    }
  }
  const originMs = times[0]! < RUN_MS_MAX ? 0 : times[0]!;
  return times.every(Number.isFinite) ? times.map((timeMs) => Math.round(timeMs - originMs)) : [];
}

/** Returns the index and resulting state of each operation in its partition's linearization. */
function replayOrders(
  history: readonly Operation[],
  model: AnyModel,
  verdict: Verdict,
  shown: number,
  prefix: readonly number[],
): Map<number, { place: number; state: string }> {
  const places = new Map<number, { place: number; state: string }>();
  verdict.partitions.forEach((part: PartitionVerdict, i) => {
    const order = part.order.length === 0 && i === shown ? prefix : part.order;
    let state: unknown = model.init();
    for (let place = 0; place < order.length; place++) {
      const id = order[place]!;
      state = model.step(state, history[id]!);
      // The prefix comes from a sub-history in which some operations are still open, so it may
      // conflict with their recorded responses.
      if (state === undefined) break;
      places.set(id, { place, state: model.describeState(state) });
    }
  });
  return places;
}
