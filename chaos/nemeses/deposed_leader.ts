// Nemeses that replace an isolated leader, and then test what the nodes still believe.

import { sleepUnlessAborted } from "../base/sleep.ts";
import type { Nemesis } from "../types.ts";
import { combineEffects, killNodes, pauseNodes } from "./evidence.ts";
import { between, injectLinkFault } from "./network_partitions.ts";
import { findLeader, nodeNames } from "./targets.ts";

/** Time for which a resumed leader serves its clients before it can hear of its successor. */
const RESUMED_MS = 400;

/**
 * Exposes a lease that does not count the time of a pause. After a plain pause, the queued messages
 * of the new leader usually depose the old leader before it serves a read.
 */
export const PAUSE_FAILOVER: Nemesis = {
  name: "pause-failover",
  summary: "Pauses and isolates the leader, and resumes it before the network heals",
  needs: ["links", "pauses"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [1500, 3000] },
  async inject(arena) {
    const { system, stopped } = arena;
    const deposed = await findLeader(arena);
    const { node } = deposed;
    const others = nodeNames(system.nodes).filter((name) => name !== node.name);
    if (others.length === 0) return undefined;
    const effect = await pauseNodes(system, [node]);
    const links = between([node.name], others);
    const cut = await injectLinkFault(arena, links, { kind: "blackhole" }, "leader");
    return {
      targets: [node.name],
      detail: "the leader is paused and isolated",
      deposed,
      stopsTargets: true,
      // The cut need not carry traffic before the leader resumes.
      verify: () => effect,
      async heal() {
        system.resume(node);
        await sleepUnlessAborted(RESUMED_MS, stopped);
        await cut?.heal();
      },
    };
  },
};

/**
 * Forces an election among nodes that know only what they had on disk, which exposes followers that
 * acknowledge before they write. After a second crash they meet the deposed leader, which exposes a
 * term that is not persisted.
 */
export const RESTART_FAILOVER: Nemesis = {
  name: "restart-failover",
  summary: "Isolates the leader, and crashes the other nodes before and after their election",
  needs: ["links", "processes"],
  layer: "nodes",
  pace: { quietMs: [800, 2000], faultMs: [2500, 4000] },
  async inject(arena) {
    const { system } = arena;
    const deposed = await findLeader(arena);
    const followers = system.nodes.filter((node) => node !== deposed.node);
    const [leader, names] = [deposed.node.name, nodeNames(followers)];
    const crash = () => killNodes(system, followers);
    const restart = () => Promise.all(followers.map((node) => system.restart(node)));
    const cut = await injectLinkFault(
      arena,
      between([leader], names),
      { kind: "blackhole" },
      `${leader} is isolated, and ${names.join(", ")} crash twice`,
    );
    if (cut === undefined) return undefined;
    const crashed = await crash();
    await restart();
    return {
      ...cut,
      deposed,
      verify: async () => combineEffects(crashed, await cut.verify()),
      async heal() {
        if (!arena.stopped()) await crash();
        await cut.heal();
        await restart();
      },
    };
  },
};
