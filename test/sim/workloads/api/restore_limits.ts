// Restarts an idle cluster with other limits, as an operator would. Some limits decide the result of
// an entry, so all replicas first take a snapshot, and none applies an old entry under a new limit.

import { assert } from "@std/assert";
import { commitIndexes, haveApplied, replicasOf } from "../../world/cluster_state.ts";
import { applyLimits } from "../../limits/apply.ts";
import type { LimitOverrides } from "../../limits/ranges.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { Environment } from "./environment.ts";
import { waitFor } from "./rounds/round.ts";

/** Time for the snapshots and for the restart, both of which small limits make slow. */
const STEP_MS_MAX = 60_000;
/** Time in which the restarted cluster elects and balances its leaders. */
const RECOVERY_MS = 4000;

export async function restartWithLimits(
  env: Environment<SimNode>,
  limits: LimitOverrides,
): Promise<void> {
  const { nodes, sleep } = env;
  const haveSnapshots = () => {
    const behind = replicasOf(nodes).filter(({ replica }) => replica.logBytes > 0);
    for (const { replica } of behind) if (!replica.isWritingSnapshot) replica.wantSnapshot();
    return behind.length === 0 && haveApplied(nodes, commitIndexes(nodes));
  };
  assert(await waitFor(env, STEP_MS_MAX, haveSnapshots), "an idle replica takes no snapshot");
  for (const node of nodes) node.crash();
  applyLimits(limits);
  for (const node of nodes) node.start();
  const areReady = () => nodes.every(({ process }) => process?.running?.node.api.ready().ready);
  assert(await waitFor(env, STEP_MS_MAX, areReady), "the cluster did not restart");
  await sleep(RECOVERY_MS);
}
