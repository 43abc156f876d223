// Groups the violations of a campaign into findings, one for each anomaly and workload, and compares
// them with the findings of an earlier campaign.

import { normalize } from "node:path";
import { counted } from "../base/numbers.ts";
import { type AnomalyKind, UNNAMED } from "../check/anomalies.ts";
import type { RunResults } from "../check/run_record.ts";
import { nemesesText } from "../options.ts";
import { type Campaign, type FinishedRun, listFinished, listWorkloads } from "./campaign.ts";

/** An entry of `findings` in `findings.json`. */
export interface Finding {
  readonly anomaly: string;
  readonly workload: string;
  /** The result of `--against`. */
  readonly status?: "new" | "seen again";
  /** Number of runs that found it. */
  readonly runs: number;
  /** Number of runs of its workload. */
  readonly of: number;
  /** The same numbers for each combination of nemeses under which it was found. */
  readonly faults: readonly { nemeses: string; runs: number; of: number }[];
  /** An occurrence in the clearest report. */
  readonly example: string;
  /** Directory of the clearest report, relative to the campaign's folder. */
  readonly report: string;
  /** The command line of that report's run. */
  readonly command: string;
  /** Directories of all its reports, in the order of the runs. */
  readonly reports: readonly string[];
}

/** A finding of the earlier campaign that this one lacks. */
export interface AbsentFinding extends Pick<Finding, "anomaly" | "workload"> {
  readonly status: "not seen";
  /** Number of runs that reached a verdict on its workload. */
  readonly of: number;
  /** Number of those runs with the nemeses under which it was found. */
  readonly withItsFaults: number;
}

/** Returns the anomalies of a run by workload, with the main one first. */
export function listAnomalyKinds(
  { valid, anomalies, options, reason }: RunResults,
): (AnomalyKind & { workload: string })[] {
  if (valid !== false) return [];
  const kinds: readonly AnomalyKind[] = anomalies?.kinds ??
    Object.keys(anomalies?.counts ?? { [UNNAMED]: 1 }).map((anomaly) => ({
      anomaly,
      example: reason,
    }));
  return kinds.map((kind) => ({ ...kind, workload: kind.workload ?? options.workload }));
}

/** Identifies a finding, however the path of its workload is spelt. */
function formatKey({ anomaly, workload }: Pick<Finding, "anomaly" | "workload">): string {
  return JSON.stringify([anomaly, normalize(workload)]);
}

/** Returns whether `names` has one of the workloads that are joined in `workload`. */
function includesWorkload(names: readonly string[], workload: string): boolean {
  const wanted = workload.split("+").map(normalize);
  return names.some((name) => wanted.includes(normalize(name)));
}

function listRunsOf(campaign: Campaign, workload: string): FinishedRun[] {
  return listFinished(campaign)
    .filter(({ results }) => includesWorkload(listWorkloads([results.options]), workload));
}

function formatNemeses({ options }: FinishedRun): string {
  return nemesesText(options.nemeses);
}

interface Sighting extends AnomalyKind {
  readonly workload: string;
  readonly run: FinishedRun;
  /** True if the anomaly heads the run's report. */
  readonly isMain: boolean;
}

/** Prefers the report that is about the anomaly, then the fewest faults and the shortest history. */
function compareClarity(a: Sighting, b: Sighting): number {
  const countKinds = ({ run }: Sighting) => new Set(run.results.faults.map((f) => f.kind)).size;
  return Number(b.isMain) - Number(a.isMain) || countKinds(a) - countKinds(b) ||
    a.run.results.faults.length - b.run.results.faults.length ||
    a.run.results.counts.ok - b.run.results.counts.ok;
}

function describeFinding(campaign: Campaign, sightings: readonly Sighting[]): Finding {
  const clearest = sightings.toSorted(compareClarity)[0]!;
  const { anomaly, workload, example, run } = clearest;
  const tried = listRunsOf(campaign, workload);
  const isKnown = campaign.baseline?.findings.some((old) => formatKey(old) === formatKey(clearest));
  return {
    anomaly,
    workload,
    ...isKnown !== undefined && { status: isKnown ? "seen again" : "new" },
    runs: sightings.length,
    of: tried.length,
    faults: [...Map.groupBy(sightings, ({ run }) => formatNemeses(run))].map(([nemeses, own]) => ({
      nemeses,
      runs: own.length,
      of: tried.filter((other) => formatNemeses(other) === nemeses).length,
    })).sort((a, b) => b.runs - a.runs),
    example: clearest.isMain ? run.results.anomalies?.headline ?? example : example,
    report: run.path!,
    command: run.results.command,
    reports: sightings.map(({ run }) => run.path!),
  };
}

/** Returns the findings. Those that head the most reports are first, and their side effects last. */
export function listFindings(campaign: Campaign): Finding[] {
  const sightings = listFinished(campaign).flatMap((run) =>
    listAnomalyKinds(run.results).map((kind, i): Sighting => ({ ...kind, run, isMain: i === 0 }))
  );
  const countMain = (group: readonly Sighting[]) => group.filter(({ isMain }) => isMain).length;
  return [...Map.groupBy(sightings, formatKey).values()]
    .sort((a, b) => countMain(b) - countMain(a) || b.length - a.length)
    .map((group) => describeFinding(campaign, group));
}

/** Returns whether `run`, which has just ended, has a finding that the campaign lacks. */
export function hasNewFinding(campaign: Campaign, run: FinishedRun): boolean {
  const known = new Set(
    listFinished(campaign).flatMap(({ results }) => listAnomalyKinds(results)).map(formatKey),
  );
  return !run.isCanary && listAnomalyKinds(run.results).some((kind) => !known.has(formatKey(kind)));
}

export function listAbsentFindings(
  campaign: Campaign,
  findings: readonly Finding[],
): AbsentFinding[] {
  const present = new Set(findings.map(formatKey));
  return (campaign.baseline?.findings ?? []).filter((old) => !present.has(formatKey(old)))
    .map(({ anomaly, workload, nemeses }) => {
      // An inconclusive run may not have checked the workload at all.
      const checked = listRunsOf(campaign, workload).filter(({ results }) =>
        results.valid !== "unknown" || includesWorkload(results.passed ?? [], workload)
      );
      const withItsFaults = checked.filter((run) => nemeses.includes(formatNemeses(run))).length;
      return { anomaly, workload, status: "not seen", of: checked.length, withItsFaults };
    });
}

export function formatAnomalyName(anomaly: string): string {
  return anomaly.charAt(0).toUpperCase() + anomaly.slice(1);
}

/** Returns a title such as "Double charge, in 8 of 10 runs". */
export function formatFinding({ anomaly, runs, of }: Finding): string {
  return `${formatAnomalyName(anomaly)}, in ${runs} of ${counted(of, "run")}`;
}

export function formatAbsentFinding({ anomaly, of, withItsFaults }: AbsentFinding): string {
  const faults = withItsFaults < of ? `, ${withItsFaults} of them with its faults` : "";
  return `${formatAnomalyName(anomaly)}, not seen in ${counted(of, "run")}${faults}`;
}

/** Lists the faults of a finding's runs: "kill-all (3 of 4), no faults (1 of 4)". */
export function formatFaults({ faults }: Finding): string {
  return faults.map(({ nemeses, runs, of }) =>
    `${nemeses === "none" ? "no faults" : nemeses} (${runs} of ${of})`
  ).join(", ");
}
