// Disk replacement nemesis: restarts each node in turn with an empty disk, as soon as the cluster
// allows it.

import type { Nemesis } from "../types.ts";

const REPLACE_TIMEOUT_MS = 60_000;

const REPLACE: Nemesis = {
  name: "replace",
  summary: "Kills each node in turn and restarts it with an empty disk",
  needs: ["membership"],
  layer: "nodes",
  pace: { quietMs: [500, 1500], faultMs: [0, 300] },
  async inject({ system, stopped }) {
    const membership = system.membership!;
    const replaced: string[] = [];
    for (const node of [...system.nodes]) {
      if (stopped()) break;
      await membership.replace(node, REPLACE_TIMEOUT_MS);
      replaced.push(node.name);
    }
    return {
      targets: replaced,
      detail: `${replaced.join(", ")} lost their disks`,
      verify: () => ({ bit: replaced.length > 0, detail: `${replaced.length} rejoined` }),
      heal: () => membership.settled(REPLACE_TIMEOUT_MS),
    };
  },
};

export const REPLACE_NEMESES: readonly Nemesis[] = [REPLACE];
