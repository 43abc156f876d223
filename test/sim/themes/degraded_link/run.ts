// Runs a schedule of the theme `degraded-link`:
// 1. Boot the cluster. Each member is a site of its own, so that it has a link of its own.
// 2. Play the seed's scenes (`scenes.ts`). Each heals its fault.
// 3. Apply the checks of every cluster.

import { sleep } from "../../drivers/sdk_cluster.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { HOME } from "../../world/geography.ts";
import { SiteStage } from "../site_stage.ts";
import { Scenes } from "./scenes.ts";

const SCENE_MS_MAX = 120_000;
/** Time in which leaders settle after a change, and the links have measured their distance. */
const REST_MS = 6000;

export function runDegradedLink(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const options = schedule.options.degradedLink!;
  const stage = new SiteStage(schedule, record, {
    voterCount: schedule.options.nodes,
    replication: options.replication,
    hasReadReplica: options.scenes.some(({ kind }) => kind === "foreign-delay"),
    findZone: (name) => name,
  });
  const { network: { geography }, nodes, scheduler } = stage;
  for (const { name } of nodes) {
    geography.place(name, name);
    geography.setRoundTrip(HOME, name, options.roundTripMs / 2);
  }
  const scenes = new Scenes(stage, options);
  return stage.run(options.scenes.length, async () => {
    for (const node of nodes) node.start();
    for (const scene of options.scenes) {
      await stage.awaitReady(nodes);
      await scheduler.settle(sleep(REST_MS).then(() => scenes.play(scene)), SCENE_MS_MAX);
    }
  });
}
