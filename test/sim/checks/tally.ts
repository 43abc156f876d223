// Counts the errors that a run excuses and the checks that it waives. A campaign prints the totals,
// which show how much of a passing run was really checked.

import { GAPS, type Waiver } from "./waivers.ts";

/** Number of uses by name. */
export type Tally = Record<string, number>;

/** Start of the names that count the seeds with a use of something. By itself, it counts all seeds. */
const SEEDS = "seeds: ";
const LOAD_MS = "load time";
const EXCUSED_MS = "load time with an excuse";

let current: Tally = {};

/** Counts an error that `reason` explains. */
export function countExcuse(reason: string): void {
  addTally(current, { [`error excused by ${reason}`]: 1 });
}

/** Counts a check that was skipped or loosened. `check` tells apart the users of one waiver. */
export function countWaiver(waiver: Waiver, check?: string): void {
  const name = formatWaiver(waiver);
  addTally(current, { [check === undefined ? name : `${name} (${check})`]: 1 });
}

function formatWaiver(waiver: Waiver): string {
  return `check ${waiver in GAPS ? "missing" : "waived"}: ${waiver}`;
}

export function hasWaived(tally: Tally, waiver: Waiver): boolean {
  return formatWaiver(waiver) in tally;
}

/** Counts time under load, in which a `share` of the healthy partitions and nodes had an excuse. */
export function countLoad(durationMs: number, share: number): void {
  addTally(current, { [LOAD_MS]: durationMs, [EXCUSED_MS]: share * durationMs });
}

/** Returns the counts since the last call. */
export function takeTally(): Tally {
  const taken = current;
  current = {};
  // Only disturbed runs count, because calm ones would flatter the share.
  if (!taken[EXCUSED_MS]) delete taken[LOAD_MS], delete taken[EXCUSED_MS];
  for (const name of Object.keys(taken)) taken[SEEDS + name] = 1;
  return { ...taken, [SEEDS]: 1 };
}

export function addTally(total: Tally, more: Tally): void {
  for (const [name, count] of Object.entries(more)) total[name] = (total[name] ?? 0) + count;
}

/** Returns one line for each name, in alphabetical order, and the share of the load with excuses. */
export function formatTally(tally: Tally): string[] {
  const percent = (part: number, whole: number) => `${(100 * part / whole).toFixed(1)} %`;
  const { [LOAD_MS]: loadMs, [EXCUSED_MS]: excusedMs, ...counts } = tally;
  const lines = Object.keys(counts).filter((name) => !name.startsWith(SEEDS)).sort().map((name) => {
    const seeds = percent(tally[SEEDS + name], tally[SEEDS]);
    return `${`${tally[name]}`.padStart(9)}  in ${seeds.padStart(7)} of the seeds  ${name}`;
  });
  if (loadMs === undefined) return lines;
  const share = percent(excusedMs, loadMs);
  const last = `errors had an excuse for ${share} of the load time of healthy partitions`;
  return [...lines, `${last} in disturbed seeds`];
}
