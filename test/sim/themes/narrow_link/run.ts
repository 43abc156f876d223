// Runs a schedule of the theme `narrow-link`:
// 1. Boot the cluster, and keep its leaders at home. If the site's voter is needed, stop another.
// 2. Play the seed's scenes (`scenes.ts`).
// 3. Apply the checks of every cluster.

import { sleep } from "../../drivers/sdk_cluster.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import { findLeaderless, replicasOf } from "../../world/cluster_state.ts";
import { HOME } from "../../world/geography.ts";
import { BOOT_MS_MAX } from "../site_stage.ts";
import { Scenes } from "./scenes.ts";
import { Stage } from "./stage.ts";

const SCENE_MS_MAX = 120_000;
/** Time in which the links have measured their distance. */
const REST_MS = 2500;
/** Time in which the leaders are balanced. A transfer restarts a snapshot, and reroutes requests. */
const BALANCE_MS = 10_000;
/** Time in which gossip reports a crashed node as dead. */
const GOSSIP_MS = 12_000;

export function runNarrowLink(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const stage = new Stage(schedule, record);
  const { nodes, options, scheduler } = stage;
  return stage.run(options.scenes.length, async () => {
    await boot(stage);
    await scheduler.runFor(BALANCE_MS);
    const scenes = new Scenes(stage);
    for (const scene of options.scenes) {
      await scheduler.settle(sleep(REST_MS).then(() => scenes.play(scene)), SCENE_MS_MAX);
      await stage.awaitReady(nodes.filter(({ process }) => process !== undefined));
    }
  });
}

/** Starts the nodes, and gives the site its role. */
export async function boot(stage: Stage): Promise<void> {
  const { checks, fetchAtHome, member, nodes, options: { role, scenes }, scheduler } = stage;
  const started = scenes[0].kind === "join" ? nodes.slice(0, -1) : nodes;
  for (const node of started) node.start();
  await stage.awaitReady(started);
  if (role === "read-replica") return;
  const prefer = async (partition: number) => {
    const url = `http://${nodes[0].name}:80/cluster/partitions/${partition}/zone`;
    const headers = { "content-type": "application/json" };
    const response = await fetchAtHome(url, {
      method: "POST",
      headers,
      body: `{"preferredZone":"${HOME}"}`,
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`Cannot prefer a zone: ${text}`);
  };
  await scheduler.settle(Promise.all(checks.truth.groups.slice(1).map(prefer)), BOOT_MS_MAX);
  if (role === "needed-voter") {
    nodes[1].crash();
    await scheduler.runFor(GOSSIP_MS);
  }
  const isLedAtHome = () =>
    findLeaderless(nodes) === undefined &&
    !replicasOf([member]).some(({ kind, replica }) => kind === "data" && replica.isLeader);
  await scheduler.runUntil("the leaders are at home", BOOT_MS_MAX, isLedAtHome);
}
