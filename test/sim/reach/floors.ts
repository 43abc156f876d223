// The floors that `reach_long_test.ts` enforces on a fixed set of seeds. Any change to the product or
// the workload changes what those seeds do, so the floors leave a margin.

import { sumByFolder } from "./coverage.ts";
import type { Reach } from "./measure.ts";

/** The file with the floors of each theme. */
const FILES = {
  "whole-api": "floors.json",
  tools: "tools_floors.json",
  tiering: "tiering_floors.json",
} as const;
export type GateTheme = keyof typeof FILES;
export const GATE_THEMES = Object.keys(FILES) as GateTheme[];

/** Returns the arguments of the campaign to which a theme's floors apply. */
export function gateCampaign(theme: GateTheme): string[] {
  return ["--theme", theme, "--seeds", "1..30", "--stop-after", "30"];
}

/** The rows that have a floor in each theme. It reaches the others only incidentally. */
const FOLDERS = { "whole-api": /^/, tools: /backup|\/cli\//, tiering: /values|tiering/ } as const;

/** Percentage points by which a folder's line coverage may fall. */
const MARGIN_POINTS = 5;
/**
 * Number of seeds that must reach a probe for it to be required. Seeds that behave differently miss
 * such a probe with a probability of less than 0.01 %.
 */
const REQUIRED_FROM_SEEDS = 8;
/** Fraction of the recorded number of probes, rare ones included, that must still be reached. */
const PROBES_SHARE = 0.8;

export interface Floors {
  /** Lowest line coverage of each folder, in percent. */
  readonly folders: Readonly<Record<string, number>>;
  /** Lowest number of limits and bug probes that are reached. */
  readonly probeCount: number;
  /** Limits and bug probes that some seed must reach. */
  readonly probes: readonly string[];
}

export function readFloors(theme: GateTheme): Floors {
  return JSON.parse(Deno.readTextFileSync(new URL(FILES[theme], import.meta.url)));
}

export function recordFloors(theme: GateTheme, { lines, reached }: Reach): void {
  const floors: Floors = {
    folders: Object.fromEntries(
      sumByFolder(lines).filter(({ name }) => FOLDERS[theme].test(name)).map(
        ({ name, percent }) => {
          return [name, Math.max(0, Math.floor(percent - MARGIN_POINTS))];
        },
      ),
    ),
    probeCount: Math.floor(reached.size * PROBES_SHARE),
    probes: [...reached.keys()].filter((name) => reached.get(name)! >= REQUIRED_FROM_SEEDS).sort(),
  };
  Deno.writeTextFileSync(
    new URL(FILES[theme], import.meta.url),
    JSON.stringify(floors, null, 2) + "\n",
  );
}

/** Describes each way in which `reach` falls short of `floors`. */
export function findShortfalls({ lines, reached, stale }: Reach, floors: Floors): string[] {
  const { folders, probes, probeCount } = floors;
  return [
    ...stale,
    ...sumByFolder(lines).filter(({ name, percent }) => percent < (folders[name] ?? 0))
      .map(({ name, percent }) => `${name}: ${percent.toFixed(1)} % is below ${folders[name]} %`),
    ...probes.filter((name) => !reached.has(name)).map((name) => `${name} was never reached`),
    ...reached.size < probeCount ? [`${reached.size} probes are fewer than ${probeCount}`] : [],
  ];
}
