// Decides whether a node that belongs to no cluster may take part in founding one (invariant:
// no-second-cluster). `bootstrap.ts` advances the stage, and the handlers of control requests obey
// it, because another initial node may lack the address that leads to the existing cluster.

import type { Address } from "../../platform/ports.ts";
import type { NodeConfig } from "../config.ts";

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

export class Founding {
  /**
   * - `searching`: an address outside `--initial` may still lead to a cluster.
   * - `founding`: no address has led to a cluster.
   * - `joining`: the node has found a cluster, or is no initial node. This stage is final.
   */
  stage: "searching" | "founding" | "joining";
  readonly #isInitial: boolean;

  constructor(config: Addresses) {
    this.#isInitial = config.initial.length > 0;
    if (!this.#isInitial) this.stage = "joining";
    else this.stage = listOtherSeeds(config).length > 0 ? "searching" : "founding";
  }

  /** Whether the node keeps its identity from the initial node that creates the genesis record. */
  get withholdsIdentity(): boolean {
    return this.#isInitial && this.stage !== "founding";
  }
}
