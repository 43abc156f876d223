// The theme `edge`: an edge proxy behind a slow line, under cuts, crashes, full disks, wrong
// clocks, hot keys and gateways.

import type { SimOptions } from "../../schedule.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Plot } from "../plot.ts";

const FAULT_KINDS = [
  "cut",
  "reset",
  "crash",
  "power-cut",
  "power-cut-in-write",
  "offline-restart",
  "node-crash",
  "full-disk",
  "wall-jump",
  "lost-history",
  "clock-set",
  "hot-key",
  "busy-collection",
  "gateway-answers",
  "gateway-resends",
] as const;

export interface EdgeFault {
  readonly kind: typeof FAULT_KINDS[number];
  /** Time from the end of the previous fault. */
  readonly afterMs: number;
  readonly durationMs: number;
}

export interface EdgeOptions {
  readonly roundTripMs: number;
  readonly bytesPerSecond: number;
  /** Size of the largest values. */
  readonly valueBytes: number;
  /** Whether one of the prefixes has a hash tag. */
  readonly hasHashTag: boolean;
  readonly faults: readonly EdgeFault[];
}

export function edgeTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const faults = Array.from({ length: 8 + random.int(6) }, () => ({
    kind: random.pick(FAULT_KINDS),
    afterMs: random.pick([100, 1000, 3000]),
    durationMs: random.pick([200, 2000, 8000]),
  }));
  const bytesPerSecond = random.pick([0.5, 2, 20]) * 125_000;
  const options: SimOptions = {
    ...drawn,
    nodes: 3,
    spares: 0,
    partitions: random.pick([1, 3, 8]),
    gathersLeaders: true,
    lostNode: -1,
    beginsOld: false,
    tokens: false,
    syncDelayMsMean: random.pick([0.1, 4, 20]),
    safetyMs: 0,
    edge: {
      roundTripMs: random.pick([6, 40, 300]),
      bytesPerSecond,
      valueBytes: random.pick([200, 4000, 8000]),
      hasHashTag: random.chance(0.4),
      faults,
    },
  };
  return { options, faults: [] };
}
