// Checks what the nodes say about a proxy that is gone. It stays listed, with its true age, while
// they restart one at a time. Once it is forgotten, no node's copy brings it back.

import { EDGE_SILENT_MS, type HeardEdge } from "../../../../src/base/edge_report.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { Stage } from "./stage.ts";

/** Time in which every node copies a report. */
const COPY_MS_MAX = 62_000;
/** Time in which a node starts, or a proxy reports. */
const START_MS_MAX = 90_000;

/** Ends the proxy, which must be following, and leaves it running. */
export async function checkReports(stage: Stage): Promise<void> {
  const { edge, home, network, scheduler } = stage;
  const random = stage.random.stream("reports");
  const list = async (node: SimNode): Promise<HeardEdge[]> =>
    (await stage.atHome("/cluster/edges", undefined, node)).json.edges;
  const restartAll = async () => {
    const first = random.int(home.nodes.length);
    for (const node of [...home.nodes.slice(first), ...home.nodes.slice(0, first)]) {
      node.crash();
      await sleep(random.pick([0, 3000]));
      node.start();
      await stage.until("home is ready", START_MS_MAX, () => home.isReady());
      await sleep(1000);
    }
  };

  const isClean = random.chance(0.5);
  if (isClean) await edge.stop();
  else edge.powerCut();
  // A report can still be on its way.
  await sleep(2000);
  const goneMs = scheduler.nowMs;
  // A listing would make its node copy the reports, so none precedes the restarts.
  await sleep(COPY_MS_MAX);
  await restartAll();
  for (const node of home.nodes) {
    const goneForMs = scheduler.nowMs - goneMs;
    const edges = await list(node);
    const { reportAgeMs = -1, problem } = edges[0] ?? {};
    const isAgeTrue = reportAgeMs >= goneForMs && reportAgeMs < goneForMs + EDGE_SILENT_MS;
    if (edges.length === 1 && isAgeTrue && (problem === "stopped") === isClean) continue;
    stage.fail("a silent proxy stays listed", `${goneForMs} ms: ${JSON.stringify(edges)}`);
  }

  // One node misses the order, and keeps its copy.
  const absent = random.pick(home.nodes);
  const others = home.nodes.filter((node) => node !== absent);
  network.partition([absent.name], others.map(({ name }) => name));
  const { json } = await stage.atHome("/cluster/edges/forget", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ name: edge.config.name }),
  }, random.pick(others));
  if (json.count !== 1 || `${json.unknown}` !== absent.name) {
    stage.fail("forgetting names the silent members", JSON.stringify(json));
  }
  network.healAll();
  await stage.until("home is ready", START_MS_MAX, () => home.isReady());
  if (random.chance(0.5)) await sleep(COPY_MS_MAX).then(restartAll);
  for (const node of others) {
    if ((await list(node)).length > 0) stage.fail("a forgotten proxy stays forgotten", node.name);
  }
  await stage.until("all forget", START_MS_MAX, async () => (await list(absent)).length === 0);

  edge.start();
  for (const node of home.nodes) {
    await stage.until("the proxy is listed again", START_MS_MAX, async () => {
      const edges = await list(node);
      return edges.length === 1 && edges[0].problem !== "stopped";
    });
  }
}
