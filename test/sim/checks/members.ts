// Without an operator, a member leaves the cluster only if its machine has returned with a new disk.
// Any other member may come back with its data, however long it has been away. It then knows the
// cluster map that it knew before (invariant: map-survives-restart).

import type { NodeId } from "../../../src/base/ids.ts";
import type { SimDisk } from "../world/disk.ts";
import type { SimNode, SimProcess } from "../world/sim_node.ts";
import { isHealthy } from "./ground_truth.ts";

/** Time in which a healthy node stores a map. */
const STORE_MS = 500;
/** Time in which a healthy node applies its log after a start. */
const REPLAY_MS = 200;
/** Time for which a starting node may look for a duplicate of itself, before it takes any map. */
const PROBE_MS = 2000;

/** A map that a process had, which has been healthy since. */
interface Sighting {
  readonly process: SimProcess;
  readonly epoch: number;
  readonly atMs: number;
}

export class MemberCheck {
  readonly #nodes: readonly SimNode[];
  /** The node ID that each disk holds. */
  readonly #ids = new WeakMap<SimDisk, NodeId>();

  /** The epoch of the newest map that each disk must hold. */
  readonly #storedEpochs = new WeakMap<SimDisk, number>();
  readonly #sightings = new Map<SimNode, Sighting>();
  #clusterId: string | undefined;

  constructor(nodes: readonly SimNode[]) {
    this.#nodes = nodes;
  }

  /** Describes a node that belongs to another cluster than the founders (invariant: no-second-cluster). */
  findSecondCluster(): string | undefined {
    for (const { name, process } of this.#nodes) {
      const topology = process?.running?.node.topology;
      if (!topology?.isKnown) continue;
      this.#clusterId ??= topology.map.clusterId;
      if (topology.map.clusterId !== this.#clusterId) return `${name} is in another cluster`;
    }
    return undefined;
  }

  /** Samples the nodes' maps, and describes a node whose map is older than before its restart. */
  findForgottenMap(nowMs: number): string | undefined {
    for (const node of this.#nodes) {
      const { disk, name, process } = node;
      const works = isHealthy(node) && !node.isLowOnSpace && !node.mayBeDamaged;
      if (!works || !process!.running!.node.hosting.isLoaded) {
        this.#sightings.delete(node);
        continue;
      }
      const { epoch } = process!.running!.node.topology;
      const seen = { process: process!, epoch, atMs: nowMs };
      const last = this.#sightings.get(node);
      if (last?.process !== seen.process) {
        this.#sightings.set(node, seen);
        continue;
      }
      const storedEpoch = this.#storedEpochs.get(disk) ?? 0;
      const startMs = epoch === 0 ? PROBE_MS + REPLAY_MS : REPLAY_MS;
      if (epoch < storedEpoch && nowMs - last.atMs >= startMs) {
        return `${name} has the map of epoch ${epoch}, but had ${storedEpoch} before its restart`;
      }
      if (nowMs - last.atMs < STORE_MS) continue;
      this.#storedEpochs.set(disk, Math.max(storedEpoch, last.epoch));
      this.#sightings.set(node, seen);
    }
    return undefined;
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
