// Runs a schedule of the theme `sustained-load`:
// 1. Boot a cluster whose nodes are charged simulated time for their work (`../cpu_meter.ts`).
// 2. Play the seed's scene (`scenes.ts`).
// 3. Require that no leader was lost without a fault, and that the idle cluster holds nothing.
// 4. Read the hot keys and check the history.

import { waitFor } from "../../workloads/api/rounds/round.ts";
import { meterCpu } from "../../world/cpu_meter.ts";
import { gatherLeaders } from "../contention/gather.ts";
import { executeGuarded } from "../../guard.ts";
import { Violation } from "../../checks/invariants.ts";
import type { RunResult } from "../../run.ts";
import { limit } from "../../reach/recorder.ts";
import type { SimSchedule } from "../../schedule.ts";
import { findHeld } from "../../checks/gauges.ts";
import { lockedKeys } from "../../world/cluster_state.ts";
import { createKeys } from "./requests.ts";
import { SCENES } from "./scenes.ts";
import { Stage } from "./stage.ts";

const BOOT_MS_MAX = 5000;
const RUN_MS_MAX = 120_000;
/** Time after the last request within which everything must be released. It is below one lease. */
const RELEASE_MS_MAX = 500;

export async function runProgress(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const stage = new Stage(schedule, record);
  const { scheduler, trace, cluster: { invariants }, shared: { history } } = stage;
  scheduler.afterEvent = () => {
    trace.mark(scheduler.nowMs, scheduler.eventCount);
    invariants.check();
    stage.excuses.observe();
    stage.cluster.checks.observe();
  };
  using _ = meterCpu(scheduler);
  const failure = await executeGuarded({
    fail: (invariant, message) => stage.fail(invariant, message),
    async execute() {
      for (const node of stage.cluster.nodes) node.start();
      await scheduler.runUntil("all nodes are ready", BOOT_MS_MAX, () => stage.cluster.isReady());
      const { leadersAt } = schedule.options;
      if (leadersAt !== undefined) await gatherLeaders(scheduler, stage.cluster.nodes, leadersAt);
      stage.excuses.clear();
      await scheduler.settle(play(stage), RUN_MS_MAX);
      await stage.cluster.checks.conclude();
    },
  }, stage.globals);
  return {
    seed: schedule.seed,
    traceHash: trace.hash,
    simulatedMs: scheduler.nowMs,
    events: scheduler.eventCount,
    operations: stage.completed,
    unknown: history.transactions.filter(({ outcome }) => outcome === "info").length,
    elections: invariants.elections,
    undecided: false,
    failure,
    lines: trace.lines,
    recorder: undefined,
    calls: [],
  };
}

async function play(stage: Stage): Promise<void> {
  const { env, cluster: { invariants, nodes }, options: { scene }, shared } = stage;
  await stage.send(stage.addClient("first"), "setup", createKeys);
  const { unplannedElections } = invariants;
  stage.excuses.isUnderLoad = true;
  await SCENES[scene](stage);
  stage.excuses.isUnderLoad = false;
  const hasFaults = scene === "faults" || scene === "lost-holder";
  if (!hasFaults && invariants.unplannedElections > unplannedElections) {
    throw new Violation("long work causes no election", `a leader was lost in the scene ${scene}`);
  }

  const requireNone = async (find: () => string | undefined, limitMs: number) => {
    if (await waitFor(env, limitMs, () => find() === undefined)) return;
    throw new Violation("an idle cluster holds nothing", find()!);
  };
  await requireNone(
    () => findHeld(nodes, ["reservations", "long requests"]) ?? lockedKeys(nodes),
    RELEASE_MS_MAX,
  );
  await requireNone(
    () => findHeld(nodes, ["keys in reserving queues"]),
    2 * limit("REDIS_CONTENDED_MS"),
  );

  const { hotKeys, history } = shared;
  const final = new Map<string, unknown>();
  await stage.send(
    stage.addClient("last"),
    "final read",
    (client) =>
      client.record(hotKeys, [], async () => {
        const values = await client.txn(...hotKeys.map((key) => ({ op: "get", key })));
        values.forEach((value, i) => value !== null && final.set(hotKeys[i], value));
        return values;
      }),
  );
  await Promise.all(stage.clients.map((client) => client.close()));
  const violation = history.findViolation(final, () => true);
  if (violation !== undefined) throw new Violation("strictly serializable", violation);
}
