// Decides whether a node that belongs to no cluster may take part in founding one (invariant:
// no-second-cluster). Bootstrap and joining advance the stage. The handlers of control requests
// obey it, because another initial node may lack the address that leads to the existing cluster.

import type { Address } from "../../../platform/ports.ts";
import type { NodeConfig } from "../../config.ts";

type Addresses = Pick<NodeConfig, "name" | "initial" | "join">;

/** Returns the peer addresses of the other initial nodes. */
export function listCofounders({ name, initial }: Addresses): Address[] {
  return initial.filter((node) => node.name !== name).map(({ peer }) => peer);
}

/** Returns the `--join` addresses that `--initial` does not list. */
export function listOtherSeeds({ initial, join }: Addresses): Address[] {
  return join.filter((seed) => !initial.some(({ peer }) => peer === seed));
}

/** Returns every address at which the node was told to look for its cluster. */
export function listSeeds(config: Addresses): Address[] {
  return [...listCofounders(config), ...listOtherSeeds(config)];
}

/** Number of times that each seed of a node without `--initial` must deny having a cluster. */
const DENIALS_PER_SEED = 7;

export class Founding {
  /**
   * - `searching`: an address outside `--initial` may still lead to a cluster.
   * - `founding`: no address has led to a cluster. Only now does the node state its identity to the
   *   initial node that creates the genesis record.
   * - `joining`: an initial node has found a cluster, or has the files of one. This stage is final.
   */
  stage: "searching" | "founding" | "joining";
  /** The reason why the node must found no cluster, whatever its seeds respond. */
  obstacle: string | undefined;
  readonly #config: Addresses;
  /** Number of consecutive join requests that reached a node without a cluster. */
  #denials = 0;

  constructor(config: Addresses) {
    this.#config = config;
    this.stage = listOtherSeeds(config).length > 0 ? "searching" : "founding";
  }

  /** Leaves the node only the choice of joining a cluster. Call it before the node listens. */
  forbid(obstacle: string): void {
    this.obstacle = obstacle;
    this.stage = "joining";
  }

  /**
   * Records the result of a join request. Another node's `--initial` may list a node that has only
   * `--join`. That node takes part in founding only while all its seeds respond, without a cluster.
   */
  noteJoinResult(isSeedWithoutCluster: boolean): void {
    if (this.stage === "joining") return;
    this.#denials = isSeedWithoutCluster ? this.#denials + 1 : 0;
    const isSearched = this.#denials >= DENIALS_PER_SEED * this.#config.join.length;
    this.stage = isSearched ? "founding" : "searching";
  }
}
