// The cluster of the theme `narrow-link`, its link, and a client at each end of that link.

import type { SimSchedule } from "../../schedule.ts";
import { Incarnation } from "../../world/clock.ts";
import { createSiteFetch } from "../../world/fetch.ts";
import { type AccessLink, HOME } from "../../world/geography.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { SiteStage } from "../site_stage.ts";
import type { NarrowLinkOptions } from "./theme.ts";

const SITE = "site";

export class Stage extends SiteStage {
  readonly options: NarrowLinkOptions;
  readonly link: AccessLink;
  readonly fetchAtSite: typeof fetch;

  constructor(schedule: SimSchedule, record: boolean) {
    const options = schedule.options.narrowLink!;
    const hasReadReplica = options.role === "read-replica";
    const findZone = (name: string) => name === (hasReadReplica ? "edge" : "n2") ? SITE : HOME;
    super(schedule, record, { voterCount: 3, replication: 3, hasReadReplica, findZone });
    this.options = options;
    const { network, nodes, scheduler } = this;
    const site = new Incarnation(scheduler, `${SITE} clients`);
    for (const { name } of [this.member, site]) network.geography.place(name, SITE);
    network.geography.setRoundTrip(HOME, SITE, options.roundTripMs);
    this.link = network.geography.limit(SITE, options.bytesPerSecond);
    this.fetchAtSite = createSiteFetch(network, site, nodes);
  }

  /** The node at the site. */
  get member(): SimNode {
    return this.nodes.at(-1)!;
  }

  /** Takes the site's link down or restores it. A cut link drops traffic without sending resets. */
  setCut(isCut: boolean): void {
    for (const direction of [this.link.down, this.link.up]) direction.setCut(isCut);
    const others = this.nodes.slice(0, -1).map(({ name }) => name);
    if (isCut) this.network.partition([this.member.name], others);
    else this.network.healAll();
  }
}
