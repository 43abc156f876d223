// Divides the test files into the short suite (`deno task test`) and the long one (`test:long`).
//
// The short suite must finish within four minutes on two cores, need nothing but Node, and pass on
// a loaded machine. It covers every source folder, and includes a real three-node cluster, a short
// simulation and a short chaos run.

import type { TestFile } from "./suites.ts";

/** The set of files that a run covers. The gate is a subset of the short suite. */
export type Selection = "gate" | "short" | "long" | "all";

/** Files and folders of the long suite. A file that is not under one of them is in the short one. */
export const LONG_PATHS: readonly string[] = [
  "test/mutants/own_tests_test.ts",
];

/** Returns whether `selection` includes the file. */
export function isSelected({ path, suite }: TestFile, selection: Selection): boolean {
  if (selection === "all") return true;
  const isLong = LONG_PATHS.some((long) => path === long || path.startsWith(`${long}/`));
  if (selection === "long") return isLong;
  return !isLong && (selection === "short" || suite.gate);
}
