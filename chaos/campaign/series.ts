// Plans the default series: the short runs that test a user's program or an external system when
// the command line names no nemesis. Without a budget, it stops at the first violation.
//
// Many runs combine all supported workloads in one cluster, so that each fault tests every feature.
// The faults that expose the most common bugs come first. Next are the sequences that are each aimed
// at one classic bug of consensus or recovery, and last the faults that depend on luck. Some
// replication bugs need many calls on one key, so a few runs have only registers.

import { FAILOVER_TIMEOUT_MS } from "../nemeses/failover.ts";
import { NEMESES } from "../nemeses/mod.ts";
import { PARTITION_SITE } from "../nemeses/sites.ts";
import type { RunOptions } from "../options.ts";
import type { Ability, Feature, Site } from "../types.ts";
import { rankWorkloads } from "../workloads/mod.ts";
import { tillsWorkload } from "../workloads/tills.ts";

interface Step
  extends
    Pick<RunOptions, "nemeses" | "timeLimitMs">,
    Partial<Pick<RunOptions, "schedule" | "faultMs" | "quietMs" | "failoverMs" | "leadsInTurn">> {
  /** The workloads that suit the step. Default: all. */
  readonly only?: readonly string[];
  /** If true, the step is left out if no workload suits it. Default: it then runs them all. */
  readonly isSpecific?: boolean;
  /** If true, the step is left out with its first nemesis, because the others only add to that. */
  readonly needsFirst?: boolean;
  /** If true, the step tests a guarantee that other systems may not give, or a fault they must ask for. */
  readonly isForPontoon?: boolean;
}

const BRIEF_PAUSE_MS = [400, 700] as const;
const REGISTERS = ["register", "cas-register"];
/** The site of the step that cuts one off, unless the command line names sites. */
const SITE: Site = { name: "asia", roundTripMs: 150 };
/** The edge proxies of the step with tills, unless the command line names any. */
const SHOPS: readonly Site[] = [
  { name: "shop", roundTripMs: 40, bytesPerSecond: 250_000 },
  { name: "kiosk", roundTripMs: 10 },
];

/** Forces a failover, leaves a follower behind, and crashes one node and then all. */
const TOUR: Step = {
  nemeses: ["partition-leader", "partition-follower", "kill-leader", "kill-all"],
  schedule: "sequential",
  timeLimitMs: 7000,
  faultMs: [800, 1000],
  quietMs: BRIEF_PAUSE_MS,
};

const POWER_CUTS: Step = {
  nemeses: ["power-cut-all"],
  schedule: "sequential",
  timeLimitMs: 6000,
  faultMs: [100, 300],
  quietMs: [800, 1400],
};

/** A library may resend a request whose reply is lost. */
const LOST_CLIENT_REPLIES: Step = {
  nemeses: ["clients-lost-replies"],
  only: ["register", "durability", "append", "counter"],
  timeLimitMs: 3000,
};

/** Faults that write keys of their own, which `durability` keeps until the final reads. */
const AIMED = { only: ["durability"], schedule: "sequential", quietMs: [300, 500] } as const;

/** A sequential step lasts until each nemesis has had its turn, even beyond its time limit. */
const STEPS: readonly Step[] = [
  TOUR,
  // Delays keep a write partly replicated while other nodes read it.
  {
    nemeses: ["lag"],
    only: ["register"],
    timeLimitMs: 5000,
    faultMs: [5000, 5000],
    quietMs: [100, 200],
  },
  // These provoke retries, an election that a stale node could win, a leader that resumes with
  // an old lease, and an election among nodes that have just restarted.
  {
    nemeses: ["lost-replies", "stale-failover", "pause-failover", "restart-failover"],
    schedule: "sequential",
    timeLimitMs: 7000,
    faultMs: [1400, 1800],
    quietMs: [300, 500],
  },
  LOST_CLIENT_REPLIES,
  // Power cuts follow the plain crashes, or they would hide the bugs of a system that never syncs.
  { ...AIMED, nemeses: ["power-cut-failover", "power-cut-comeback"], timeLimitMs: 9000 },
  { ...AIMED, nemeses: ["torn-write"], timeLimitMs: 4000 },
  // A split vote can spoil an attempt. The fast systems, in which it is likely, get a second round.
  {
    ...AIMED,
    nemeses: ["restart-voter", "revive-leader", "revive-leader-backlog"],
    timeLimitMs: 14_000,
    leadsInTurn: true,
  },
  // Expiry and locks may rightly follow the wall clock.
  {
    nemeses: ["clock-rewind", "clock-jump"],
    only: [...REGISTERS, "durability"],
    isSpecific: true,
    schedule: "sequential",
    timeLimitMs: 4000,
    faultMs: [1000, 1200],
    quietMs: [200, 400],
  },
  // The clients of `ttl` are idle for a while before the crash, which other workloads would hide.
  {
    nemeses: ["kill-all"],
    only: ["ttl"],
    isSpecific: true,
    timeLimitMs: 5000,
    faultMs: [300, 600],
    quietMs: [3800, 3800],
  },
  // Short outages allow several restarts, and a node that was down must catch up in between.
  {
    nemeses: ["kill-all", "kill-one", "lag", "kill-majority", "flaky", "stall"],
    schedule: "sequential",
    timeLimitMs: 8000,
    faultMs: [300, 900],
    quietMs: [500, 800],
  },
  // No node restarts in this run, because a replay of its log would repair a diverged copy.
  {
    nemeses: ["cut-new-leader", "slow-new-leader", "late-replies"],
    only: ["register", "durability"],
    schedule: "sequential",
    timeLimitMs: 11_000,
    quietMs: [300, 500],
    leadsInTurn: true,
  },
  POWER_CUTS,
  { ...AIMED, nemeses: ["power-cut-voter"], timeLimitMs: 6000 },
  { ...AIMED, nemeses: ["power-cut-snapshot"], timeLimitMs: 6000, faultMs: [100, 300] },
  {
    nemeses: ["transfer", "lag"],
    needsFirst: true,
    only: ["register"],
    timeLimitMs: 8000,
    quietMs: [100, 200],
  },
  {
    nemeses: ["clock-skew", "kill-leader"],
    only: ["ttl"],
    isSpecific: true,
    isForPontoon: true,
    timeLimitMs: 12_000,
  },
  {
    nemeses: ["kill", "partition", "lag"],
    timeLimitMs: 8000,
    faultMs: [400, 1600],
    quietMs: BRIEF_PAUSE_MS,
    leadsInTurn: true,
  },
  {
    nemeses: ["partition-one-way", "partition-bridge", "pause"],
    timeLimitMs: 6000,
    faultMs: [1500, 2000],
    quietMs: BRIEF_PAUSE_MS,
  },
  {
    nemeses: ["cpu-starve", "load-spike"],
    only: ["register", "bank"],
    isForPontoon: true,
    schedule: "sequential",
    timeLimitMs: 6000,
  },
  {
    nemeses: ["replace-machine"],
    only: ["register", "durability"],
    isForPontoon: true,
    timeLimitMs: 6000,
  },
  // Some systems need many seconds to elect a leader. Pontoon's site uses that time to catch up.
  {
    nemeses: ["partition-site", "partition-leader", "pause-leader"],
    only: [...REGISTERS, "durability"],
    schedule: "sequential",
    timeLimitMs: 9000,
    faultMs: [2400, 2800],
    quietMs: BRIEF_PAUSE_MS,
    failoverMs: 30_000,
  },
];

const SINGLE_NODE_STEPS: readonly Step[] = [
  { nemeses: ["kill"], timeLimitMs: 10_000, faultMs: [100, 500], quietMs: [1000, 1600] },
  LOST_CLIENT_REPLIES,
  POWER_CUTS,
];

/** The tills have a run of their own. The proxies' faults come on top of those at the nodes. */
const TILLS: Step = {
  nemeses: ["kill-leader", "partition-leader", "pause-leader", "kill-all"],
  schedule: "sequential",
  timeLimitMs: 10_000,
  faultMs: [500, 1000],
  quietMs: BRIEF_PAUSE_MS,
};

/** Clients per node. At this number, each node has a client that only reads. */
const CLIENTS_PER_NODE = 6;
/** A run with more workloads than this gets a higher rate, so that each has enough calls. */
const CROWDED = { workloads: 4, rateFactor: 1.5 };

function isSupported(nemesis: string, abilities: readonly Ability[]): boolean {
  // A fault that the system declares needs nothing.
  const { needs = [] } = NEMESES.find(({ name }) => name === nemesis) ?? {};
  return needs.every((need) => abilities.includes(need));
}

/** Returns whether `nemesis` belongs to `family`. A torn write is part of a loss of power. */
export function isVariant(nemesis: string, family: string): boolean {
  return `${nemesis}-`.startsWith(`${family}-`) ||
    nemesis === "torn-write" && family === "power-cut";
}

/** Returns the step for the faults that a system declares. A crash then tests what they left. */
function planDeclaredFaults(names: readonly string[]): Step[] {
  return names.length === 0 ? [] : [{
    nemeses: [...names, "kill-all"],
    schedule: "sequential",
    timeLimitMs: 6000,
    faultMs: [300, 900],
    quietMs: BRIEF_PAUSE_MS,
  }];
}

/** What a series is planned from. It is planned again once a run has probed the system. */
export interface SeriesPlan {
  /** Options that all runs share. */
  base: RunOptions;
  /** Options from the command line, which override those of the plan. */
  readonly given: Partial<RunOptions>;
  /** The workloads that the command line names. Default: all that suit the system's features. */
  readonly workloads?: readonly string[];
  abilities: readonly Ability[];
  /** The abilities with `--net netns`, if the series may switch to it. */
  readonly namespaceAbilities?: readonly Ability[];
  /** Number of runs of each step. */
  readonly repeats: number;
  /** Names of the faults that the system declares. */
  readonly declared: readonly string[];
  /** Nemeses to leave out, with all their variants. */
  readonly omitted: readonly string[];
  /** The reason for each group of optional faults that has proved impossible. */
  obstacles?: Partial<Record<string, string>>;
}

/** Returns a sentence about the nemeses that a series has no ability for, if there are any. */
export function describeUnsupportedFaults({ abilities, base }: SeriesPlan): string[] {
  const { system, nodes, net } = base;
  const steps = (nodes === 1 ? SINGLE_NODE_STEPS : STEPS).filter((step) => !step.isForPontoon);
  const missing = [...new Set(steps.flatMap(({ nemeses }) => nemeses))]
    .filter((name) => name !== PARTITION_SITE.name || system === "pontoon")
    .filter((name) => !isSupported(name, abilities));
  const flag = net === "hosts" ? "--hosts" : `--net ${net}`;
  return missing.length === 0 ? [] : [
    `Faults left out, because this system with ${flag} does not support them: ${
      missing.join(", ")
    }`,
  ];
}

/** Returns the runs for `features`. Only the workload and rate of the first run depend on them. */
export function planSeries(series: SeriesPlan, features: readonly Feature[]): RunOptions[] {
  const { base, given, abilities, repeats, declared, omitted } = series;
  const workloads = series.workloads ?? rankWorkloads(features, base.consistency);
  const plan = (
    { only, isSpecific, isForPontoon, needsFirst, ...step }: Step,
    names: readonly string[],
  ): RunOptions[] => {
    const suited = only === undefined ? names : names.filter((name) => only.includes(name));
    if (isForPontoon && base.system !== "pontoon" || isSpecific && suited.length === 0) return [];
    const chosen = suited.length > 0 ? suited : names;
    const nemeses = step.nemeses.filter((name) =>
      isSupported(name, abilities) && !omitted.some((one) => isVariant(name, one))
    );
    return chosen.length === 0 || needsFirst && nemeses[0] !== step.nemeses[0] ? [] : [{
      ...base,
      failoverMs: FAILOVER_TIMEOUT_MS,
      ...step,
      workload: chosen.join("+"),
      nemeses,
      ...nemeses.includes(PARTITION_SITE.name) && { sites: base.sites ?? [SITE] },
      rate: base.rate * (chosen.length > CROWDED.workloads ? CROWDED.rateFactor : 1),
      ...(!chosen.includes("api") &&
        { concurrency: Math.max(base.concurrency, CLIENTS_PER_NODE * base.nodes) }),
      ...given,
    }];
  };
  const steps = [
    ...base.nodes === 1 ? SINGLE_NODE_STEPS : STEPS,
    ...planDeclaredFaults(declared.filter((name) => !omitted.includes(name))),
  ];
  const names = [...new Set(workloads.flatMap((workload) => workload.split("+")))];
  // The `api` workload has clients of its own.
  const combinable = names.filter((name) => name !== "api");
  const runs = steps.flatMap((step) => plan(step, combinable.length > 0 ? combinable : names));
  if (names.includes("api") && combinable.length > 0) {
    runs.splice(1, 0, ...plan(steps[0]!, ["api"]));
  }
  // A command line that names workloads gets only those. The proxies' faults would break a promise of
  // availability.
  const isOpen = (series.workloads ?? base.consistency ?? base.availability) === undefined;
  if (isOpen && abilities.includes("sites")) {
    const step = base.nodes === 1 ? SINGLE_NODE_STEPS[0]! : TILLS;
    const edges = base.edges ?? SHOPS;
    runs.push(...plan(step, [tillsWorkload.name]).map((run) => ({ ...run, edges })));
  }
  return runs.filter(({ nemeses }) => nemeses.length > 0)
    .flatMap((run) => Array<RunOptions>(repeats).fill(run))
    .map((run, i) => ({ ...run, seed: base.seed + i }));
}
