// The theme `edge`: an edge proxy behind a slow line, under cuts, crashes, full disks, wrong
// clocks, hot keys and gateways. Tills then sell through its outbox, under faults of their own.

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

const TILL_FAULT_KINDS = [
  "cut",
  "offline-restart",
  "crash",
  "power-cut-in-write",
  "disk-errors",
  "node-crash",
  "wall-jump",
  "lost-responses",
  "gateway-resends",
  "restore",
  "lost-cursors",
] as const;

export type EdgeFault = Fault<typeof FAULT_KINDS[number]>;
export type TillFault = Fault<typeof TILL_FAULT_KINDS[number]>;

interface Fault<Kind> {
  readonly kind: Kind;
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
  readonly tillFaults: readonly TillFault[];
}

function drawFaults<Kind>(random: SeededRandom, kinds: readonly Kind[]): Fault<Kind>[] {
  return Array.from({ length: 8 + random.int(6) }, () => ({
    kind: random.pick(kinds),
    afterMs: random.pick([100, 1000, 3000]),
    durationMs: random.pick([200, 2000, 8000]),
  }));
}

export function edgeTheme(random: SeededRandom, drawn: SimOptions): Plot {
  const faults = drawFaults(random, FAULT_KINDS);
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
      tillFaults: drawFaults(random.stream("tills"), TILL_FAULT_KINDS),
    },
  };
  return { options, faults: [] };
}
