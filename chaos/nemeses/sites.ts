// Nemesis that cuts a distant site off from the voters and from the other sites.

import { pick } from "../base/random.ts";
import { formatSides } from "../base/sides.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import type { Nemesis } from "../types.ts";
import { injectLinkFault } from "./network_partitions.ts";
import { nodeNames } from "./targets.ts";

/** Time for which only the replica is cut off. It lets the site's clients finish a few writes. */
const LEAD = { ms: 400, roundTrips: 3 };

/**
 * Cuts the replica's links shortly before the clients' links. Otherwise a write would reach the
 * replica together with its response, and no read could miss its client's own write.
 */
export const PARTITION_SITE: Nemesis = {
  name: "partition-site",
  summary: "Cuts off a distant site: first its read replica, and then its clients too",
  needs: ["sites"],
  layer: "links",
  pace: { quietMs: [1000, 2000], faultMs: [1500, 2500] },
  turnMs: 10_000,
  async inject(arena) {
    const { system, random, stopped } = arena;
    const site = pick(random, system.sites!);
    const sides = [[site.name], nodeNames(system.nodes)];
    const detail = `site: ${formatSides(sides)}`;
    await injectLinkFault(arena, site.peerLinks, { kind: "blackhole" }, detail);
    await sleepUnlessAborted(LEAD.ms + LEAD.roundTrips * site.roundTripMs, stopped);
    const fault = (await injectLinkFault(arena, site.links, { kind: "blackhole" }, detail))!;
    site.isCutOff = true;
    return {
      ...fault,
      sides,
      heal() {
        site.isCutOff = false;
        return fault.heal();
      },
    };
  },
};
