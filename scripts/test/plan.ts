// Divides test files among shards and processes, with the longest-processing-time-first rule.

import type { TestFile } from "./suites.ts";

/** Returns the expected cost of a file, in seconds. */
export type EstimateCost = (file: TestFile) => number;

/** One of `count` parts of a run. The index starts at 1. */
export interface Shard {
  readonly index: number;
  readonly count: number;
}

/**
 * Bounds of the files that share a process, and thus its compiled code. A larger group would leave
 * a core idle at the end, and an interruption would lose more.
 */
const GROUP_MAX = { files: 220, seconds: 200 };

const sumCosts = (files: readonly TestFile[], estimate: EstimateCost): number =>
  files.reduce((sum, file) => sum + estimate(file), 0);

/** Returns the files of one shard, in their given order. Every file is in exactly one shard. */
export function selectShard(
  files: readonly TestFile[],
  { index, count }: Shard,
  estimate: EstimateCost,
): TestFile[] {
  const selected = new Set<TestFile>();
  // The files that run alone have their own lane, so each lane is balanced separately.
  for (const lane of Map.groupBy(files, ({ suite }) => suite.alone).values()) {
    const totals = new Array<number>(count).fill(0);
    for (const file of lane.sort((a, b) => estimate(b) - estimate(a))) {
      const lightest = totals.indexOf(Math.min(...totals));
      totals[lightest] += estimate(file);
      if (lightest === index - 1) selected.add(file);
    }
  }
  return files.filter((file) => selected.has(file));
}

/** Splits `files` into groups of about equal cost. Neighbours load the same modules. */
function splitEvenly(files: readonly TestFile[], estimate: EstimateCost): TestFile[][] {
  const total = sumCosts(files, estimate);
  const count = Math.ceil(Math.max(files.length / GROUP_MAX.files, total / GROUP_MAX.seconds));
  let before = 0;
  const groups = Map.groupBy(files, (file) => {
    const middle = before + estimate(file) / 2;
    before += estimate(file);
    return Math.min(count - 1, Math.floor(count * middle / total));
  });
  return [...groups.values()];
}

/** Returns the files of each process, with the most expensive process first. */
export function planProcesses(files: readonly TestFile[], estimate: EstimateCost): TestFile[][] {
  const kinds = Map.groupBy(files, ({ path, suite }) => {
    if (!suite.shares) return path;
    return suite.startsProcesses ? suite.path : suite.simulates === true;
  });
  return [...kinds.values()].flatMap((kind) => splitEvenly(kind, estimate))
    .sort((a, b) => sumCosts(b, estimate) - sumCosts(a, estimate));
}
