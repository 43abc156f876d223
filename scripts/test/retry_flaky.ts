// Decides which failed test files are retried, and merges the results of both runs. An overloaded
// machine can fail a test that waits for real processes, whereas a defect fails again or fails many
// files. A file that needed a retry is reported as flaky.

import type { FileResult } from "./run_file.ts";

/** If more files than this fail, load is not the cause, and none is retried. */
export const RETRIED_FILES_MAX = 3;

/** Returns the paths to retry. The list is empty if no file failed or too many did. */
export function selectRetries(results: readonly FileResult[]): string[] {
  const failed = results.filter((result) => result.failed > 0);
  return failed.length > RETRIED_FILES_MAX ? [] : failed.map(({ path }) => path);
}

/**
 * Returns the first results, with each file that passed its retry marked as flaky instead of
 * failed.
 */
export function mergeRetries(
  first: readonly FileResult[],
  second: readonly FileResult[],
): FileResult[] {
  const passed = new Map(
    second.filter(({ failed }) => failed === 0).map((result) => [result.path, result]),
  );
  return first.map((result) => {
    const again = result.failed > 0 ? passed.get(result.path) : undefined;
    return again === undefined ? result : { ...again, flaky: result.failures };
  });
}
