// The theme `overload`: clients that do not wait for their responses offer more than the nodes can
// serve. Each seed draws the nodes' speeds, the frontend and the size of the spike.

import type { Cpu } from "../../world/cpu_meter.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimOptions } from "../../schedule.ts";
import type { Plot } from "../plot.ts";

export type LoadKind = "put" | "large-put" | "txn" | "http" | "redis";

/** The scenes that few seeds play, and their loads. Slower CPUs keep these long scenes cheap. */
const RARE_SCENES = {
  "hot-partition": { kind: "put", slowdown: 3 },
  import: { kind: "redis", slowdown: 2 },
  "long-spike": { kind: "large-put", slowdown: 1 },
} as const;
const RARE_SCENE_CHANCE = 0.1;

type RareScene = keyof typeof RARE_SCENES;

export interface OverloadOptions {
  readonly scene: "spike" | "slow-node" | "restart" | RareScene;
  readonly kind: LoadKind;
  /** The CPU of each node. */
  readonly cpus: readonly Cpu[];
  /** Rate of the spike, as a multiple of the capacity. */
  readonly times: number;
  /** Timeout of the load's requests. Redis has none. */
  readonly timeoutMs: number;
  /** The node that slows down, restarts or receives the import. */
  readonly victim: number;
  /** Whether the slow node must hand over. By default, service may also recover without that. */
  readonly requiresHandover?: boolean;
}

export function overloadTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const scene = random.pick(["spike", "spike", "spike", "spike", "slow-node", "restart"] as const);
  const kinds: LoadKind[] = ["put", "txn", "txn", "http", "redis"];
  const quota = random.pick([undefined, 0.2]);
  const slowdown = 1 + 0.5 * random.float();
  const overload: OverloadOptions = {
    scene,
    kind: random.pick(scene === "spike" ? kinds : ["put", "txn"]),
    cpus: [0, 1, 2].map(() => ({ slowdown: slowdown * (1 + 0.2 * random.float()), quota })),
    times: random.pick([3, 5, 10]),
    timeoutMs: random.pick([3000, 4000]),
    victim: random.int(3),
  };
  const options = {
    ...drawn,
    nodes: 3,
    spares: 0,
    partitions: random.pick([3, 6]),
    lostNode: -1,
    beginsOld: false,
    tokens: false,
    networkDelayMsMean: random.pick([0.5, 2]),
    syncDelayMsMean: random.pick([1, 4]),
    safetyMs: 0,
  };
  const rare = random.pick(Object.keys(RARE_SCENES) as RareScene[]);
  const isRare = random.float() < RARE_SCENE_CHANCE;
  const played = isRare ? withRareScene(overload, rare) : overload;
  return { options: { ...options, overload: played }, faults: [] };
}

export function withRareScene(options: OverloadOptions, scene: RareScene): OverloadOptions {
  const { kind, slowdown } = RARE_SCENES[scene];
  const cpus = options.cpus.map((cpu) => ({ ...cpu, slowdown: slowdown * cpu.slowdown }));
  return { ...options, scene, kind, cpus };
}
