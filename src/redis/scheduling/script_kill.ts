// SCRIPT KILL for the whole cluster. A client behind a load balancer cannot choose the node that
// runs its script, and a forwarded script runs on a leader. The node therefore asks all nodes for
// the age of their oldest long request, and then tells one of them to end it.

import type { NodeId } from "../../base/ids.ts";
import type { PeerQueries } from "../peer_queries.ts";
import type { KillOutcome, LongScheduler } from "./long_scheduler.ts";

/** The token whose requests count, or undefined for all requests. */
type Owner = string | undefined;

/** A node's oldest long request. The property names are part of the wire format. */
interface Oldest {
  readonly nodeId: NodeId;
  readonly ageMs: number;
}

export class ScriptKill {
  readonly #scheduler: LongScheduler;
  readonly #peers: PeerQueries;
  readonly #getNodeId: () => NodeId;

  constructor(scheduler: LongScheduler, peers: PeerQueries, getNodeId: () => NodeId) {
    this.#scheduler = scheduler;
    this.#peers = peers;
    this.#getNodeId = getNodeId;
    peers.on("findLong", ({ owner }: { owner: Owner }) => this.#findOldest(owner));
    peers.on(
      "killLong",
      ({ killLong: nodeId, owner }: { killLong: NodeId; owner: Owner }) =>
        nodeId === getNodeId() ? scheduler.killOldest(owner) : undefined,
    );
  }

  #findOldest(owner: Owner): Oldest | undefined {
    const ageMs = this.#scheduler.measureOldestMs(owner);
    return ageMs === undefined ? undefined : { nodeId: this.#getNodeId(), ageMs };
  }

  /** Ends the oldest long request that is not committing, on any node that responds. */
  async killOldest(owner: Owner): Promise<KillOutcome> {
    const own = this.#findOldest(owner);
    const others = await this.#peers.gather<Oldest>({ findLong: true, owner });
    const found = own === undefined ? others : [own, ...others];
    let outcome: KillOutcome = "none";
    for (const oldest of found.sort((a, b) => b.ageMs - a.ageMs)) {
      const query = { killLong: oldest.nodeId, owner };
      const result = oldest === own
        ? this.#scheduler.killOldest(owner)
        : await this.#peers.find<KillOutcome>(query, { includesReadReplicas: true });
      if (result === "killed") return result;
      if (result === "committing") outcome = result;
    }
    return outcome;
  }
}
