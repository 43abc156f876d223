// Detects that the other members cannot dial this node, as behind NAT or after a change of its
// address. Each direction between two nodes has its own connection, and responses use the one that
// the responder dials. Such a node therefore hears nobody, although its own connections are up.

import type { NodeId } from "../../base/ids.ts";
import { listCoreMembers } from "../../partition/mod.ts";
import type { Address } from "../../platform/ports.ts";
import type { Transport } from "../../transport/mod.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

/** Time for which members may accept this node's links without opening one. They dial at once. */
const UNDIALLED_AFTER_MS = 5000;

const REMEDY = "forward that port and open it in the firewall, correct --advertise-peer, " +
  "or use a VPN";

export interface DialCheckDeps extends Pick<NodeDeps, "clock" | "log" | "topology"> {
  readonly transport: Pick<Transport, "isUp" | "isInboundUp">;
  /** The peer address that this node advertises. The local map may still have an earlier one. */
  readonly peerAddress: Address;
}

export class DialCheck {
  readonly #deps: DialCheckDeps;
  /** Monotonic time since which members accept links from this node, and none dials it. */
  #undialledSinceMs: number | undefined;
  #fault: string | undefined;

  constructor(deps: DialCheckDeps) {
    this.#deps = deps;
  }

  /** The fault and its remedies, while the members cannot dial this node. */
  get fault(): string | undefined {
    return this.#fault;
  }

  /** Updates the state, and logs each new fault once. Call on every tick. */
  tick(): void {
    const { clock, log, peerAddress: address, topology, transport } = this.#deps;
    // Read replicas do not count, because one at the same site dials from behind the same router.
    const members = listCoreMembers(topology.map);
    const isDialled = members.some(({ nodeId }) => transport.isInboundUp(nodeId));
    const accepts = ({ nodeId }: { nodeId: NodeId }) => transport.isUp(nodeId);
    if (isDialled || !members.some(accepts)) {
      this.#undialledSinceMs = this.#fault = undefined;
      return;
    }
    const nowMs = clock.monotonicMs();
    this.#undialledSinceMs ??= nowMs;
    if (this.#fault !== undefined || nowMs - this.#undialledSinceMs < UNDIALLED_AFTER_MS) return;
    const message = `the other members cannot connect to this node at ${address}`;
    this.#fault = `${message}: ${REMEDY}`;
    log.log("warn", message, {
      event: "node.not_dialled",
      address,
      members: members.filter(accepts).map(({ name }) => name),
      remedy: REMEDY,
    });
  }
}
