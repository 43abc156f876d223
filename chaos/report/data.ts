// Precomputes the data for a report page, so that the page's scripts need no knowledge of models or
// systems. Calls are stored by column to keep the JSON small.

import { describeLine } from "../../scripts/support/sites.ts";
import { listLeaderChanges } from "../base/leader_observer.ts";
import { seededRandom } from "../base/random.ts";
import { labelTargets } from "../base/sides.ts";
import { nemesesText, shortWorkloadName } from "../options.ts";
import type { RunRecord, RunResults } from "../check/run_record.ts";
import type { Statistic } from "../types.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { buildCounterexampleTable, type CounterexampleTable } from "./counterexample.ts";
import { shortInput, shortOutput } from "./format_call.ts";
import { counted } from "../base/numbers.ts";
import { computeFigures, labelPauses } from "./figures.ts";
import { describeSystem, formatTitle, formatVerdict, verdictWord } from "./format.ts";

/** Number of calls above which their descriptions are omitted, to limit the page size. */
const TEXTS_MAX = 40_000;

/** Number of calls above which the charts show a sample, so that the page's size is bounded. */
const CALLS_MAX = 200_000;

/** Maximum number of highlighted calls. More would obscure the charts. */
const MARKS_MAX = 40;

export interface CallColumns {
  /** Start time, in milliseconds since the clients started. */
  readonly at: readonly number[];
  /** Duration in milliseconds, or null if the call never completed. */
  readonly took: readonly (number | null)[];
  readonly kind: readonly number[];
  readonly node: readonly number[];
  readonly client: readonly number[];
  /** 0: ok. 1: failed, with no effect. 2: unknown. */
  readonly outcome: readonly number[];
  readonly attempts: readonly number[];
  /** Short description of each call. Empty if there are more than `TEXTS_MAX` calls. */
  readonly text: readonly string[];
}

export interface PageFault {
  readonly kind: string;
  readonly targets: readonly string[];
  readonly from: number;
  readonly to: number;
  readonly bit: boolean;
  readonly detail: string;
}

export interface PageSpan {
  readonly node: number;
  readonly term: number;
  /** Index of the leader, or -1 if the node knew none. */
  readonly leader: number;
  readonly from: number;
  readonly to: number;
}

/** The place of a run in a campaign. */
export interface CampaignLink {
  /** The overview's address, relative to the report. */
  readonly overviewUrl: string;
  readonly isCanary: boolean;
}

export interface ReportData {
  readonly campaign?: CampaignLink | undefined;
  readonly title: string;
  readonly headline: string;
  readonly word: string;
  readonly results: RunResults;
  readonly figures: readonly Statistic[];
  readonly subtitle: string;
  readonly durationMs: number;
  readonly nodes: readonly string[];
  readonly kinds: readonly string[];
  readonly clients: number;
  readonly calls: CallColumns;
  /** Number of the run's calls that each of `calls` stands for. */
  readonly callWeight: number;
  readonly faults: readonly PageFault[];
  /** The periods in which the runner sent no calls. */
  readonly pauses: readonly { from: number; to: number; label: string }[];
  /** The changes of the leader. */
  readonly elections: readonly { at: number; term: number; leader: string }[];
  readonly spans: readonly PageSpan[];
  /** Indexes of the calls that are involved in a violation. */
  readonly marks: readonly number[];
  readonly account?: CounterexampleTable;
  /** The command that checks the recorded histories again. */
  readonly recheckCommand?: string;
  /** Paths of the other report files, relative to the page. */
  readonly files: readonly string[];
}

const OUTCOMES = { ok: 0, fail: 1, info: 2 } as const;

function tenth(value: number): number {
  return Math.round(value * 10) / 10;
}

function toColumns(record: RunRecord, kinds: readonly string[]): CallColumns {
  const { calls, nodes } = record;
  const nodeAt = new Map(nodes.map((node, i) => [node, i]));
  const kindAt = new Map(kinds.map((kind, i) => [kind, i]));
  return {
    at: calls.map(({ atMs }) => tenth(atMs)),
    took: calls.map(({ atMs, doneMs }) => doneMs === undefined ? null : tenth(doneMs - atMs)),
    kind: calls.map(({ kind }) => kindAt.get(kind)!),
    node: calls.map(({ node }) => nodeAt.get(node) ?? -1),
    client: calls.map(({ client }) => client),
    outcome: calls.map(({ outcome }) => outcome === undefined ? 2 : OUTCOMES[outcome.type]),
    attempts: calls.map(({ attempts }) => attempts),
    text: calls.length > TEXTS_MAX
      ? []
      : calls.map((call) => `${shortInput(call.input)} → ${shortOutput(call)}`),
  };
}

/** Returns the calls in the counterexample and in the workload's violations. */
function findViolationCalls(
  { judgement, calls }: RunRecord,
  { anomalies }: RunResults,
): Set<RecordedCall> {
  const { verdict, operations, violations } = judgement;
  const places = new Set([
    ...anomalies?.calls ?? [],
    ...(verdict?.counterexample?.operations ?? []).map((id) => operations[id]!.call),
    ...violations.slice(0, MARKS_MAX).flatMap((violation) => violation.calls),
  ]);
  return new Set(calls.filter(({ call }) => places.has(call)).slice(0, MARKS_MAX));
}

export function reportData(record: RunRecord, results: RunResults): ReportData {
  const { options, faults, elections, spans } = record;
  // Nodes that joined during the run appear only in the spans.
  const nodes = [...new Set([...record.nodes, ...spans.map(({ node }) => node)])];
  const kinds = [...new Set(record.calls.map(({ kind }) => kind))];
  const account = buildCounterexampleTable(
    record.judgement,
    record.calls,
    faults,
    results.anomalies?.calls,
  );
  const nodeAt = new Map(nodes.map((node, i) => [node, i]));
  const pauses = labelPauses(record);
  const marked = findViolationCalls(record, results);
  const callWeight = Math.max(1, record.calls.length / CALLS_MAX);
  // A regular sample could follow the clients' turns, and so miss some clients altogether.
  const random = seededRandom(options.seed);
  const calls = record.calls.filter((call) => random() * callWeight < 1 || marked.has(call));
  return {
    title: formatTitle(record),
    // The figures below the headline have the faults and the leader changes.
    headline: record.valid === true ? formatVerdict(record, { isBrief: true }) : results.sentence,
    word: verdictWord(record.valid),
    results,
    figures: [...computeFigures(record, pauses), ...record.figures ?? []],
    subtitle: [
      describeSystem(options),
      ...Object.entries(options.settings ?? {}).map(([name, value]) => `${name}=${value}`),
      ...options.consistency === undefined ? [] : [`checked for ${options.consistency}`],
      counted(options.nodes, "node"),
      ...(options.sites ?? []).map((site) => `site ${site.name} (${describeLine(site)})`),
      ...(options.edges ?? []).map((site) => `edge proxy ${site.name} (${describeLine(site)})`),
      `workload ${options.workload}`,
      `nemesis ${nemesesText(options.nemeses)}`,
      `seed ${options.seed}`,
      ...record.choices ?? [],
      ...callWeight > 1 ? [`the charts show a sample of ${counted(calls.length, "call")}`] : [],
    ].join(" · "),
    durationMs: Math.max(record.elapsedMs, 1),
    nodes,
    kinds,
    clients: options.concurrency,
    calls: toColumns({ ...record, nodes, calls }, kinds),
    callWeight,
    faults: faults.map(({ kind, targets, sides, atMs, untilMs, bit, detail }) => ({
      kind,
      targets: labelTargets({ targets, sides }).map((target) =>
        target.replace(/^(\w+)>(\w+)$/, "$1→$2")
      ),
      from: tenth(atMs),
      to: tenth(untilMs),
      bit,
      detail,
    })),
    pauses: pauses.map(({ atMs, untilMs, label }) => ({
      from: tenth(atMs),
      to: tenth(untilMs),
      label,
    })),
    elections: listLeaderChanges(elections).map(({ atMs, term, leader }) => ({
      at: tenth(atMs),
      term,
      leader,
    })),
    spans: spans.map(({ node, term, leader, fromMs, toMs }) => ({
      node: nodeAt.get(node)!,
      term,
      leader: leader === undefined ? -1 : nodeAt.get(leader) ?? -1,
      from: tenth(fromMs),
      to: tenth(toMs),
    })),
    marks: calls.flatMap((call, i) => marked.has(call) ? [i] : []),
    ...(account === undefined ? {} : { account }),
    files: [
      "history.ndjson",
      "history.edn",
      ...options.workload.includes("+")
        ? options.workload.split("+").map((workload) =>
          `history-${shortWorkloadName(workload)}.edn`
        )
        : [],
      "results.json",
      ...Object.keys(record.files),
      ...nodes.map((node) => `nodes/${node}.log`),
    ],
  };
}
