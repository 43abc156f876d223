// Groups the violations of a campaign into findings, one for each anomaly and workload, and compares
// them with the findings of earlier campaigns.

import { normalize } from "node:path";
import { counted } from "../base/numbers.ts";
import { nemesesText } from "../options.ts";
import {
  type Campaign,
  type FinishedRun,
  type KnownFinding,
  nameTestedSystem,
} from "./campaign.ts";
import {
  couldShow,
  type Evidence,
  type FoundAnomaly,
  shows,
  weighRun,
  weighRuns,
} from "./evidence.ts";
import { type FindingName, isSameFinding } from "./finding_name.ts";

/** An entry of `findings` in `findings.json`. */
export interface Finding extends FindingName {
  /** True if `--accept` lists it. */
  readonly isAccepted: boolean;
  /** The result of `--against`. */
  readonly status?: "new" | "seen again";
  /** Number of runs that found it. */
  readonly runs: number;
  /** Number of runs that could have shown it. */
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

/** A finding of an earlier campaign that this one lacks. The next `--against` reads it too. */
export interface AbsentFinding extends FindingName, KnownFinding {
  readonly status: "not seen";
  /** Number of runs that could have shown it. */
  readonly of: number;
  /** Number of those runs with the nemeses under which it was found. */
  readonly withItsFaults: number;
}

function formatNemeses({ options }: FinishedRun): string {
  return nemesesText(options.nemeses);
}

interface Sighting extends FoundAnomaly {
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

function describeFinding(
  campaign: Campaign,
  weighed: readonly Evidence[],
  sightings: readonly Sighting[],
): Finding {
  const clearest = sightings.toSorted(compareClarity)[0]!;
  const { anomaly, workload, isAccepted, example, run } = clearest;
  const tried = weighed.filter((one) => couldShow(one, clearest)).map(({ run }) => run);
  const isKnown = campaign.baseline?.findings.some((old) => isSameFinding(old, clearest));
  return {
    system: nameTestedSystem(campaign),
    workload,
    anomaly,
    isAccepted,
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

/** Returns the findings. Those that head the most reports are first, and the accepted ones last. */
export function listFindings(campaign: Campaign): Finding[] {
  const weighed = weighRuns(campaign);
  const sightings = weighed.flatMap(({ run, anomalies }) =>
    anomalies.map((found, i): Sighting => ({ ...found, run, isMain: i === 0 }))
  );
  const identify = ({ anomaly, workload }: Sighting) =>
    JSON.stringify([anomaly.toLowerCase(), normalize(workload)]);
  const countMain = (group: readonly Sighting[]) => group.filter(({ isMain }) => isMain).length;
  return [...Map.groupBy(sightings, identify).values()]
    .sort((a, b) => countMain(b) - countMain(a) || b.length - a.length)
    .map((group) => describeFinding(campaign, weighed, group))
    .sort((a, b) => Number(a.isAccepted) - Number(b.isAccepted));
}

/** Returns whether `run`, which has just ended, has a finding that the campaign lacks. */
export function hasNewFinding(campaign: Campaign, run: FinishedRun): boolean {
  const earlier = weighRuns(campaign);
  return !run.isCanary &&
    weighRun(campaign, run).anomalies.some((found) => !earlier.some((one) => shows(one, found)));
}

/** Returns whether a run had all nemeses of a finding's run, or only some, as after `--shrink`. */
function hasFaultsOf({ nemeses: own }: FinishedRun["options"], known: KnownFinding): boolean {
  return known.nemeses.some((text) => {
    const theirs = text === nemesesText([]) ? [] : text.split("+");
    return theirs.every((name) => own.includes(name)) ||
      own.length > 0 && own.every((name) => theirs.includes(name));
  });
}

export function listAbsentFindings(campaign: Campaign): AbsentFinding[] {
  const weighed = weighRuns(campaign);
  return (campaign.baseline?.findings ?? [])
    .filter((known) => !weighed.some((one) => shows(one, known)))
    .map((known) => {
      const tried = weighed.filter((one) => couldShow(one, known));
      return {
        system: nameTestedSystem(campaign),
        ...known,
        status: "not seen",
        of: tried.length,
        withItsFaults: tried.filter(({ run }) => hasFaultsOf(run.options, known)).length,
      };
    });
}

export function formatAnomalyName(anomaly: string): string {
  return anomaly.charAt(0).toUpperCase() + anomaly.slice(1);
}

/** Returns a title such as "Double charge, in 8 of 10 runs". */
export function formatFinding({ anomaly, runs, of }: Finding): string {
  return `${formatAnomalyName(anomaly)}, in ${runs} of ${counted(of, "run")}`;
}

export function formatAbsentFinding(
  { anomaly, of, withItsFaults, nemeses }: AbsentFinding,
): string {
  if (of === 0) return `${formatAnomalyName(anomaly)}, which no run could have shown`;
  // Version 0.10.0 kept no nemeses for a finding that it had not seen.
  const faults = withItsFaults < of && nemeses.length > 0
    ? `, ${withItsFaults} of them with its faults`
    : "";
  return `${formatAnomalyName(anomaly)}, not seen in ${counted(of, "run")}${faults}`;
}

/** Lists the faults of a finding's runs: "kill-all (3 of 4), no faults (1 of 4)". */
export function formatFaults({ faults }: Finding): string {
  return faults.map(({ nemeses, runs, of }) =>
    `${nemeses === "none" ? "no faults" : nemeses} (${runs} of ${of})`
  ).join(", ");
}
