// The rules by which the default series (see `series.ts`) amends its campaign. It leaves out the
// faults that prove impossible, gives an inconclusive run a second attempt, and stops early.

import { BYPASS_CHECK } from "../check/bypass.ts";
import { FAILOVER_CHECK, SERVICE_CHECK } from "../check/coverage_checks.ts";
import type { RunResults } from "../check/run_record.ts";
import { netnsUnavailableReason } from "../links/netns.ts";
import { ELECTION_NEMESES, NEW_LEADER_NEMESES } from "../nemeses/elections.ts";
import { FAILOVER_TIMEOUT_MS } from "../nemeses/failover.ts";
import { nemesesText, type RunOptions } from "../options.ts";
import { findSlowestFailoverMs, RECOVERY_FACTOR } from "../run/patience.ts";
import { missingFeatures, WORKLOADS } from "../workloads/mod.ts";
import { findUnusedSeed, planRound } from "./budget.ts";
import {
  type Campaign,
  type FinishedRun,
  isFinished,
  isPending,
  listFinished,
  listSteps,
  listWorkloads,
  type PlannedRun,
  planSteps,
  skipRun,
} from "./campaign.ts";
import { type Evidence, listPassedSteps, weighRun, weighRuns } from "./evidence.ts";
import type { PlanRules, Preparation } from "./plan_rules.ts";
import { awaitsFirstProbe, planProbe } from "./probes.ts";
import { describeUnsupportedFaults, isVariant, planSeries, type SeriesPlan } from "./series.ts";

export interface SeriesHooks {
  print(line: string): void;
  /** Returns why the clocks of `system` cannot be skewed, if that is known before a run. */
  clockObstacle?(system: string): string | undefined;
  /** Returns why the power of `system` cannot be cut, if that is known before a run. */
  powerObstacle?(system: string): string | undefined;
}

/** Faults that a system or a machine may not allow, in which case the series leaves them out. */
const OPTIONAL_FAULTS = {
  votes: { title: "Power cuts after a vote", nemeses: ["power-cut-voter"] },
  clocks: { title: "Clock faults", nemeses: ["clock-jump"] },
  clients: { title: "Faults on client links", nemeses: ["clients-lost-replies"] },
  snapshots: { title: "Power cuts after a snapshot", nemeses: ["power-cut-snapshot"] },
  tears: { title: "Torn writes", nemeses: ["torn-write"] },
  power: {
    title: "Power cuts",
    nemeses: [
      "power-cut-failover",
      "power-cut-comeback",
      "power-cut-all",
      "power-cut-voter",
      "power-cut-snapshot",
    ],
  },
  newLeaders: {
    title: "Faults aimed at new leaders",
    nemeses: NEW_LEADER_NEMESES.map(({ name }) => name),
  },
  elections: {
    title: "Faults aimed at elections",
    nemeses: ELECTION_NEMESES.map(({ name }) => name),
  },
} as const;

type OptionalFaults = keyof typeof OPTIONAL_FAULTS;

/** Returns the groups that a run depends on, with the narrowest first. */
function listOptionalFaults({ nemeses }: RunOptions): OptionalFaults[] {
  return (Object.keys(OPTIONAL_FAULTS) as OptionalFaults[])
    .filter((group) => OPTIONAL_FAULTS[group].nemeses.some((name) => nemeses.includes(name)));
}

function hasChangedLeader({ elections = [] }: RunResults): boolean {
  return new Set(elections.map(({ leader }) => leader)).size > 1;
}

function hasReplacedInferredLeader({ faults }: RunResults): boolean {
  return faults.some(({ isInferred, failover }) => isInferred && failover);
}

/** Returns the faults aimed at elections that the finished runs rule out, with the reason. */
function findElectionObstacle(done: readonly RunResults[]): [OptionalFaults, string] | undefined {
  if (done.some(hasChangedLeader)) return undefined;
  return done.some(hasReplacedInferredLeader)
    ? ["newLeaders", "the system does not report its leader (see --leader)"]
    : ["elections", "the system has shown no change of its leader (see --leader)"];
}

function hasLastingSkew({ nemeses }: RunOptions): boolean {
  return nemeses.includes("clock-skew");
}

/** Wait for a failover in a system that has shown none. The last step still waits longer. */
const FIXED_PRIMARY_WAIT_MS = 1500;

/** Adapts the waits of a run to the failovers of the finished runs, or to their absence. */
function adaptWaits(options: RunOptions, done: readonly RunResults[]): RunOptions {
  const faults = done.flatMap(({ faults }) => faults);
  const failovers = faults.flatMap(({ failover }) => failover ?? []);
  const isFixed = failovers.length > 0 && !failovers.includes(true) &&
    done.every(({ gates }) => gates.every(({ name }) => name !== FAILOVER_CHECK));
  if (isFixed && options.failoverMs === FAILOVER_TIMEOUT_MS) {
    return { ...options, failoverMs: FIXED_PRIMARY_WAIT_MS };
  }
  const neededMs = RECOVERY_FACTOR * findSlowestFailoverMs(faults);
  const extend = (limitMs: number | undefined) => limitMs && Math.max(limitMs, neededMs);
  return {
    ...options,
    failoverMs: extend(options.failoverMs),
    recoveryMs: extend(options.recoveryMs),
  };
}

/**
 * Returns the group of optional faults that an inconclusive run has shown to be impossible: the
 * system does not start under libfaketime, or two runs saw no effect, such as a wrong clock or an
 * append to tear. A power cut without an effect is different, because the system has not used its disk.
 */
function findImpossibleFaults({ run, hasSymptom }: Evidence): OptionalFaults | undefined {
  const { results, isRetry } = run;
  const [group] = listOptionalFaults(results.options);
  if (group === "power" || results.faults.some(({ bit }) => bit)) return undefined;
  const hasStarted = results.counts.ok > 0;
  return (hasStarted ? isRetry && !hasSymptom : group === "clocks") ? group : undefined;
}

/** Plans a second attempt, of twice the length, for the workloads that a run has not decided. */
function planRetry({ options, results }: FinishedRun, seed: number): RunOptions {
  const { passed = [], gates, faults, elapsedMs } = results;
  const workload = listWorkloads([options]).filter((name) => !passed.includes(name)).join("+");
  const retry = { ...options, workload, seed, timeLimitMs: 2 * options.timeLimitMs };
  if (faults.length === 0 || gates.every(({ name }) => name !== SERVICE_CHECK)) return retry;
  // At the same pace, a system that recovers slowly would be down for the same share of the run.
  const pauseMs = Math.ceil(elapsedMs / faults.length);
  return { ...retry, quietMs: [pauseMs, pauseMs], timeLimitMs: 2 * Math.ceil(elapsedMs) };
}

function isBypassed({ gates }: RunResults): boolean {
  return gates.some(({ name }) => name === BYPASS_CHECK);
}

function describeObstacle(group: OptionalFaults, reason: string): string {
  return `${OPTIONAL_FAULTS[group].title} were not tested: ${reason}`;
}

/** Returns sentences about the workloads and faults that a series has left out, with the reason. */
export function describeOmissions(campaign: Campaign, series: SeriesPlan): string[] {
  const { obstacles = {} } = series;
  const { offers, runs } = campaign;
  const planned = runs.filter((run) => !run.isCanary && !run.isInfeasible).map((r) => r.options);
  const reached = listWorkloads(listFinished(campaign).map(({ options }) => options));
  const unreached = listWorkloads(planned).filter((workload) => !reached.includes(workload));
  // A feature that is undecided has a note of its own.
  const possible = offers && [...offers, ...campaign.undecided ?? []];
  const wanted = series.workloads === undefined ? WORKLOADS : [];
  const unsupported = wanted.flatMap((workload) => {
    const missing = possible === undefined ? [] : missingFeatures(workload, possible);
    const reason = missing.length > 0 ? `needs ${missing.join(", ")}` : workload.obstacle?.();
    return reason === undefined ? [] : [`${workload.name} (${reason})`];
  });
  const lines: string[] = [];
  if (unreached.length > 0 && campaign.isFinished) {
    lines.push(`Not run, because the series stopped: ${unreached.join(", ")}`);
  }
  if (unsupported.length > 0) lines.push(`Not run, because unsupported: ${unsupported.join(", ")}`);
  for (const [group, reason] of Object.entries(obstacles)) {
    lines.push(describeObstacle(group as OptionalFaults, reason!));
  }
  const hasTtl = listWorkloads(planned).includes("ttl");
  if (obstacles.clocks === undefined && hasTtl && !planned.some(hasLastingSkew)) {
    lines.push(
      "TTLs were not tested under a wrong clock, because a system may expire keys by its wall " +
        "clock. To demand Pontoon's guarantee, add --workload ttl --nemesis clock-skew+kill-leader",
    );
  }
  return lines;
}

export class SeriesRules implements PlanRules {
  readonly #campaign: Campaign;
  readonly #series: SeriesPlan;
  readonly #hooks: SeriesHooks;
  readonly #obstacles: NonNullable<SeriesPlan["obstacles"]>;

  constructor(campaign: Campaign, series: SeriesPlan, hooks: SeriesHooks) {
    this.#campaign = campaign;
    this.#series = series;
    this.#hooks = hooks;
    this.#obstacles = series.obstacles ??= {};
  }

  get #done(): RunResults[] {
    return listFinished(this.#campaign).map(({ results }) => results);
  }

  /** Leaves out the faults that are known to be impossible before any run. */
  begin(): void {
    const { clockObstacle, powerObstacle } = this.#hooks;
    for (const [group, find] of [["clocks", clockObstacle], ["power", powerObstacle]] as const) {
      const isPlanned = this.#campaign.runs.filter(isPending)
        .some(({ options }) => listOptionalFaults(options).includes(group));
      const obstacle = isPlanned ? find?.(this.#series.base.system) : undefined;
      if (obstacle !== undefined) this.#obstacles[group] = obstacle;
    }
    this.#skipInfeasibleRuns();
    this.#announceUnsupportedFaults();
    const stop = this.findStop();
    if (stop === undefined) return;
    // The runner was killed between the last run and the end of the series.
    for (const run of this.#campaign.runs.filter(isPending)) skipRun(run, stop);
  }

  #announceUnsupportedFaults(): void {
    for (const line of describeUnsupportedFaults(this.#series)) this.#hooks.print(line);
  }

  #skipInfeasibleRuns(): void {
    for (const run of this.#campaign.runs) {
      if (!isPending(run) || run.isRetry || run.startedAt !== undefined) continue;
      const group = listOptionalFaults(run.options).find((one) => one in this.#obstacles);
      if (group === undefined) continue;
      skipRun(run, describeObstacle(group, this.#obstacles[group]!));
      run.isInfeasible = true;
    }
  }

  /** Skips `next` if it aims at elections, and the finished runs have shown none. */
  checkFeasibility(next: PlannedRun): void {
    if (next.round || !listOptionalFaults(next.options).includes("elections")) return;
    const [group, reason] = findElectionObstacle(this.#done) ?? [];
    if (group !== undefined) this.#obstacles[group] = reason!;
    this.#skipInfeasibleRuns();
  }

  /** The first run finds out whether the system works at all. */
  runsAlone(): boolean {
    return awaitsFirstProbe(this.#campaign) || listFinished(this.#campaign).length === 0;
  }

  prepare(run: PlannedRun): Preparation {
    const isFirst = awaitsFirstProbe(this.#campaign);
    return {
      options: this.#adapt(run.options),
      isProbed: this.#campaign.byOffers && !isFirst,
      ...planProbe(this.#campaign, () => isFirst ? this.#replan(run) : this.#addWorkloads()),
    };
  }

  extend(): PlannedRun[] {
    return planRound(this.#campaign);
  }

  #adapt(options: RunOptions): RunOptions {
    const adapted = adaptWaits(options, this.#done);
    const cannotRotate = "elections" in this.#obstacles || "newLeaders" in this.#obstacles;
    return adapted.leadsInTurn && cannotRotate ? { ...adapted, leadsInTurn: false } : adapted;
  }

  /** Plans the steps from `probe` on for the features that it has detected. Returns its options. */
  #replan(probe: PlannedRun): RunOptions {
    const campaign = this.#campaign;
    const steps = planSteps(planSeries(this.#series, campaign.offers!));
    // A violation can end a run before its probe, so `probe` need not be the first step.
    const [own, ...rest] = steps.slice(Math.min(probe.step, steps.length - 1));
    probe.options = { ...own!.options, seed: probe.options.seed };
    const kept = campaign.runs.filter((run) => run === probe || run.isCanary || isFinished(run));
    campaign.runs = [...kept, ...rest];
    this.#skipInfeasibleRuns();
    return probe.options;
  }

  /** Plans each step again that gains a workload from a feature which a later run has detected. */
  #addWorkloads(): void {
    const campaign = this.#campaign;
    const steps = Map.groupBy(listSteps(campaign), ({ options }) => nemesesText(options.nemeses));
    for (const planned of planSeries(this.#series, campaign.offers!)) {
      const old = steps.get(nemesesText(planned.nemeses))?.shift();
      if (old?.isInfeasible || old?.options.workload === planned.workload) continue;
      const step = old?.step ?? 1 + Math.max(...listSteps(campaign).map(({ step }) => step));
      const options = { ...planned, seed: findUnusedSeed(campaign) };
      const attempts = campaign.runs.filter((run) => run.step === step);
      const waiting = attempts.filter((run) => isPending(run) && run.startedAt === undefined);
      for (const run of attempts) run.isSuperseded = true;
      const place = waiting.length > 0 ? campaign.runs.indexOf(waiting[0]!) : Infinity;
      campaign.runs = campaign.runs.toSpliced(place, 0, { options, isCanary: false, step })
        .filter((run) => !waiting.includes(run));
    }
    this.#skipInfeasibleRuns();
  }

  /** Returns whether a run has shown that only network namespaces can cut the system's links. */
  #needsNamespaces({ run: { results }, outcome }: Evidence): boolean {
    return isBypassed(results) && outcome !== "violation" && !results.interrupted &&
      this.#series.namespaceAbilities !== undefined && this.#series.base.net === "proxy" &&
      netnsUnavailableReason() === undefined;
  }

  /** Starts the series again. Of the runs so far, only the violations prove anything. */
  #restartInNamespaces(): void {
    const campaign = this.#campaign;
    const series = this.#series;
    this.#hooks.print("The nodes bypass the link proxy: restarting the series with --net netns");
    series.base = { ...series.base, net: "netns" };
    series.abilities = series.namespaceAbilities!;
    campaign.runs = [
      ...campaign.runs.filter((run) =>
        run.isCanary || isFinished(run) && weighRun(campaign, run).outcome === "violation"
      ),
      ...planSteps(planSeries(series, campaign.offers ?? ["kv"])),
    ];
    this.begin();
  }

  async review(run: FinishedRun, drain: () => Promise<void>): Promise<"stop" | "continue"> {
    const { results, options } = run;
    const evidence = weighRun(this.#campaign, run);
    if (this.#needsNamespaces(evidence)) {
      await drain();
      this.#restartInNamespaces();
      return "continue";
    }
    if (results.valid === "unknown" && !results.interrupted) this.#reviewInconclusive(evidence);
    const cutsPower = options.nemeses.some((one) => isVariant(one, "power-cut"));
    if (evidence.outcome === "violation" && cutsPower) {
      this.#hooks.print("If the system need not survive a loss of power, add --omit power-cut");
    }
    return results.interrupted || this.findStop() !== undefined ? "stop" : "continue";
  }

  #reviewInconclusive(evidence: Evidence): void {
    const { run } = evidence;
    const { results, step, round, isRetry } = run;
    if (run.isSuperseded || listPassedSteps(this.#campaign).has(step)) return;
    const impossible = results.crashed ? undefined : findImpossibleFaults(evidence);
    if (impossible !== undefined) {
      this.#obstacles[impossible] = results.reason;
      run.isInfeasible = true;
      this.#skipInfeasibleRuns();
    } else if (!evidence.hasSymptom && !isRetry) {
      const options = planRetry(run, findUnusedSeed(this.#campaign));
      this.#campaign.runs.push({ options, isCanary: false, step, round, isRetry: true });
    }
  }

  findStop(): string | undefined {
    const weighed = weighRuns(this.#campaign);
    const others = weighed.filter(({ outcome }) => outcome !== "violation");
    if (this.#campaign.budgetMs === undefined && others.length < weighed.length) {
      return "the series stopped at its first violation";
    }
    if (others.some(({ run }) => isBypassed(run.results))) return "the nodes bypass the link proxy";
    const [first] = this.#done;
    const isDead = first?.problem !== undefined && first.counts.ok === 0 && !first.crashed;
    return isDead ? "the system served no call in the first run" : undefined;
  }
}
