// Describes the default series for a command line. The series is planned again once the runner has
// probed the system's features and links.

import { parseInteger } from "../base/flag_values.ts";
import type { RunOptions } from "../options.ts";
import { isModulePath } from "../systems/capabilities.ts";
import { listUnsupportedFaults, planSeries } from "../campaign/series.ts";
import type { Feature } from "../types.ts";
import { rankWorkloads } from "../workloads/mod.ts";
import { EACH, type Flags } from "./flags.ts";
import type { FaultSelection, Plan } from "./plan_runs.ts";
import { parsePacing } from "./run_options.ts";
import type { Target } from "./target.ts";

const JOBS_MAX = 4;

export interface SeriesDescription {
  /** The runs, before any probe. */
  readonly runs: readonly RunOptions[];
  /** Plans the series again for the detected features, or for another link mechanism. */
  readonly replan: (offers: readonly Feature[], net?: RunOptions["net"]) => RunOptions[];
  /** Features of the system, if a series chooses its workloads and needs no probes. */
  readonly offers?: readonly Feature[];
  /** If true, a series may switch to network namespaces if the nodes bypass the proxy. */
  readonly mayUseNetns: boolean;
  /** Number of runs of a series that may be in progress. */
  readonly jobs: number;
  /** Faults of the series that the system does not support with `net`. */
  readonly unsupportedFaults: (net: RunOptions["net"]) => string[];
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
  const given = listGivenOptions(flags, base);
  const replan = (offers: readonly Feature[], used = net) =>
    planSeries(
      {
        base: { ...base, net: used },
        given,
        abilities: listAbilities(used),
        repeats,
        declared,
        omitted,
      },
      choosesWorkloads ? rankWorkloads(offers, flags.consistency) : workloads,
    );
  return {
    runs: replan(isProgram && !runsAll ? ["kv"] : capabilities.features),
    replan,
    ...(choosesWorkloads && !isProgram && { offers: capabilities.features }),
    jobs: flags.jobs === undefined ? chooseJobs(target) : parseInteger(flags.jobs, "jobs"),
    unsupportedFaults: (used) => listUnsupportedFaults(listAbilities(used), base),
    mayUseNetns: flags.net === undefined && !hosts &&
      (system.includes("{host}") || isModulePath(system)),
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

function chooseJobs({ isProgram, nodes }: Target): number {
  // A user's program may use fixed ports or shared files.
  if (isProgram) return 1;
  return Math.min(JOBS_MAX, Math.floor(navigator.hardwareConcurrency / (nodes + 1)) || 1);
}
