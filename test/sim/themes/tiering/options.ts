// Draws the options and faults of tiered storage, which any plot can be given.

import type { NodeConfig } from "../../../../src/node/config.ts";
import type { Fault, Target } from "../../faults/faults.ts";
import { drawTieringLimits } from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Plot } from "../plot.ts";
import type { ClusterFault } from "../tools/options.ts";
import type { ArchiveOptions } from "./archive.ts";

export interface TieringOptions {
  /** Budget of each node, or null for an untiered node. A longer cluster repeats the list. */
  readonly budgetsBytes: readonly (number | null)[];
  readonly readDelayMsMean: number;
  /** Options of the workload on old data, which does not run by default. */
  readonly archive?: ArchiveOptions;
}

/** A budget of 1 evicts every record that the history does not pin. The others keep some hot. */
const BUDGETS_BYTES = [1, 1, 1, 1, 12_000, 40_000];
/** A migration has only a few keys in each partition, so the history must pin almost none. */
const TOOL_LIMITS = {
  COLD_INLINE_SIZE_BYTES_MAX: 0,
  HEAP_PAGE_SIZE_BYTES_MIN: 64,
  HISTORY_EVENTS_MAX: 2,
} as const;
const UNTIERED_CHANCE = 0.2;
/** More than the disk calls of one checkpoint, including the deletions that follow it. */
const CHECKPOINT_CALLS_MAX = 24;

/** Returns the part of the configuration of node number `i` that turns tiering on. */
export function tieringConfig(
  options: TieringOptions | undefined,
  i: number,
): Pick<NodeConfig, "tiering"> {
  const budgetBytes = options?.budgetsBytes[i % options.budgetsBytes.length] ?? null;
  return budgetBytes === null ? {} : { tiering: { budgetBytes } };
}

function drawBudget(random: SeededRandom): number | null {
  return random.chance(UNTIERED_CHANCE) ? null : random.pick(BUDGETS_BYTES);
}

/** Adds budgets, limits that make small data cold, and faults that lose no data. */
export function withTiering(random: SeededRandom, { options, faults }: Plot): Plot {
  const tiering: TieringOptions = {
    budgetsBytes: Array.from({ length: options.nodes }, (_, i) => i === 0 ? 1 : drawBudget(random)),
    readDelayMsMean: random.pick([0, 0.2, 2, 10]),
  };
  const limits = {
    ...options.limits,
    ...drawTieringLimits(random.stream("limits")),
    ...options.tools && TOOL_LIMITS,
  };
  const tiered = { ...options, tiering, limits };
  // The checks are stricter for a plot without faults.
  if (faults.length === 0) return { options: tiered, faults };
  const added: ClusterFault[] = [];
  const everyMs = random.pick([300, 600, 1500]);
  for (let atMs = random.int(everyMs); atMs < options.safetyMs; atMs += random.int(2 * everyMs)) {
    const node: Target = random.chance(0.4)
      ? { leaderOf: 1 + random.int(options.partitions) }
      : random.int(options.nodes - options.spares);
    const inTarget = options.tools !== undefined && random.chance(0.4);
    const drawn = drawTieringFaults(random, atMs, inTarget ? { leaderOf: 1 } : node);
    added.push(...drawn.map((fault) => inTarget ? { ...fault, inTarget } : fault));
  }
  // The theme `tiering` draws its own losses, and a migration may lose the intact replicas.
  if (options.api !== undefined && random.chance(0.4)) {
    added.push(...drawDamage(random, random.int(options.nodes), options.safetyMs));
  }
  return { options: tiered, faults: [...faults, ...added] };
}

/** Draws any damage to the value files of one node. The other nodes must lose nothing. */
export function drawDamage(random: SeededRandom, node: number, untilMs: number): Fault[] {
  return Array.from({ length: 1 + random.int(3) }, () => ({
    atMs: random.int(untilMs),
    kind: "damage-values",
    node,
    how: random.pick(["flip", "flip", "truncate", "remove"] as const),
    places: Array.from({ length: random.pick([1, 3, 10]) }, () => random.float()),
  }));
}

function drawTieringFaults(random: SeededRandom, atMs: number, node: Target): Fault[] {
  const downMs = 10 + random.int(300);
  const checkpoint = { atMs, kind: "checkpoint", node, power: random.chance(0.6), downMs } as const;
  switch (random.int(8)) {
    case 0:
    case 1: {
      const delayMs = random.pick([20, 50, 400]);
      return [{ atMs, kind: "slow-reads", node, delayMs, durationMs: 200 + random.int(1200) }];
    }
    case 2:
      return [{ atMs, kind: "change-budget", node, budgetBytes: drawBudget(random), downMs }];
    case 3:
      return [checkpoint];
    default: {
      const crash = random.chance(0.4)
        ? { call: 1, afterDeletion: true, power: false }
        : { call: 1 + random.int(CHECKPOINT_CALLS_MAX) };
      // Recovery then falls back on the first checkpoint, whose files the second one frees.
      return [checkpoint, { ...checkpoint, atMs: atMs + 100 + random.int(500), ...crash }];
    }
  }
}
