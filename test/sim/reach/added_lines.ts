// Finds the lines of the data paths that the working tree has added since a commit.

import type { Lines } from "./coverage.ts";
import { ROOT } from "./sources.ts";

/** The source that no simulated request passes through: entry points, real I/O and pages. */
const NO_DATA_PATH = /^src\/([^/]+$|(cli|dashboard|local|platform|client\/examples)\/)/;

/** Returns the numbers of the lines that a unified diff without context adds, by path. */
export function parseAddedLines(diff: string): Map<string, Set<number>> {
  const files = new Map<string, Set<number>>();
  let added = new Set<number>();
  for (const line of diff.split("\n")) {
    if (line.startsWith("+++ b/")) files.set(line.slice("+++ b/".length), added = new Set());
    const [, first, count = "1"] = /^@@ \S+ \+(\d+)(?:,(\d+))? @@/.exec(line) ?? [];
    for (let i = 0; first !== undefined && i < Number(count); i++) added.add(Number(first) + i);
  }
  return files;
}

/** Returns the lines of `src/` that are new since `commit`. Throws if git cannot compare it. */
export function listAddedLines(commit: string): Map<string, Set<number>> {
  const args = ["diff", "--unified=0", "--find-renames", "--dst-prefix=b/", commit, "--", "src"];
  const { success, stdout } = new Deno.Command("git", { args, cwd: ROOT, stderr: "inherit" })
    .outputSync();
  if (!success) throw new Error(`Cannot compare the source with ${commit}: git failed`);
  return parseAddedLines(new TextDecoder().decode(stdout));
}

/** Restricts a coverage to the added lines of the data paths. */
export function selectAdded(
  files: ReadonlyMap<string, Lines>,
  added: ReadonlyMap<string, ReadonlySet<number>>,
): Map<string, Lines> {
  return new Map(
    [...files].filter(([path]) => added.has(path) && !NO_DATA_PATH.test(path))
      .map(([path, lines]) => [path, new Map([...lines].filter(([n]) => added.get(path)!.has(n)))]),
  );
}
