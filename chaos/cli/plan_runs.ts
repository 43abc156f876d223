// Plans the runs of a command line: one for each workload, nemesis and repetition.

import { parseChoice, parseInteger, UsageError } from "../base/flag_values.ts";
import { commandNemesis } from "../nemeses/custom_command.ts";
import { CAMPAIGN_NEMESES, NEMESES, NEMESIS_NAMES, partitionBySupport } from "../nemeses/mod.ts";
import { PARTITION_SITE } from "../nemeses/sites.ts";
import { type RunOptions, shortWorkloadName } from "../options.ts";
import { powerObstacle } from "../systems/mod.ts";
import { CommandLineError } from "../systems/program/shell_split.ts";
import { type Capabilities, isModulePath } from "../systems/capabilities.ts";
import type { Ability, Nemesis } from "../types.ts";
import {
  EDGE_WORKLOADS,
  findWorkload,
  isRunnable,
  rankWorkloads,
  WORKLOADS,
} from "../workloads/mod.ts";
import { validateConsistencyModel } from "../workloads/weak_consistency.ts";
import {
  EACH,
  type Flags,
  HTTP,
  MESSAGES,
  parseList,
  type ProtocolDefaults,
  WORKLOAD_NAMES,
} from "./flags.ts";
import type { BaseOptions } from "./run_options.ts";
import type { Target } from "./target.ts";

/** The faults that the command line asks for. */
export interface FaultSelection {
  /** The text of `--nemesis`, or its equivalent for `--fault`. It is undefined if neither is given. */
  readonly wanted: string | undefined;
  /** Names of the nemeses that `--fault` defines. */
  readonly defined: readonly string[];
  /** Whether the default series chooses the faults. */
  readonly isSeries: boolean;
  /** Nemeses that the series leaves out. */
  readonly omitted: readonly string[];
}

export interface Plan {
  /** The runs, with consecutive seeds. A series only takes its options from the first one. */
  readonly runs: readonly RunOptions[];
  readonly workloads: readonly string[];
  /** Number of runs for each combination of workload and nemesis. */
  readonly repeats: number;
  /** Whether the command line leaves the workloads to the runner. */
  readonly isOpen: boolean;
  /** Whether each run has all workloads that apply to the system. */
  readonly runsAll: boolean;
  /** Sentences about the faults that the runs leave out. */
  readonly notes: readonly string[];
}

export function parseFaultSelection(flags: Flags, target: Target): FaultSelection {
  const { protocol, isForeign, declared } = target;
  const defined = (flags.fault ?? []).map(parseFaultName);
  const wanted = flags.nemesis ?? (defined.length > 0 ? defined.join("+") : undefined);
  if (flags.series && (wanted !== undefined || protocol === MESSAGES)) {
    throw new UsageError("--series cannot be used with --nemesis, --fault or a Maelstrom system");
  }
  const asksForSeries = flags.series === true || flags.budget !== undefined && protocol === HTTP;
  const isSeries = wanted === undefined && (isForeign || asksForSeries);
  if (flags.omit !== undefined && !isSeries) {
    throw new UsageError("--omit applies only to a series, and so excludes --nemesis");
  }
  const omitted = flags.omit === undefined
    ? []
    : parseList(flags.omit, "omit", [...NEMESIS_NAMES, ...declared]);
  return { wanted, defined, isSeries, omitted };
}

export function planRuns(
  flags: Flags,
  target: Target,
  faults: FaultSelection,
  base: BaseOptions,
  seed: number,
): Plan {
  const { protocol, isForeign, isProgram, capabilities, declared } = target;
  const { wanted, defined, isSeries } = faults;
  const abilities = listUsableAbilities(flags, target);
  const nemesis = chooseNemesis(flags, target, wanted, abilities);
  const isOpen = flags.workload === undefined && protocol === HTTP;
  const runsAll = isOpen && (flags.consistency !== undefined || isForeign && wanted === "none");
  // A program's features are upper bounds here. Its runs choose again after probing.
  const workloads = runsAll
    ? [chooseWorkloads(capabilities, flags.consistency)]
    : parseWorkloads(flags.workload ?? protocol.workload, protocol, capabilities);
  const rechooses = runsAll && isProgram && !isSeries && { choosesWorkloads: true };
  const repeats = parseInteger(flags["test-count"] ?? flags.runs, "runs");
  const runs: RunOptions[] = [];
  for (const workload of workloads) {
    validateEdges(workload, base);
    for (const nemeses of parseNemeses(nemesis, abilities, defined, declared)) {
      for (let i = 0; i < repeats; i++) {
        const promise = parseConsistency(flags.consistency, workload);
        runs.push({
          ...base,
          workload,
          ...promise,
          ...rechooses,
          nemeses,
          seed: seed + runs.length,
        });
      }
    }
  }
  const notes = nemesis === EACH ? describeOmittedFaults(abilities) : [];
  return { runs, workloads, repeats, isOpen, runsAll, notes };
}

function validateEdges(workload: string, { edges, availability }: BaseOptions): void {
  const needy = EDGE_WORKLOADS.find(({ name }) => workload.split("+").includes(name));
  if (edges === undefined) {
    if (needy) throw new UsageError(`--workload ${needy.name} requires an --edge, such as shop=40`);
  } else if (availability !== undefined && findWorkload(workload).edgePrefixes !== undefined) {
    throw new UsageError(
      `--availability cannot be used with --edge and the workload ${workload}: ` +
        "its calls go to a proxy, which is killed every few seconds",
    );
  }
}

/** Names the nemeses that `--nemesis each` has no run for. */
function describeOmittedFaults(abilities: readonly Ability[]): string[] {
  const { can, cannot } = partitionBySupport(NEMESES, new Set(abilities));
  const list = (some: readonly Nemesis[]) => some.map(({ name }) => name).join(", ");
  const unplanned = can.filter((nemesis) => !CAMPAIGN_NEMESES.includes(nemesis));
  return [
    `--nemesis each leaves out these variants and aimed faults: ${list(unplanned)}. ` +
    "Name them, or run the series with --series.",
    ...cannot.length === 0 ? [] : [`It also leaves out what is unsupported here: ${list(cannot)}.`],
  ];
}

function listUsableAbilities(
  flags: Flags,
  { system, net, sites, listAbilities }: Target,
): Ability[] {
  // `each` must not plan a run that cannot start on this machine.
  const lacksPower = flags.nemesis === EACH && powerObstacle(system) !== undefined;
  return listAbilities(net)
    .filter((one) => (one !== "power" || !lacksPower) && (one !== "sites" || sites.length > 0));
}

/** Returns the text of `--nemesis`, or the default for the target. */
function chooseNemesis(
  flags: Flags,
  { protocol, nodes, sites }: Target,
  wanted: string | undefined,
  abilities: readonly Ability[],
): string {
  const hasLinks = nodes > 1 && abilities.includes("links");
  // In Maelstrom, a comma-separated list of nemeses means one run with all of them.
  const nemesis = (flags.hasMaelstromSyntax ? wanted?.replaceAll(/, */g, "+") : wanted) ??
    (protocol === HTTP && !hasLinks ? "kill" : protocol.nemesis) +
      (sites.length > 0 ? `+${PARTITION_SITE.name}` : "");
  if (sites.length === 0 && nemesis.split(/[,+]/).includes(PARTITION_SITE.name)) {
    throw new UsageError(`--nemesis ${PARTITION_SITE.name} requires a --site, such as asia=150`);
  }
  return nemesis;
}

/** Validates `--consistency` against the models that the workload can check. */
function parseConsistency(
  text: string | undefined,
  workload: string,
): Pick<RunOptions, "consistency"> {
  if (text === undefined) return {};
  const blocker = validateConsistencyModel(workload, text);
  if (blocker === undefined) return { consistency: text };
  throw new UsageError(
    `--consistency ${text} cannot be used with the workload ${workload}: ${blocker}`,
  );
}

/** Returns the workloads that apply to a system with known features, joined by "+". */
function chooseWorkloads({ features }: Capabilities, consistency: string | undefined): string {
  if (consistency !== undefined) parseConsistency(consistency, "register");
  try {
    return rankWorkloads(features, consistency).join("+");
  } catch (cause) {
    throw new UsageError((cause as Error).message);
  }
}

/** Parses `--workload`. `each` selects every workload that the system supports. */
function parseWorkloads(
  text: string,
  { workloads }: ProtocolDefaults,
  { features }: Capabilities,
): readonly string[] {
  if (workloads !== WORKLOAD_NAMES) return parseList(text, "workload", workloads);
  if (text !== EACH) {
    return text.split(",").map((group) => {
      const names = new Set(
        group.split("+").map((name) =>
          isModulePath(name) ? name : parseChoice(name, "workload", workloads)
        ),
      );
      if (new Set([...names].map(shortWorkloadName)).size < names.size) {
        throw new UsageError(
          `--workload must combine modules with different file names: got ${group}`,
        );
      }
      for (const name of names) {
        const obstacle = findWorkload(name).obstacle?.();
        if (obstacle !== undefined) throw new UsageError(`--workload ${name} ${obstacle}`);
      }
      if (names.size === 1 || !names.has("api")) return [...names].join("+");
      throw new UsageError("--workload api cannot be combined with another workload");
    });
  }
  return WORKLOADS.filter((workload) => isRunnable(workload, features))
    .map(({ name }) => name);
}

/**
 * Parses `--nemesis` into one list of nemeses per run; `none` is the empty list. `each` gives one
 * run for every main nemesis that the system supports, and for every fault that it declares.
 */
function parseNemeses(
  text: string,
  abilities: readonly Ability[],
  own: readonly string[],
  declared: readonly string[],
): string[][] {
  const single = [...own, ...declared, ...NEMESIS_NAMES.filter((name) => name !== "none")];
  if (text === EACH) {
    return CAMPAIGN_NEMESES.filter(({ needs }) => needs.every((need) => abilities.includes(need)))
      .map(({ name }) => name).concat(declared).map((name) => [name]);
  }
  return text.split(",").map((group) =>
    group === "none" ? [] : group.split("+").map((name) => parseChoice(name, "nemesis", single))
  );
}

/** Validates a `--fault` definition and returns its name. */
function parseFaultName(text: string): string {
  try {
    const { name } = commandNemesis(text);
    if (!NEMESIS_NAMES.includes(name)) return name;
    throw new CommandLineError(`a nemesis named ${name} already exists`);
  } catch (cause) {
    if (!(cause instanceof CommandLineError)) throw cause;
    throw new UsageError(`Invalid --fault ${text}: ${cause.message}`);
  }
}
