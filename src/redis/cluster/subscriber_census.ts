// Answers PUBSUB on the cluster port by scatter-gather over the nodes of this node's share
// (`master_shares.ts`), so that the replies of all masters add up to the whole cluster.

import type { NodeId } from "../../base/ids.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Channels, PeerQuery } from "../push/channels.ts";
import type { MasterShares } from "./master_shares.ts";

/** Sent as JSON: do not rename the properties. */
interface CensusQuery {
  readonly census: PeerQuery;
  readonly nodes: readonly NodeId[];
}

export interface SubscriberCensusOptions {
  readonly channels: Pick<Channels, "peers" | "respondTo">;
  readonly shares: MasterShares;
  readonly clock: Clock;
  getNodeId(): NodeId;
}

export class SubscriberCensus {
  readonly #options: SubscriberCensusOptions;

  constructor(options: SubscriberCensusOptions) {
    this.#options = options;
    options.channels.peers.on("census", (query: CensusQuery) => this.#respond(query));
  }

  /** Returns the responses of the nodes of this node's share. */
  readonly ask = async (census: PeerQuery): Promise<readonly unknown[]> => {
    const { channels, shares, clock } = this.#options;
    const query = { census, nodes: await shares.findNodes() };
    const others = query.nodes.length > 1
      ? await channels.peers.gatherFromVoters(query, clock)
      : [];
    return [this.#respond(query), ...others].filter((response) => response !== undefined);
  };

  #respond({ census, nodes }: CensusQuery): unknown {
    const { channels, getNodeId } = this.#options;
    return nodes.includes(getNodeId()) ? channels.respondTo(census) : undefined;
  }
}
