// The theme `no-operator`: machines are lost, replaced and brought back as in an autoscaling group,
// and nobody sends a command. After each step, the cluster must have healed (`../healing.ts`).

import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";

/** The labels of a machine. */
export interface Place {
  readonly host?: string;
  readonly zone?: string;
}

/** Whose name or address a machine takes: nobody's, its predecessor's, or any dead member's. */
export type Inheritance = "new" | "predecessor" | "earlier";

export interface Successor {
  /** Time from the loss to the start, in multiples of `--dead-after`. */
  readonly delay: number;
  readonly name: Inheritance;
  readonly address: Inheritance;
  /** Labels that differ from the predecessor's. */
  readonly place?: Place;
}

export interface Loss {
  readonly victim: "oldest" | "meta-leader" | "any";
  /** Whether peers get no connection reset. */
  readonly isSilent: boolean;
  /** Without one, the loss is skipped unless three machines remain. */
  readonly successor?: Successor;
}

export type Step =
  /** Loses as many of the machines at once as the cluster tolerates. */
  | {
    readonly kind: "lose";
    readonly losses: readonly Loss[];
    /** When the meta group's leader restarts, in multiples of `--dead-after`. */
    readonly restartAt?: number;
  }
  | { readonly kind: "add"; readonly place: Place }
  /** Starts a lost machine with its data, as its own successor. Its `--join` may be out of date. */
  | { readonly kind: "return"; readonly address: Inheritance; readonly hasSeeds: boolean }
  /** Transfers the leadership of the meta group to its youngest voter, which must move nothing. */
  | { readonly kind: "change-meta-leader" };

export interface FleetOptions {
  /** The labels of the initial nodes. */
  readonly places: readonly Place[];
  readonly steps: readonly Step[];
  /** Whether the initial nodes support only the serving floor, unlike their successors. */
  readonly beginsOld?: boolean;
}

const INHERITANCES: readonly Inheritance[] = ["new", "new", "new", "predecessor", "earlier"];

export function noOperator(random: SeededRandom, drawn: SimOptions): Plot {
  const nodes = random.pick([3, 3, 3, 4, 5, 5]);
  const [hosts, zones] = [random.pick([0, 0, 2, 3, 4, 1000]), random.pick([0, 0, 2, 3])];
  let placed = 0;
  const drawPlace = (): Place => {
    const host = placed++ % (hosts || Infinity);
    return { ...hosts > 0 && { host: `h${host}` }, ...zones > 0 && { zone: `z${host % zones}` } };
  };
  const drawLoss = (): Loss => ({
    victim: random.pick(["oldest", "oldest", "meta-leader", "any"] as const),
    isSilent: random.chance(0.5),
    ...random.chance(nodes === 3 ? 0.95 : 0.7) && {
      successor: {
        delay: random.chance(0.6) ? random.between(0, 0.8) : random.between(1, 2.5),
        name: random.pick(INHERITANCES),
        address: random.pick(INHERITANCES),
        ...random.chance(hosts === 1000 ? 1 : 0.2) && { place: drawPlace() },
      },
    },
  });
  const drawStep = (index: number): Step => {
    const kind = index === 0 ? 10 : random.int(11);
    if (kind === 0) return { kind: "add", place: drawPlace() };
    if (kind === 1) return { kind: "change-meta-leader" };
    if (kind <= 3) {
      const address = random.pick(["predecessor", "predecessor", "new", "earlier"] as const);
      return { kind: "return", address, hasSeeds: random.chance(0.4) };
    }
    return {
      kind: "lose",
      losses: Array.from({ length: random.pick([1, 1, 2]) }, drawLoss),
      ...random.chance(0.2) && { restartAt: random.between(0, 3) },
    };
  };
  const fleet: FleetOptions = {
    places: Array.from({ length: nodes }, drawPlace),
    steps: Array.from({ length: 4 + random.int(3) }, (_, index) => drawStep(index)),
    ...random.chance(0.2) && { beginsOld: true },
  };
  const options: SimOptions = {
    ...drawn,
    nodes,
    spares: 0,
    partitions: random.pick([1, 2, 3]),
    replication: random.pick([3, 5]),
    deadAfterMs: random.pick([1500, 3000]),
    networkDelayMsMean: random.pick([0.2, 1, 5]),
    syncDelayMsMean: random.pick([0.1, 1, 5]),
    splitChance: 0,
    beginsOld: false,
    tokens: false,
    lostNode: -1,
    fleet,
  };
  return { options, faults: [] };
}
