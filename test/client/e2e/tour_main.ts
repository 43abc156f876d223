// Runs the tour against a running local cluster. The arguments are an address and its `--data`.

import { connect } from "../../../src/client/mod.ts";
import { processesWith } from "../../scripts/cluster_tool.ts";
import { TOUR } from "./tour.mjs";

const [address, dataDir] = Deno.args;
let lost = 0;
await using kv = await connect(address, {
  attemptTimeoutMs: 8000,
  // The tour aborts a call on purpose.
  hooks: {
    onAttempt: ({ status, code }) => void (status === 0 && code !== "AbortError" && lost++),
  },
});
const killNode = async () => {
  // A stalled stream would have lost attempts while all nodes were running.
  console.log(`lost attempts: ${lost}`);
  const { members, routing } = await kv.admin.view();
  const { name } = members.find(({ nodeId }) => routing.some(({ leader }) => leader === nodeId));
  Deno.kill(processesWith(`--data ${dataDir}/${name} `)[0].pid, "SIGKILL");
};
for (const [name, step] of Object.entries(TOUR)) await step(kv, `${name}/`, killNode);
