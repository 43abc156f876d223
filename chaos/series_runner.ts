// Executes a default series (see `series.ts`), or a single run, and decides its verdict.

import { BYPASS_CHECK } from "./bypass.ts";
import type { Command } from "./cli_options.ts";
import { netnsUnavailableReason } from "./links/netns.ts";
import type { RunOptions } from "./options.ts";
import type { RunHooks } from "./run.ts";
import type { RunResults } from "./run_record.ts";
import type { Feature } from "./types.ts";
import type { Valid } from "./verdict.ts";
import { missingFeatures, WORKLOADS } from "./workloads/mod.ts";

export interface SeriesHooks {
  /** Executes one run. `before` is a progress prefix such as "[2/10] ". */
  run(options: RunOptions, before: string, onOffers: RunHooks["onOffers"]): Promise<RunResults>;
  print(line: string): void;
  /** Returns why the clocks of `system` cannot be skewed, if that is known before a run. */
  clockObstacle?(system: string): string | undefined;
}

function hasClockFaults({ nemeses }: RunOptions): boolean {
  return nemeses.includes("clock-jump");
}

/** Lists the workloads that were not run, with the reason. */
function describeOmissions(
  planned: readonly RunOptions[],
  done: readonly RunResults[],
  offers: readonly Feature[] | undefined,
): string[] {
  const unreached = [...new Set(planned.map(({ workload }) => workload))]
    .filter((workload) => !done.some(({ options }) => options.workload === workload));
  const unsupported = WORKLOADS.flatMap((workload) => {
    const missing = offers === undefined ? [] : missingFeatures(workload, offers);
    return missing.length === 0 ? [] : [`${workload.name} (needs ${missing.join(", ")})`];
  });
  return [
    ...unreached.length === 0
      ? []
      : [`Not run, because the series stopped: ${unreached.join(", ")}`],
    ...unsupported.length === 0 ? [] : [`Not run, because unsupported: ${unsupported.join(", ")}`],
  ];
}

/**
 * Executes runs in sequence until the first violation. The series passes if no run had an error,
 * every workload passed at least once, and at least half of the runs passed. A workload without a
 * pass gets one more run, of twice the length. A run with clock faults counts only if it is
 * conclusive, because libfaketime does not work with every program.
 */
export async function runSeries(
  command: Command & { kind: "runs" },
  { run, print, clockObstacle }: SeriesHooks,
): Promise<Valid> {
  const { byOffers } = command;
  if (command.replan === undefined) return (await run(command.runs[0]!, "", undefined)).valid;
  /** Reason why clock faults are left out. */
  let noClocks = command.runs.some(hasClockFaults)
    ? clockObstacle?.(command.runs[0]!.system)
    : undefined;
  const feasible = (plan: readonly RunOptions[]) =>
    plan.filter((one) => noClocks === undefined || !hasClockFaults(one));
  const replan = (found: readonly Feature[], net?: RunOptions["net"]) =>
    feasible(command.replan!(found, net));
  let runs = feasible(command.runs);
  let { offers } = command;
  const learn = (found: readonly Feature[]) => void (runs = replan(offers = found));
  const done: RunResults[] = [];
  const hasPassed = ({ workload }: RunOptions) =>
    done.some(({ valid, options }) => valid === true && options.workload === workload);
  const retried = new Set<string>();
  let verdict: Valid | undefined;
  while (verdict === undefined && done.length < runs.length) {
    const options = runs[done.length]!;
    const probes = byOffers && offers === undefined;
    const before = `[${done.length + 1}${probes ? "" : `/${runs.length}`}] `;
    const results = await run(options, before, probes ? learn : undefined);
    const isBypassed = results.gates.some(({ name }) => name === BYPASS_CHECK);
    const canSwitch = isBypassed && results.valid !== false && !results.interrupted &&
      command.mayUseNetns && netnsUnavailableReason() === undefined;
    if (canSwitch) {
      print("The nodes bypass the link proxy: restarting the series with --net netns");
      runs = replan(offers ?? ["kv"], "netns");
      done.length = 0;
      continue;
    }
    if (hasClockFaults(options) && results.valid === "unknown" && !results.interrupted) {
      noClocks = results.reason;
      runs = [...runs.slice(0, done.length), ...feasible(runs.slice(done.length))];
      continue;
    }
    done.push(results);
    // If the system cannot be started or avoids the faults, further runs would show nothing.
    const isFutile = isBypassed ||
      (done.length === 1 && results.problem !== undefined && results.counts.ok === 0);
    if (results.valid === false || results.interrupted || isFutile) verdict = results.valid;
    const unproven = runs.find((one) => !hasPassed(one) && !retried.has(one.workload));
    if (verdict === undefined && done.length === runs.length && unproven !== undefined) {
      retried.add(unproven.workload);
      const seed = runs.at(-1)!.seed + 1;
      runs = [...runs, { ...unproven, seed, timeLimitMs: 2 * unproven.timeLimitMs }];
    }
  }
  const passed = done.filter(({ valid }) => valid === true).length;
  if (verdict === undefined) {
    const names = (some: readonly RunOptions[]) =>
      [...new Set(some.map(({ workload }) => workload))].join(", ") || "none";
    const unproven = runs.filter((one) => !hasPassed(one));
    print(
      `${passed} of ${done.length} runs passed. Workloads that passed: ${
        names(runs.filter(hasPassed))
      }`,
    );
    if (unproven.length > 0) print(`Workloads without a conclusive run: ${names(unproven)}`);
    const isSound = unproven.length === 0 && done.every(({ problem }) => problem === undefined);
    verdict = isSound && 2 * passed >= done.length ? true : "unknown";
  }
  for (const line of describeOmissions(runs, done, offers)) print(line);
  if (noClocks !== undefined) print(`Clock faults were not tested: ${noClocks}`);
  return verdict;
}
