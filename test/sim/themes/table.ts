// The table of themes. `general` draws everything independently. Each other theme targets a
// scenario that it produces too rarely. Timing is random in all of them.

import type { Runner } from "../run.ts";
import type { SimOptions } from "../schedule.ts";
import { CALM_API } from "../workloads/api/options.ts";
import { SeededRandom } from "../world/random.ts";
import { forwardedReads, lateElections, movesUnderElections } from "./consensus.ts";
import { contendedTransactions, gatheredTransactions } from "./contention/theme.ts";
import { copiesInMemory, everythingAtOnce, spreadTransactions } from "./cross_partition.ts";
import { runDegradedLink } from "./degraded_link/run.ts";
import { degradedLinkTheme } from "./degraded_link/theme.ts";
import { runEdgeTheme } from "./edge/run.ts";
import { edgeTheme } from "./edge/theme.ts";
import { evictionTheme } from "./eviction/theme.ts";
import { wrongClock } from "./expiry.ts";
import { runFilledDisks } from "./filled_disks/run.ts";
import { filledDisks } from "./filled_disks/theme.ts";
import { runFleet } from "./fleet/run.ts";
import { noOperator } from "./fleet/theme.ts";
import { runGeneral } from "./general/run.ts";
import { generalTheme, type Preset } from "./general/theme.ts";
import { runLocks } from "./locks/run.ts";
import { locksTheme } from "./locks/theme.ts";
import { runNarrowLink } from "./narrow_link/run.ts";
import { narrowLinkTheme } from "./narrow_link/theme.ts";
import { runOverload } from "./overload/run.ts";
import { overloadTheme } from "./overload/theme.ts";
import type { Plot, Theme } from "./plot.ts";
import { runProgress } from "./progress/run.ts";
import { sustainedLoad } from "./progress/theme.ts";
import { lateSnapshots, outOfRoom, powerCuts, replacedDisks } from "./storage.ts";
import { withTiering } from "./tiering/options.ts";
import { tieringTheme } from "./tiering/theme.ts";
import { toolsTheme } from "./tools/options.ts";
import { runTools } from "./tools/run.ts";
import { apiModel, wholeApi, wholeApiUpgrade } from "./whole_api.ts";

/** Removes every fault, disturbance and shrunk limit from a plot, so that no request may fail. */
function calm({ options: { limits: _, ...options } }: Plot): Plot {
  const api = options.api && { ...options.api, ...CALM_API };
  return { options: { ...options, hangUpChance: 0, shortDeadlineChance: 0, api }, faults: [] };
}

/** A row of the table of themes. */
interface ThemeRow {
  /** Share of the default mix in percent, apart from the calm seeds. */
  readonly weight: number;
  /** Share of the default mix that is a calm seed of this theme, which must check every error. */
  readonly calmWeight?: number;
  readonly draw: Theme;
  /** Runs the theme's schedules. The default is the cluster runner of `run.ts`. */
  readonly run?: Runner;
  /** Whether the theme may shrink limits, so that its runs need `import_map.json`. */
  readonly shrinksLimits?: boolean;
}

/** Returns the row of a part of `general` that has a name of its own. */
function preset(fixed: Preset, weight = 0): ThemeRow {
  const draw: Theme = (random, drawn) => generalTheme(random, drawn, fixed);
  return { weight, draw, shrinksLimits: true };
}

const ROWS = {
  general: { weight: 49, draw: generalTheme, run: runGeneral, shrinksLimits: true },
  edge: { weight: 2, draw: edgeTheme, run: runEdgeTheme },
  "degraded-link": { weight: 3, draw: degradedLinkTheme, run: runDegradedLink },
  listings: preset({
    kinds: ["slow-link", "transfer", "transfer", "pause", "crash", "snapshot"],
    workloads: ["listings"],
    founders: [3, 3, 5],
    options: { partitions: 4, replication: 3 },
  }, 1),
  "racing-reads": preset({
    kinds: ["slow-link", "slow-link", "transfer", "pause", "crash", "snapshot"],
    workloads: ["racing-reads"],
    founders: [3, 3, 5],
    options: { partitions: 4, replication: 3, networkDelayMsMean: 3 },
  }, 1.5),
  "narrow-link": { weight: 4, draw: narrowLinkTheme, run: runNarrowLink },
  "busy-restarts": preset({
    kinds: ["stop", "crash"],
    workloads: ["hot-keys", "workers"],
    founders: [3, 3, 4],
    interruptMsMax: 300,
    options: { partitions: 2, replication: 3, networkDelayMsMean: 3 },
  }, 4.5),
  "lost-majorities": preset({
    kinds: ["crash", "pause", "power-cut"],
    workloads: ["shared-connections"],
    founders: [3],
    interruptMsMax: 15,
    options: { partitions: 3, replication: 1, networkDelayMsMean: 1, syncDelayMsMean: 15 },
  }, 2.5),
  "api-model": { weight: 2.5, calmWeight: 5, draw: apiModel, shrinksLimits: true },
  "whole-api": { weight: 1.5, calmWeight: 1.5, draw: wholeApi, shrinksLimits: true },
  "whole-api-upgrade": { weight: 0.5, draw: wholeApiUpgrade, shrinksLimits: true },
  "sustained-load": { weight: 2, draw: sustainedLoad, run: runProgress, shrinksLimits: true },
  overload: { weight: 1, draw: overloadTheme, run: runOverload, shrinksLimits: true },
  tools: { weight: 2, draw: toolsTheme, run: runTools, shrinksLimits: true },
  tiering: { weight: 1.5, draw: tieringTheme, shrinksLimits: true },
  eviction: { weight: 1, draw: evictionTheme, shrinksLimits: true },
  "no-operator": { weight: 1, draw: noOperator, run: runFleet, shrinksLimits: true },
  locks: { weight: 1, draw: locksTheme, run: runLocks },
  "late-elections": { weight: 0.5, draw: lateElections },
  "power-cuts": { weight: 0.5, draw: powerCuts },
  "moves-under-elections": { weight: 0.5, draw: movesUnderElections },
  "late-snapshots": { weight: 0.5, draw: lateSnapshots },
  "out-of-room": { weight: 0.5, draw: outOfRoom },
  "spread-transactions": { weight: 0.5, draw: spreadTransactions },
  "replaced-disks": { weight: 0.5, draw: replacedDisks },
  "copies-in-memory": { weight: 0.5, draw: copiesInMemory },
  "everything-at-once": { weight: 0.5, draw: everythingAtOnce },
  "forwarded-reads": { weight: 0.5, draw: forwardedReads },
  "contended-transactions": { weight: 1, draw: contendedTransactions },
  "gathered-transactions": { weight: 0.5, draw: gatheredTransactions },
  "wrong-clock": { weight: 0.5, draw: wrongClock },
  "filled-disks": { weight: 4, draw: filledDisks, run: runFilledDisks, shrinksLimits: true },
  "sleeping-groups": preset({ kinds: ["pause", "power-cut", "isolate", "reset", "destroy"] }),
  "broken-links": preset({
    kinds: ["refuse", "refuse", "one-way", "one-way", "clog", "clog", "crash", "pause"],
  }),
  "stale-leader": preset({ kinds: ["pause", "isolate"], workloads: ["shared-keys", "ledger"] }),
  "slow-handover": preset({
    kinds: ["slow-link", "slow-link", "transfer", "transfer", "reset"],
    workloads: ["shared-keys", "ledger"],
  }),
  "short-lives": preset({
    kinds: ["transfer", "pause", "crash", "snapshot"],
    workloads: ["deadlines", "shared-keys"],
  }),
} as const satisfies Readonly<Record<string, ThemeRow>>;

export type ThemeName = keyof typeof ROWS;
export const THEMES: Readonly<Record<ThemeName, ThemeRow>> = ROWS;
export const ALL_THEMES = Object.keys(THEMES) as ThemeName[];

/** Weight of the seeds without a theme, whose short faults `schedule.ts` draws independently. */
const UNTHEMED_WEIGHT = 1;
const CALM_WEIGHT = ALL_THEMES.reduce((sum, name) => sum + (THEMES[name].calmWeight ?? 0), 0);
const TOTAL_WEIGHT = ALL_THEMES.reduce(
  (sum, name) => sum + THEMES[name].weight,
  CALM_WEIGHT + UNTHEMED_WEIGHT,
);
/** Fraction of the whole-API and `tools` seeds whose nodes are tiered. */
const TIERED_API_CHANCE = 0.25;

/** Returns whether the theme may shrink limits. */
export function isApiTheme(name: string | undefined): boolean {
  return name !== undefined && isThemeName(name) && THEMES[name].shrinksLimits === true;
}

export function isThemeName(name: string): name is ThemeName {
  return Object.hasOwn(THEMES, name);
}

/** Returns the fraction of the default mix that has the theme, or that has none. */
export function measureShare(name: ThemeName | undefined): number {
  if (name === undefined) return UNTHEMED_WEIGHT / TOTAL_WEIGHT;
  return (THEMES[name].weight + (THEMES[name].calmWeight ?? 0)) / TOTAL_WEIGHT;
}

function pickTheme(random: SeededRandom, isCalm: boolean): ThemeName | undefined {
  let left = random.float() * (isCalm ? CALM_WEIGHT : TOTAL_WEIGHT - CALM_WEIGHT);
  return ALL_THEMES.find((name) =>
    (left -= THEMES[name][isCalm ? "calmWeight" : "weight"] ?? 0) < 0
  );
}

/**
 * Generates the plot of theme `wanted`, or of the theme that `seed` selects, if it selects one. A
 * seed has the same plot whether it selects a theme or is given it.
 */
export function drawPlot(
  seed: number | string,
  drawn: SimOptions,
  wanted?: ThemeName,
): Plot & { readonly theme: ThemeName } | undefined {
  const mode = new SeededRandom(seed).stream("calm");
  const isCalm = mode.chance(CALM_WEIGHT / TOTAL_WEIGHT);
  const theme = wanted ?? pickTheme(mode, isCalm);
  if (theme === undefined) return undefined;
  const { draw, calmWeight } = THEMES[theme];
  const plot = draw(new SeededRandom(seed).stream(`theme ${theme}`), drawn);
  if (isCalm && calmWeight !== undefined) return { theme, ...calm(plot) };
  const tiering = new SeededRandom(seed).stream("tiering");
  const isTiered = (plot.options.api ?? plot.options.tools) && tiering.chance(TIERED_API_CHANCE);
  return { theme, ...isTiered ? withTiering(tiering, plot) : plot };
}
