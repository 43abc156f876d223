// Runs the tour against a new cluster. The nodes and the client use the Deno that runs this file.

import { TestCluster } from "../../../scripts/support/cluster.ts";
import { connect } from "../../../src/client/mod.ts";
import { TOUR } from "./tour.mjs";

await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
await cluster.ready();
let lost = 0;
await using kv = await connect(cluster.nodes.map(({ http }) => http), {
  attemptTimeoutMs: 8000,
  hooks: { onAttempt: ({ status }) => void (status === 0 && lost++) },
});
const killNode = async () => {
  // A stalled stream would have lost attempts while all nodes were running.
  console.log(`lost attempts: ${lost}`);
  await cluster.kill(await cluster.leader());
};
for (const [name, step] of Object.entries(TOUR)) await step(kv, `${name}/`, killNode);
