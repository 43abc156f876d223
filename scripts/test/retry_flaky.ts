// Decides which failed test files are retried, and merges the results of both runs. An overloaded
// machine can fail a test that waits for real processes, whereas a defect fails again or fails many
// files. All other tests depend only on the seed, so their failures are final.

import type { FileResult } from "./run_file.ts";
import type { TestFile } from "./suites.ts";

/** If more files than this fail, load is not the cause, and none is retried. */
export const RETRIED_FILES_MAX = 3;

/** Returns the failed files that start processes, or no file if too many of them failed. */
export function selectRetries(
  files: readonly TestFile[],
  results: readonly FileResult[],
): TestFile[] {
  const failed = new Set(results.filter((result) => result.failed > 0).map(({ path }) => path));
  const retried = files.filter(({ path, suite }) => suite.startsProcesses && failed.has(path));
  return retried.length > RETRIED_FILES_MAX ? [] : retried;
}

/** Returns the first results, with each retried file's second result in place of its first. */
export function mergeRetries(
  first: readonly FileResult[],
  second: readonly FileResult[],
): FileResult[] {
  return first.map((firstRun) => {
    const again = second.find(({ path }) => path === firstRun.path);
    return again === undefined ? firstRun : { ...again, firstRun };
  });
}
