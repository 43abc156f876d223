// Tests a lease's deadline through a change of leader, with the check that the whole-API workload
// applies (invariant: lease-expiry).

import { checkLeaseDeadline } from "../../workloads/api/scenarios.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

Deno.test("a disturbance does not end a lease early", () =>
  withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster, connect }) => {
    await using kv = await connect();
    const follower = cluster.nodes.find(({ api }) => !api.leads(1));
    // This environment waives every check that a disturbance can excuse.
    const env = { random: { chance: () => false }, sleep, waives: () => true };
    await Promise.all([
      checkLeaseDeadline(env, kv, "leased"),
      sleep(50).then(() => kv.admin.transfer(1, follower.name)),
    ]);
  }));
