// Where the cluster's nodes have their ports for clients of clusters, and which slots each of them leads. The map does
// not say the first, so the nodes are asked for it while a client wants to know it.

import { slotOf } from "../base/slot.ts";
import type { NodeId } from "../base/ids.ts";
import type { NodeService } from "../node/service.ts";
import type { Address, Clock, TimerHandle } from "../platform/ports.ts";
import type { Key } from "../store/types.ts";
import { ErrorReply } from "./protocol/reply.ts";

/** The nodes are asked again and again for this long after the last question. */
const INTEREST_MS = 60_000;
/** How long an answer waits for a node that does not say. */
const PATIENCE_MS = 1_000;
const LOOK_INTERVAL_MS = 20;

/** A member as clients of clusters see it: a master, maybe without slots. */
export interface Master {
  readonly nodeId: NodeId;
  /** 40 hex digits. */
  readonly id: string;
  readonly host: string;
  readonly port: number;
  readonly isReachable: boolean;
  /** Both ends included, ascending. */
  readonly slots: readonly (readonly [first: number, last: number])[];
}

/** A node's identity in the form that clients expect. */
export function clusterIdOf(nodeId: NodeId): string {
  return nodeId.padEnd(40, "0").slice(0, 40);
}

/** Splits an address into its port and its host, without the brackets of IPv6. */
export function parseAddress(address: Address): { host: string; port: number } {
  const colon = address.lastIndexOf(":");
  const host = address.slice(0, colon).replace(/^\[|\]$/g, "");
  return { host, port: Number(address.slice(colon + 1)) };
}

export class Directory {
  readonly #service: NodeService;
  readonly #clock: Clock;
  readonly #addresses = new Map<NodeId, Address>();
  #unfollow: (() => void) | undefined;
  #endOfInterest: TimerHandle | undefined;

  constructor(service: NodeService, clock: Clock) {
    this.#service = service;
    this.#clock = clock;
  }

  /** Resolves when all members in reach have said where they are, or have had their time. */
  async refresh(): Promise<void> {
    this.#follow();
    const deadlineMs = this.#clock.monotonicMs() + PATIENCE_MS;
    while (!this.#isComplete() && this.#clock.monotonicMs() < deadlineMs) {
      await new Promise<void>((resolve) => this.#clock.setTimer(LOOK_INTERVAL_MS, resolve));
    }
  }

  #follow(): void {
    this.#unfollow ??= this.#service.overview.follow(() => {});
    this.#endOfInterest?.cancel();
    this.#endOfInterest = this.#clock.setTimer(INTEREST_MS, () => this.stop());
  }

  stop(): void {
    this.#endOfInterest?.cancel();
    this.#unfollow?.();
    this.#unfollow = undefined;
  }

  /** Takes in what the nodes have said. */
  #isComplete(): boolean {
    const reports = this.#service.overview.reports();
    for (const [nodeId, { report }] of reports) {
      if (report.redis === undefined) this.#addresses.delete(nodeId);
      else this.#addresses.set(nodeId, report.redis);
    }
    return this.#service.cluster().members.every(({ nodeId, reachable }) =>
      !reachable || reports.has(nodeId) || this.#addresses.has(nodeId)
    );
  }

  /** Every member that has such a port. Call after `refresh`. */
  masters(): Master[] {
    const { members, routing } = this.#service.cluster();
    return members.flatMap(({ nodeId, reachable }): Master[] => {
      const address = this.#addresses.get(nodeId);
      if (address === undefined) return [];
      const slots = routing.filter(({ leader }) => leader === nodeId)
        .flatMap((partition) => partition.slots)
        .map(([start, end]) => [start, end - 1] as const)
        .sort(([a], [b]) => a - b);
      const id = clusterIdOf(nodeId);
      return [{ nodeId, id, ...parseAddress(address), isReachable: reachable, slots }];
    });
  }

  /** Sends a client to the node that leads the key's partition; undefined if that is not known. */
  moved(key: Key): ErrorReply | undefined {
    const { routing } = this.#service.cluster();
    const partition = this.#service.partitionOf(key);
    const leader = routing.find((entry) => entry.partition === partition)?.leader;
    const address = leader === undefined ? undefined : this.#addresses.get(leader);
    return address === undefined ? undefined : new ErrorReply(`MOVED ${slotOf(key)} ${address}`);
  }
}
