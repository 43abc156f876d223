// Describes the default series for a command line.

import { planSeries, type SeriesPlan } from "../campaign/series.ts";
import type { RunOptions } from "../options.ts";
import { isModulePath } from "../systems/capabilities.ts";
import type { Feature } from "../types.ts";
import { EACH, type Flags } from "./flags.ts";
import type { FaultSelection, Plan } from "./plan_runs.ts";
import { parsePacing } from "./run_options.ts";
import type { Target } from "./target.ts";

const JOBS_MAX = 4;

export interface SeriesDescription {
  /** The runs, before any probe. */
  readonly runs: readonly RunOptions[];
  readonly series: SeriesPlan;
  /** Features of the system, if a series chooses its workloads and needs no probes. */
  readonly offers?: readonly Feature[];
}

export function describeSeries(
  flags: Flags,
  target: Target,
  { omitted }: FaultSelection,
  plan: Plan,
): SeriesDescription {
  const { system, isProgram, hosts, net, capabilities, declared, listAbilities } = target;
  const { runs: [first], workloads, repeats, isOpen, runsAll } = plan;
  const base = first!;
  const choosesWorkloads = flags.workload === EACH || isOpen;
  const mayUseNetns = flags.net === undefined && !hosts &&
    (system.includes("{host}") || isModulePath(system));
  const series: SeriesPlan = {
    base,
    given: listGivenOptions(flags, base),
    ...!choosesWorkloads && { workloads },
    abilities: listAbilities(net),
    ...mayUseNetns && { namespaceAbilities: listAbilities("netns") },
    repeats,
    declared,
    omitted,
  };
  return {
    runs: planSeries(series, isProgram && !runsAll ? ["kv"] : capabilities.features),
    series,
    ...(choosesWorkloads && !isProgram && { offers: capabilities.features }),
  };
}

/** Returns the options that the command line sets, which override those of the series' steps. */
function listGivenOptions(flags: Flags, base: RunOptions): Partial<RunOptions> {
  const pacing = parsePacing(flags);
  return {
    ...(pacing.faultMs && { failoverMs: 0 }),
    ...pacing,
    ...(flags.rate !== undefined && { rate: base.rate }),
    ...(flags["time-limit"] !== undefined && { timeLimitMs: base.timeLimitMs }),
    ...(flags.concurrency !== undefined && { concurrency: base.concurrency }),
  };
}

/** Returns the default of `--jobs` for a series. */
export function chooseJobs({ isProgram, nodes }: Target): number {
  // A user's program may use fixed ports or shared files.
  if (isProgram) return 1;
  return Math.min(JOBS_MAX, Math.floor(navigator.hardwareConcurrency / (nodes + 1)) || 1);
}
