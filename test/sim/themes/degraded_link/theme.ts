// The theme `degraded-link`: a client keeps up a steady load while one member's link gets worse,
// or a burst fills equal links. Each seed draws the cluster, the load, and a series of such faults (`scenes.ts`).

import type { SimOptions } from "../../schedule.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Plot } from "../plot.ts";

/** The bandwidth of one voter's link drops below the rate of the writes. */
export interface Collapse {
  readonly kind: "collapse";
  /** Whether the voter is the one that leads the most partitions, or the fewest. */
  readonly isLeader: boolean;
  /** The bandwidth that remains, as a share of the rate of the writes. */
  readonly share: number;
  /** Whether the direction towards the voter keeps its bandwidth. */
  readonly isUplinkOnly: boolean;
}

/** Other programs fill a buffer on the path to the read replica, but leave it its bandwidth. */
export interface ForeignDelay {
  readonly kind: "foreign-delay";
  /** The delay that a full buffer adds to a round trip. */
  readonly delayMs: number;
  /** Time in which the buffer fills. It then empties by a third, as after a lost packet. */
  readonly fillMs: number;
}

/** All voters have the same uplink, and a client stores many values at once. */
export interface Burst {
  readonly kind: "burst";
  /** Time in which one leader's link carries the values. */
  readonly durationMs: number;
  readonly valueBytes: number;
  /** Whether the client repeats its slow writes through the other nodes, as it does by default. */
  readonly resends: boolean;
}

export type Scene = Collapse | ForeignDelay | Burst;

export interface DegradedLinkOptions {
  readonly replication: number;
  /** Round-trip time between two voters. The client is halfway between them. */
  readonly roundTripMs: number;
  readonly writesPerSecond: number;
  readonly valueBytes: number;
  readonly scenes: readonly Scene[];
}

const KiB = 1024;

function drawScene(random: SeededRandom): Scene {
  if (random.chance(0.25)) {
    const valueBytes = random.pick([2, 10, 50]) * KiB;
    const durationMs = random.pick([4000, 9000, 20_000]);
    return { kind: "burst", durationMs, valueBytes, resends: random.stream("resends").chance(0.5) };
  }
  if (random.chance(0.4)) {
    const [delayMs, fillMs] = [random.pick([250, 400, 600]), random.pick([1, 2000, 6000])];
    return { kind: "foreign-delay", delayMs, fillMs };
  }
  const [isLeader, isUplinkOnly] = [random.chance(0.75), random.chance(0.5)];
  return { kind: "collapse", isLeader, share: random.pick([0.1, 0.3, 0.7]), isUplinkOnly };
}

export function degradedLinkTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const nodes = random.pick([3, 3, 5]);
  const [writesPerSecond, valueKiB] = random.pick([[10, 48], [30, 16]]);
  const options: SimOptions = {
    ...drawn,
    nodes,
    spares: 0,
    partitions: random.pick([1, 3, 8]),
    gathersLeaders: random.chance(0.7),
    lostNode: -1,
    beginsOld: false,
    tokens: false,
    networkDelayMsMean: 0.2,
    syncDelayMsMean: random.pick([0.1, 1, 4]),
    safetyMs: 0,
    degradedLink: {
      replication: random.pick([3, nodes]),
      roundTripMs: random.pick([0, 0, 30, 70]),
      writesPerSecond,
      valueBytes: valueKiB * KiB,
      scenes: Array.from({ length: 1 + random.int(2) }, () => drawScene(random)),
    },
  };
  return { options, faults: [] };
}
