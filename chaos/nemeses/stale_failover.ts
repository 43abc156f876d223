// The `stale-failover` nemesis: forces an election in which one candidate has missed acknowledged
// writes. A system that promotes that node without catching it up loses those writes.

import { sleepUnlessAborted } from "../base/sleep.ts";
import type { Nemesis } from "../types.ts";
import { between, injectLinkFault } from "./network_partitions.ts";
import { findLeader, inTurn, nodeNames } from "./targets.ts";

/** Time for which the follower misses writes. */
const BEHIND_MS = 900;
/** Time allowed for moving the cut from the follower to the leader. */
const SWAP_MS = 100;

export const STALE_FAILOVER: Nemesis = {
  name: "stale-failover",
  summary: "Isolates a follower, then reconnects it and isolates the leader instead",
  needs: ["links"],
  layer: "links",
  pace: { quietMs: [500, 1500], faultMs: [2500, 4000] },
  async inject(arena) {
    const { links: controls } = arena.system;
    const names = nodeNames(inTurn(arena, "links"));
    const deposed = { ...await findLeader(arena), afterMs: BEHIND_MS + SWAP_MS };
    const leader = deposed.node.name;
    const [follower, ...others] = names.filter((name) => name !== leader);
    if (follower === undefined) return undefined;
    const [followerLinks, leaderLinks] = [between([follower], others), between([leader], others)];
    const fault = await injectLinkFault(
      arena,
      [...between([follower], [leader]), ...followerLinks],
      { kind: "blackhole" },
      `${follower} is isolated, then ${leader}`,
    );
    if (fault === undefined) return undefined;
    let isHealed = false;
    let hasSwapped = false;
    const swap = async () => {
      await sleepUnlessAborted(BEHIND_MS, () => isHealed);
      if (isHealed) return;
      await controls!.set(leaderLinks, { kind: "blackhole" });
      await controls!.set(followerLinks, undefined);
      hasSwapped = true;
    };
    // If the links cannot be controlled, `heal` reports it.
    const swapping = swap().catch(() => {});
    return {
      ...fault,
      // The sides change halfway.
      sides: undefined,
      deposed,
      verify: () =>
        hasSwapped ? fault.verify() : { bit: false, detail: `${leader} was not isolated` },
      async heal() {
        isHealed = true;
        await swapping;
        await controls!.set(leaderLinks, undefined);
        await fault.heal();
      },
    };
  },
};
