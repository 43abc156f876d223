// Counts the errors that a run excuses and the checks that it waives. A campaign prints the totals,
// which show how much of a passing run was really checked.

/** Number of uses by name. */
export type Tally = Record<string, number>;

let current: Tally = {};

/** Counts an error that `reason` explains. */
export function countExcuse(reason: string): void {
  addTally(current, { [`error excused by ${reason}`]: 1 });
}

/** Counts a check that was skipped or loosened. */
export function countWaiver(check: string): void {
  addTally(current, { [`check waived: ${check}`]: 1 });
}

/** Returns the counts since the last call. */
export function takeTally(): Tally {
  const taken = current;
  current = {};
  return taken;
}

export function addTally(total: Tally, more: Tally): void {
  for (const [name, count] of Object.entries(more)) total[name] = (total[name] ?? 0) + count;
}

/** Returns one line for each name, in alphabetical order. */
export function formatTally(tally: Tally): string[] {
  return Object.keys(tally).sort().map((name) => `${`${tally[name]}`.padStart(9)}  ${name}`);
}
