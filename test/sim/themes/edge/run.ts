// Runs a schedule of the theme `edge`:
// 1. Fill home, and start the proxy and the programs (`workload.ts`), which check each response.
// 2. Play the seed's faults, which can hit the first load too.
// 3. Check that the copy converges, that the SDK is served, and each forwarded write's outcome.

import { problem } from "../../../../src/http/problem.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { DRIFT } from "./checks.ts";
import { Stage } from "./stage.ts";
import type { EdgeFault } from "./theme.ts";
import { PREFIXES, Workload } from "./workload.ts";

/** Time in which a healed proxy catches up, even if it has to load both prefixes. */
const CONVERGE_MS_MAX = 90_000;
const WALL_OFFSET_MS_MAX = 7_200_000;

export async function runEdgeTheme(
  { seed, options }: SimSchedule,
  record: boolean,
): Promise<RunResult> {
  const { edge: own, partitions, syncDelayMsMean } = options;
  const stage = new Stage({
    seed,
    ...own!,
    partitions,
    syncDelayMsMean,
    config: { prefixes: PREFIXES },
  }, record);
  const workload = new Workload(stage, own!.valueBytes);
  const failure = await stage.run(async () => {
    await workload.fill();
    stage.edge.start();
    const running = workload.run();
    const faults = async () => {
      for (const fault of own!.faults) {
        await sleep(fault.afterMs);
        stage.trace.note(stage.scheduler.nowMs, "edge", `${fault.kind} for ${fault.durationMs} ms`);
        await play(stage, workload, fault);
      }
      workload.isOver = true;
    };
    await Promise.all([running, faults()]);
    await stage.until("home is ready", CONVERGE_MS_MAX, () => stage.home.isReady());
    await stage.until("the copy equals home", CONVERGE_MS_MAX, () => hasConverged(stage, workload));
    await stage.until("the SDK is served", CONVERGE_MS_MAX, () => workload.runSdkBatch());
    await workload.checkOutcomes();
    await workload.close();
    await stage.edge.stop();
  });
  return {
    seed,
    traceHash: stage.trace.hash,
    simulatedMs: stage.scheduler.nowMs,
    events: stage.scheduler.eventCount,
    operations: workload.checkedCount,
    unknown: 0,
    elections: stage.home.invariants.elections,
    undecided: false,
    failure,
    lines: stage.trace.lines,
    recorder: undefined,
    calls: [],
  };
}

async function hasConverged(stage: Stage, workload: Workload): Promise<boolean> {
  const { json: { following, durable } } = await stage.atShop("/health/ready");
  if (!following || !durable) return false;
  const summarize = (keys: readonly { key: string; revision: number }[] = []) =>
    keys.map(({ key, revision }) => `${key} ${revision}`).join();
  for (const prefix of PREFIXES) {
    const { json } = await stage.atHome(`/keys?prefix=${prefix}&keysOnly`);
    if (summarize((await workload.scan(prefix))?.json.keys) !== summarize(json.keys)) return false;
  }
  return true;
}

/** Injects a fault, and resolves when it has ended. */
async function play(
  stage: Stage,
  workload: Workload,
  { kind, durationMs }: EdgeFault,
): Promise<void> {
  const { edge, home } = stage;
  const random = stage.random.stream(`fault at ${stage.scheduler.nowMs}`);
  const during = async (begin: () => unknown, end: () => unknown) => {
    await begin();
    await sleep(durationMs);
    end();
  };
  switch (kind) {
    case "cut":
      return await during(() => stage.setCut(true), () => stage.setCut(false));
    case "reset":
      return edge.reset();
    case "crash":
      return await during(() => edge.crash(), () => edge.start());
    case "power-cut":
      return await during(() => edge.powerCut(), () => edge.start());
    case "power-cut-in-write": {
      // The power fails just after the next sync has begun.
      const { promise, resolve } = Promise.withResolvers<void>();
      edge.disk.onCall = ({ kind }) => void (kind.startsWith("sync") && resolve());
      await Promise.race([promise, sleep(durationMs)]);
      await workload.scan(random.pick(PREFIXES));
      edge.disk.onCall = undefined;
      edge.powerCut();
      return edge.start();
    }
    case "offline-restart":
      return await during(
        () => (stage.setCut(true), edge.powerCut(), edge.start()),
        () => stage.setCut(false),
      );
    case "node-crash": {
      const node = random.pick(home.nodes);
      return await during(() => node.crash(), () => node.start());
    }
    case "full-disk": {
      const { quotaBytes } = edge.disk;
      return await during(
        () => edge.disk.quotaBytes = edge.disk.usedBytes() + random.int(20_000),
        () => edge.disk.quotaBytes = quotaBytes,
      );
    }
    case "wall-jump":
      workload.wallSpreadMs = 2 * WALL_OFFSET_MS_MAX;
      edge.clock!.setRate(1 + random.between(-DRIFT, DRIFT));
      return edge.jumpWall(random.between(-WALL_OFFSET_MS_MAX, WALL_OFFSET_MS_MAX));
    case "lost-history":
      edge.intercept = ({ search }) => {
        if (!search.includes("after=")) return;
        edge.intercept = () => {};
        return problem("history-gone", "injected");
      };
  }
}
