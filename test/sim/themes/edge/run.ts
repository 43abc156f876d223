// Runs a schedule of the theme `edge`:
// 1. Fill home, and start the proxy and the programs (`workload.ts`), which check each response.
// 2. Play the seed's faults (`faults.ts`), which can hit the first load too.
// 3. Check that the copy converges, that the SDK is served, and each forwarded write's outcome.
// 4. Check what the nodes say about the proxy once it is gone (`reports.ts`).
// 5. Let tills sell through the proxy's outbox (`shop_day.ts`).

import { sleep } from "../../drivers/sdk_cluster.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { CONVERGE_MS_MAX, play, STOCK_KEY } from "./faults.ts";
import { checkReports } from "./reports.ts";
import { runShopDay } from "./shop_day.ts";
import { Stage } from "./stage.ts";
import { Workload } from "./workload.ts";

export async function runEdgeTheme(
  { seed, options }: SimSchedule,
  record: boolean,
): Promise<RunResult> {
  const { edge: own, partitions, syncDelayMsMean } = options;
  const prefixes = ["prices/", own!.hasHashTag ? "{menu}/" : "menu/"];
  const stage = new Stage({
    seed,
    ...own!,
    partitions,
    syncDelayMsMean,
    config: { prefixes: [...prefixes, STOCK_KEY] },
  }, record);
  const workload = new Workload(stage, prefixes, own!.valueBytes);
  let saleCount = 0;
  const failure = await stage.run(async () => {
    await workload.fill();
    stage.edge.start();
    const running = workload.run();
    const faults = async () => {
      for (const fault of own!.faults) {
        await sleep(fault.afterMs);
        stage.trace.note(stage.scheduler.nowMs, "edge", `${fault.kind} for ${fault.durationMs} ms`);
        await play(stage, workload, fault, own!);
      }
      workload.isOver = true;
    };
    await Promise.all([running, faults()]);
    await stage.until("home is ready", CONVERGE_MS_MAX, () => stage.home.isReady());
    await stage.until("the copy equals home", CONVERGE_MS_MAX, () => hasConverged(stage, workload));
    await stage.until("the SDK is served", CONVERGE_MS_MAX, () => workload.runSdkBatch());
    await workload.checkOutcomes();
    await workload.close();
    await checkReports(stage);
    await stage.edge.stop();
    saleCount = await runShopDay(stage, own!.tillFaults);
  });
  return {
    seed,
    traceHash: stage.trace.hash,
    simulatedMs: stage.scheduler.nowMs,
    events: stage.scheduler.eventCount,
    operations: workload.checkedCount + saleCount,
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
  for (const prefix of workload.prefixes) {
    const { json } = await stage.atHome(`/keys?prefix=${prefix}&keysOnly`);
    if (summarize((await workload.scan(prefix))?.json.keys) !== summarize(json.keys)) return false;
  }
  return true;
}
