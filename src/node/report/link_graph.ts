// The graph of peer links, built from the members' reports. It predicts which members can still
// exchange messages when others stop, including those that serve as relays.

import type { NodeId } from "../../base/ids.ts";
import type { NodeReport } from "./node_report.ts";

export class LinkGraph {
  /** The responding members, each with the members that it cannot dial. */
  readonly #undialled = new Map<NodeId, Set<NodeId>>();

  constructor(reports: ReadonlyMap<NodeId, Pick<NodeReport, "brokenLinks">>) {
    for (const nodeId of reports.keys()) this.#undialled.set(nodeId, new Set());
    for (const [from, { brokenLinks }] of reports) {
      for (const { nodeId: to, outbound, isUsable } of brokenLinks) {
        if (outbound !== "direct") this.#undialled.get(from)!.add(to);
        if (!isUsable && outbound !== "down") this.#undialled.get(to)?.add(from);
      }
    }
  }

  /**
   * Returns the relays that `a` and `b` need to reach each other without the `stopped` members, or
   * undefined if there are none that can.
   */
  findRelays(a: NodeId, b: NodeId, stopped: ReadonlySet<NodeId>): NodeId[] | undefined {
    const relays: NodeId[] = [];
    for (const [from, to] of [[a, b], [b, a]]) {
      if (this.#dials(from, to)) continue;
      const relay = this.#undialled.keys().find((via) =>
        !stopped.has(via) && this.#dials(from, via) && this.#dials(via, from) &&
        this.#dials(via, to)
      );
      if (relay === undefined) return undefined;
      relays.push(relay);
    }
    return relays;
  }

  #dials(from: NodeId, to: NodeId): boolean {
    return this.#undialled.get(from)?.has(to) === false;
  }
}
