// Without an operator, a member leaves the cluster only if its machine has returned with a new disk.
// Any other member may come back with its data, however long it has been away.

import type { NodeId } from "../../../src/base/ids.ts";
import type { SimDisk } from "../disk.ts";
import type { SimNode } from "../sim_node.ts";

export class MemberCheck {
  readonly #nodes: readonly SimNode[];
  /** The node ID that each disk holds. */
  readonly #ids = new WeakMap<SimDisk, NodeId>();

  constructor(nodes: readonly SimNode[]) {
    this.#nodes = nodes;
  }

  /** Describes a member that is leaving although its disk exists. */
  findExpelled(): string | undefined {
    const running = this.#nodes.flatMap(({ disk, process }) => {
      const node = process?.running?.node;
      if (node !== undefined) this.#ids.set(disk, node.nodeId);
      return node ?? [];
    });
    for (const { name, disk } of this.#nodes) {
      const nodeId = this.#ids.get(disk);
      const isLeaving = nodeId !== undefined &&
        running.some(({ topology }) => topology.member(nodeId)?.state === "leaving");
      if (isLeaving) return `${name} is being removed, although it has its data`;
    }
    return undefined;
  }
}
