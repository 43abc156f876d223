// Plans the default series: the short runs that test a user's program or an external system when
// the command line names no nemesis. The series stops at the first violation.
//
// It interleaves two kinds of runs, so that neither kind of bug waits for the other:
//
// - Every supported workload gets one tour of the basic faults. Bugs in a feature rarely need more
//   than a race, a restart or a failover.
// - The single-key workloads get deeper runs with one combination of faults each. Replication bugs
//   affect every workload, and registers expose them with the fewest operations.

import { findNemeses } from "./nemeses/mod.ts";
import type { RunOptions } from "./options.ts";
import type { Ability } from "./types.ts";

type Step =
  & Pick<RunOptions, "nemeses" | "timeLimitMs">
  & Partial<Pick<RunOptions, "schedule" | "faultMs" | "quietMs">>;

const BRIEF_PAUSE_MS = [400, 800] as const;

/** Delays widen races, a crash of all nodes tests durability, and a partition forces a failover. */
const TOUR: Step = {
  nemeses: ["lag", "kill-all", "partition-leader"],
  schedule: "sequential",
  timeLimitMs: 6000,
  faultMs: [1200, 1800],
  quietMs: BRIEF_PAUSE_MS,
};

/** Short outages allow several restarts, and a node that was down must catch up in between. */
const RESTARTS: Step = {
  nemeses: ["kill-all", "kill-one"],
  schedule: "sequential",
  timeLimitMs: 7500,
  faultMs: [100, 500],
  quietMs: [1000, 1400],
};

/** Faults absent from the tours run first, so that a system with many workloads gets them early. */
const DEEP_STEPS: readonly Step[] = [
  { nemeses: ["lag"], timeLimitMs: 6000, faultMs: [6000, 6000], quietMs: [100, 200] },
  // These provoke retries, an election that a stale node could win, and late messages.
  {
    nemeses: ["lost-replies", "stale-failover", "flaky", "stall"],
    schedule: "sequential",
    timeLimitMs: 10_000,
    faultMs: [2000, 2400],
    quietMs: [200, 400],
  },
  // The pause outlasts the clients' timeout, so that reads which were sent after the failover are
  // waiting for the old leader when it resumes.
  { nemeses: ["pause-leader"], timeLimitMs: 12_000, faultMs: [3500, 3700], quietMs: [400, 600] },
  // If the leader is unknown, this is long enough to isolate each of three nodes once.
  {
    nemeses: ["partition-leader"],
    timeLimitMs: 9500,
    faultMs: [2400, 2800],
    quietMs: BRIEF_PAUSE_MS,
  },
  { nemeses: ["kill", "lag"], timeLimitMs: 6000, faultMs: [400, 1600], quietMs: BRIEF_PAUSE_MS },
  { nemeses: ["kill", "partition"], timeLimitMs: 6000, quietMs: BRIEF_PAUSE_MS },
  {
    nemeses: ["partition-one-way", "partition-bridge", "pause"],
    timeLimitMs: 6000,
    faultMs: [1500, 2000],
    quietMs: BRIEF_PAUSE_MS,
  },
  // Some systems need several seconds to elect a leader.
  { nemeses: ["partition-leader"], timeLimitMs: 8000, faultMs: [6000, 6500] },
];

/** Only for registers: other workloads have expiry, which may rightly follow the wall clock. */
const CLOCKS: Step = {
  nemeses: ["clock-jump"],
  timeLimitMs: 3000,
  faultMs: [1000, 1200],
  quietMs: [200, 400],
};

const SINGLE_NODE: Step = { nemeses: ["kill"], timeLimitMs: 7000 };

/** Workloads of the deeper runs, if the system supports them. */
const DEEP_WORKLOADS: readonly string[] = ["register", "cas-register"];
/** Clients per node in those workloads. At this number, each node has a client that only reads. */
const CLIENTS_PER_NODE = 6;
/** Number of deep runs over which the tours are spread, with at least two tours before each. */
const TOUR_STEPS = 5;
const TOURS_PER_STEP_MIN = 2;

export interface SeriesSettings {
  /** Options that all runs share. */
  readonly base: RunOptions;
  /** Options from the command line, which override those of the plan. */
  readonly given: Partial<RunOptions>;
  readonly abilities: readonly Ability[];
  /** Number of runs of each step. */
  readonly repeats: number;
}

/** Returns the runs for `workloads`. The first run depends only on the first workload. */
export function planSeries(
  { base, given, abilities, repeats }: SeriesSettings,
  workloads: readonly string[],
): RunOptions[] {
  const isSupported = (name: string) =>
    findNemeses([name])[0]!.needs.every((need) => abilities.includes(need));
  const plan = (step: Step, workload: string): RunOptions => ({
    ...base,
    ...step,
    workload,
    nemeses: step.nemeses.filter(isSupported),
    ...(DEEP_WORKLOADS.includes(workload) && { concurrency: CLIENTS_PER_NODE * base.nodes }),
    ...given,
  });
  const tours = workloads.map((workload) =>
    plan(base.nodes === 1 ? SINGLE_NODE : workload === "durability" ? RESTARTS : TOUR, workload)
  );
  const toursPerStep = Math.max(TOURS_PER_STEP_MIN, Math.ceil(tours.length / TOUR_STEPS));
  const preferred = workloads.filter((workload) => DEEP_WORKLOADS.includes(workload));
  const deep = preferred.length > 0 ? preferred : workloads;
  const runs: RunOptions[] = [];
  for (const [i, step] of (base.nodes > 1 ? DEEP_STEPS : []).entries()) {
    runs.push(...tours.splice(0, toursPerStep), plan(step, deep[i % deep.length]!));
    if (i === 0 && preferred.length > 0) runs.push(plan(CLOCKS, preferred[0]!));
  }
  return [...runs, ...tours]
    .filter(({ nemeses }) => nemeses.length > 0)
    .flatMap((run) => Array<RunOptions>(repeats).fill(run))
    .map((run, i) => ({ ...run, seed: base.seed + i }));
}
