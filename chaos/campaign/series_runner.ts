// Executes a default series (see `series.ts`), or a single run, and decides its verdict.

import { BYPASS_CHECK } from "../check/bypass.ts";
import type { Command } from "../cli/cli_options.ts";
import { FAILOVER_CHECK, SERVICE_CHECK } from "../check/coverage_checks.ts";
import { netnsUnavailableReason } from "../links/netns.ts";
import { ELECTION_NEMESES, NEW_LEADER_NEMESES } from "../nemeses/elections.ts";
import { FAILOVER_TIMEOUT_MS } from "../nemeses/failover.ts";
import type { RunOptions } from "../options.ts";
import { findSlowestFailoverMs, RECOVERY_FACTOR } from "../run/patience.ts";
import type { RunHooks } from "../run/run.ts";
import type { RunResults } from "../check/run_record.ts";
import type { Feature } from "../types.ts";
import type { Valid } from "../check/verdict.ts";
import { missingFeatures, WORKLOADS } from "../workloads/mod.ts";
import { isVariant } from "./series.ts";

export interface SeriesHooks {
  /** Executes one run. `before` is a progress prefix such as "[2/10] ". */
  run(
    options: RunOptions,
    before: string,
    onOffers: RunHooks["onOffers"],
    more?: Pick<RunHooks, "signal" | "isProbed">,
  ): Promise<RunResults>;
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

/** Returns whether a run saw something go wrong, which no other run can make up for. */
function hasSymptom({ problem, gates }: RunResults): boolean {
  return problem !== undefined || gates.some(({ passed, isSymptom }) => !passed && isSymptom);
}

/**
 * Returns the group of optional faults that an inconclusive run has shown to be impossible: the
 * system does not start under libfaketime, or two runs saw no effect, such as a wrong clock or an
 * append to tear. A power cut without an effect is different, because the system has not used its disk.
 */
function findImpossibleFaults(results: RunResults, isRepeat: boolean): OptionalFaults | undefined {
  const [group] = listOptionalFaults(results.options);
  if (group === "power" || results.faults.some(({ bit }) => bit)) return undefined;
  const hasStarted = results.counts.ok > 0;
  return (hasStarted ? isRepeat && !hasSymptom(results) : group === "clocks") ? group : undefined;
}

/** Plans a second attempt, of twice the length, for the workloads that a run has not decided. */
function planRepeat(results: RunResults, seed: number): RunOptions {
  const { options, passed = [], gates, faults, elapsedMs } = results;
  const workload = workloadsOf([options]).filter((name) => !passed.includes(name)).join("+");
  const repeat = { ...options, workload, seed, timeLimitMs: 2 * options.timeLimitMs };
  if (faults.length === 0 || gates.every(({ name }) => name !== SERVICE_CHECK)) return repeat;
  // At the same pace, a system that recovers slowly would be down for the same share of the run.
  const pauseMs = Math.ceil(elapsedMs / faults.length);
  return { ...repeat, quietMs: [pauseMs, pauseMs], timeLimitMs: 2 * Math.ceil(elapsedMs) };
}

function workloadsOf(runs: readonly RunOptions[]): string[] {
  return [...new Set(runs.flatMap(({ workload }) => workload.split("+")))];
}

/** Lists the workloads that were not run, with the reason. */
function describeOmissions(
  planned: readonly RunOptions[],
  done: readonly RunResults[],
  offers: readonly Feature[] | undefined,
): string[] {
  const reached = workloadsOf(done.map(({ options }) => options));
  const unreached = workloadsOf(planned).filter((workload) => !reached.includes(workload));
  const unsupported = WORKLOADS.flatMap((workload) => {
    const missing = offers === undefined ? [] : missingFeatures(workload, offers);
    const reason = missing.length > 0 ? `needs ${missing.join(", ")}` : workload.obstacle?.();
    return reason === undefined ? [] : [`${workload.name} (${reason})`];
  });
  return [
    ...unreached.length === 0
      ? []
      : [`Not run, because the series stopped: ${unreached.join(", ")}`],
    ...unsupported.length === 0 ? [] : [`Not run, because unsupported: ${unsupported.join(", ")}`],
  ];
}

/**
 * Executes up to `command.jobs` runs at a time, until the first violation. The series holds only if
 * every run does. A run that merely observed too little gets a second attempt at the end.
 */
export async function runSeries(
  command: Command & { kind: "runs" },
  { run, print, clockObstacle, powerObstacle }: SeriesHooks,
): Promise<Valid> {
  const { byOffers } = command;
  if (command.replan === undefined) return (await run(command.runs[0]!, "", undefined)).valid;
  /** Reasons why optional faults are left out. */
  const obstacles = new Map<OptionalFaults, string>();
  for (const [group, find] of [["clocks", clockObstacle], ["power", powerObstacle]] as const) {
    const planned = command.runs.find((one) => listOptionalFaults(one).includes(group));
    const obstacle = planned && find?.(planned.system);
    if (obstacle !== undefined) obstacles.set(group, obstacle);
  }
  const isFeasible = (options: RunOptions) =>
    !listOptionalFaults(options).some((group) => obstacles.has(group));
  const replan = (found: readonly Feature[], net?: RunOptions["net"]) =>
    command.replan!(found, net).filter(isFeasible);
  let runs = command.runs.filter(isFeasible);
  let { offers } = command;
  const done: RunResults[] = [];
  const hasPassed = (workload: string) =>
    done.some(({ valid, options, passed }) =>
      passed?.includes(workload) ?? (valid === true && workloadsOf([options]).includes(workload))
    );
  const repeats = new Set<RunOptions>();
  /** The inconclusive runs that keep the series from holding. */
  const doubts: RunResults[] = [];
  const running = new Map<RunOptions, Promise<readonly [RunOptions, RunResults]>>();
  const cancel = new AbortController();
  let started = 0;
  const announce = () => {
    const { net } = runs[0] ?? command.runs[0]!;
    const missing = command.unsupportedFaults?.(net) ?? [];
    if (missing.length === 0) return;
    print(
      `Faults left out, because this system with ${
        net === "hosts" ? "--hosts" : `--net ${net}`
      } does not support them: ${missing.join(", ")}`,
    );
  };
  const start = () => {
    const options = runs[started++]!;
    const probes = byOffers && offers === undefined;
    const before = `[${started}${probes ? "" : `/${runs.length}`}] `;
    const learn = (found: readonly Feature[]) => (runs = replan(offers = found))[0];
    const more = { signal: cancel.signal, isProbed: byOffers && !probes };
    const adapted = adaptWaits(options, done);
    const cannotRotate = obstacles.has("elections") || obstacles.has("newLeaders");
    const chosen = adapted.leadsInTurn && cannotRotate
      ? { ...adapted, leadsInTurn: false }
      : adapted;
    const results = run(chosen, before, probes ? learn : undefined, more);
    running.set(options, results.then((own) => [options, own]));
  };
  announce();
  let verdict: Valid | undefined;
  while (verdict === undefined && (started < runs.length || running.size > 0)) {
    // The first run finds out whether the system works at all. Only the proxy gives each run its own network.
    const jobs = done.length === 0 || runs[0]!.net !== "proxy" ? 1 : command.jobs ?? 1;
    while (started < runs.length && running.size < jobs) start();
    const [options, results] = await Promise.race(running.values()).catch(async (cause) => {
      cancel.abort();
      await Promise.allSettled(running.values());
      throw cause;
    });
    running.delete(options);
    const isBypassed = results.gates.some(({ name }) => name === BYPASS_CHECK);
    const canSwitch = isBypassed && results.valid !== false && !results.interrupted &&
      command.mayUseNetns && netnsUnavailableReason() === undefined;
    if (canSwitch) {
      await Promise.allSettled(running.values());
      running.clear();
      print("The nodes bypass the link proxy: restarting the series with --net netns");
      runs = replan(offers ?? ["kv"], "netns");
      done.length = doubts.length = started = 0;
      announce();
      continue;
    }
    done.push(results);
    if (results.valid === "unknown" && !results.interrupted) {
      const impossible = findImpossibleFaults(results, repeats.has(options));
      if (impossible !== undefined) obstacles.set(impossible, results.reason);
      else if (hasSymptom(results) || repeats.has(options)) doubts.push(results);
      else {
        const repeat = planRepeat(results, Math.max(...runs.map(({ seed }) => seed)) + 1);
        repeats.add(repeat);
        runs = [...runs, repeat];
      }
    }
    const isElectionNext = runs.slice(started, started + jobs).flatMap(listOptionalFaults)
      .includes("elections");
    const obstacle = isElectionNext ? findElectionObstacle(done) : undefined;
    if (obstacle !== undefined) obstacles.set(...obstacle);
    const isWanted = (one: RunOptions) => repeats.has(one) || isFeasible(one);
    runs = [...runs.slice(0, started), ...runs.slice(started).filter(isWanted)];
    // If the system cannot be started or avoids the faults, further runs would show nothing.
    const isFutile = isBypassed ||
      (done.length === 1 && results.problem !== undefined && results.counts.ok === 0);
    if (results.valid === false || results.interrupted || isFutile) verdict = results.valid;
    if (results.valid === false && options.nemeses.some((one) => isVariant(one, "power-cut"))) {
      print("If the system need not survive a loss of power, add --omit power-cut");
    }
  }
  cancel.abort();
  await Promise.allSettled(running.values());
  if (verdict === undefined) {
    print(
      `${done.filter(({ valid }) => valid === true).length} of ${done.length} runs passed. ` +
        `Workloads that passed: ${workloadsOf(runs).filter(hasPassed).join(", ") || "none"}`,
    );
    for (const { name, reason } of doubts) {
      print(`The series is unknown because of ${name}: ${reason}`);
    }
    verdict = doubts.length === 0 || "unknown";
  }
  for (const line of describeOmissions(runs, done, offers)) print(line);
  for (const [group, reason] of obstacles) {
    print(`${OPTIONAL_FAULTS[group].title} were not tested: ${reason}`);
  }
  if (!obstacles.has("clocks") && workloadsOf(runs).includes("ttl") && !runs.some(hasLastingSkew)) {
    print(
      "TTLs were not tested under a wrong clock, because a system may expire keys by its wall " +
        "clock. To demand Pontoon's guarantee, add --workload ttl --nemesis clock-skew+kill-leader",
    );
  }
  return verdict;
}
