// Selects the test files that take part in mechanical mutation testing.

import type { TestFile } from "../../../scripts/test/suites.ts";

/** Tests of other programs, and tests that run the product only in child processes. */
const EXCLUDED_FOLDERS =
  /^test\/(chaos|cli|docs|local|mutants|scripts|support|sim\/(cli|reach))\/|\/e2e\//;
const EXCLUDED_FILES = /^test\/sim\/(smoke|.*worker_pool_long)_test\.ts$/;

export function runsProductInProcess({ path, suite }: TestFile): boolean {
  return /^test\/\w+\//.test(path) && !suite.startsProcesses && !EXCLUDED_FOLDERS.test(path) &&
    !EXCLUDED_FILES.test(path);
}
