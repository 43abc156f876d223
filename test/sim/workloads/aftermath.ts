// The aftermath of a run: a light load that continues long after the faults have healed, so that
// errors and delays have no excuse. In some seeds, one further fault lasts long enough for the
// product's slow timers to fire. It excuses only the clients of the node that it strikes.

import { SLOW_SYNC_MS } from "../../../src/wal/mod.ts";
import type { Fault, Target } from "../faults/faults.ts";
import { SeededRandom } from "../world/random.ts";
import type { SimOptions, SimSchedule } from "../schedule.ts";

export interface Aftermath {
  readonly durationMs: number;
  /** Faults whose times count from the start of the aftermath. */
  readonly faults: readonly Fault[];
  /** Time at which those faults end. */
  readonly healsAtMs?: number;
}

/** Factor by which the clients' pauses grow in the aftermath, which keeps it cheap. */
const SLOWDOWN = 40;
export const PAUSE_MS_MAX = 2000;
/** Time that the recovery from a fault may take, including the requests that it delayed. */
const RECOVERY_MS = 2000;
/** Fractions of the seeds that get a lasting fault. The whole-API workload has more clients to check. */
const LASTING_CHANCE = 0.15;
const API_CHANCE = 0.4;
/** Durations of a lasting fault, which outlast the product's timers of 15 s and of a minute. */
const LASTING_MS = [17_000, 17_000, 17_000, 17_000, 65_000];
/** One-way delay of the links of a read replica on another continent. */
const FAR_MS = 150;

/** Returns the pause that a client makes in the aftermath instead of `pauseMs`. */
export function stretchPause(pauseMs: number): number {
  // The remainder keeps long pauses random.
  return Math.max(pauseMs, SLOWDOWN * pauseMs % PAUSE_MS_MAX);
}

/** Adds an aftermath that is three times as long as the time that the faults excuse. */
export function drawAftermath(schedule: SimSchedule): SimSchedule {
  const { seed, options, faults } = schedule;
  const { api, progress, tools, safetyMs, lostNode, nodes } = options;
  const isDisturbed = faults.length > 0 || api?.lossChance || api?.lostOutcomeChance;
  if (progress || tools || options.locks || !isDisturbed) return schedule;
  const random = new SeededRandom(seed).stream("aftermath");
  // With that limit shrunk, errors keep their excuse, so a lasting fault would check little.
  const canLast = lostNode < 0 && nodes >= 3 && options.limits?.INBOUND_REQUESTS_MAX === undefined;
  const aftermath = canLast && random.chance(api ? API_CHANCE : LASTING_CHANCE)
    ? drawLasting(random, options)
    : { durationMs: Math.round(3 * (safetyMs + RECOVERY_MS)), faults: [] };
  return { ...schedule, options: { ...options, aftermath } };
}

function drawLasting(random: SeededRandom, options: SimOptions): Aftermath {
  const { nodes, spares, partitions, readReplicas = 0 } = options;
  const durationMs = random.pick(LASTING_MS);
  const lasting = { atMs: RECOVERY_MS, durationMs };
  const from = random.int(nodes - spares);
  const to = (from + 1 + random.int(nodes - spares - 1)) % (nodes - spares);
  const isReplica = readReplicas > 0 && random.chance(0.4);
  const leader = { leaderOf: random.int(partitions + 1) };
  const node = isReplica ? nodes : random.pick<Target>([from, leader]);
  const isolate = (lost: "sent" | "received" | "both"): Fault[] => [
    { ...lasting, kind: "isolate", node, lost },
  ];
  const distant = Array.from({ length: nodes }, (_, i) => [[nodes, i], [i, nodes]]).flat()
    .map(([from, to]): Fault => ({ ...lasting, kind: "slow-link", from, to, delayMs: FAR_MS }));
  const faults = random.pick<Fault[]>([
    isolate("both"),
    isolate("both"),
    isolate("both"),
    isolate(random.pick(["sent", "received"] as const)),
    [{ ...lasting, kind: "pause", node }],
    [{
      atMs: RECOVERY_MS,
      kind: "power-cut",
      node,
      downMs: durationMs,
      silent: random.chance(0.5),
    }],
    [{
      ...lasting,
      kind: "slow-sync",
      node,
      delayMs: random.pick([100, 1.2 * SLOW_SYNC_MS, 3000]),
    }],
    ...isReplica ? [distant, distant, distant] : [
      [{ ...lasting, kind: random.pick(["refuse", "clog", "one-way"] as const), from, to }],
    ],
  ]);
  const healsAtMs = RECOVERY_MS + durationMs;
  return { durationMs: Math.round(1.4 * healsAtMs + 5 * RECOVERY_MS), faults, healsAtMs };
}
