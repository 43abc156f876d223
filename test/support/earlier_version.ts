// Checks out and builds an earlier release from the git history, for upgrade tests.

import { fileURLToPath } from "node:url";
import { buildArguments, builtFile } from "../../scripts/support/node_script.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** The commits of all releases, oldest first. */
export const RELEASES = [
  "711650c6",
  "a7bf8a5f",
  "02ef80b9",
  "11f1accb",
  "29d6421d",
  "2b2d2866",
  "e241b58c",
  "904f76e9",
];

/** Runs git and returns its output, or undefined if it fails or is not installed. */
function git(args: readonly string[], env: Record<string, string> = {}): string | undefined {
  try {
    const { success, stdout } = new Deno.Command("git", {
      // The tests may run as a different user than the one who owns the clone.
      args: ["-c", "safe.directory=*", "-C", ROOT, ...args],
      env,
      stderr: "null",
    }).outputSync();
    return success ? new TextDecoder().decode(stdout).trim() : undefined;
  } catch {
    return undefined;
  }
}

/** Resolves a commit name to its full hash. Returns undefined if the commit is not available. */
export function commitNamed(name: string): string | undefined {
  return git(["rev-parse", "--verify", `${name}^{commit}`]);
}

/**
 * Returns the commit to upgrade from: the latest release, unless PONTOON_EARLIER names another.
 * Returns undefined if the history does not contain it, or if this copy is not a clone.
 */
export function earlierCommit(): string | undefined {
  return commitNamed(Deno.env.get("PONTOON_EARLIER") || RELEASES.at(-1)!);
}

/** Writes the files of `commit` into the existing directory `dir`. */
export function checkOut(commit: string, dir: string): void {
  // A separate index file leaves the clone's index untouched.
  const env = { GIT_INDEX_FILE: `${dir}/.index` };
  const done = git(["read-tree", commit], env) !== undefined &&
    git(["checkout-index", "--all", `--prefix=${dir}/`], env) !== undefined;
  if (!done) throw new Error(`Cannot check out commit ${commit} into ${dir}: git failed`);
}

/** Works like `checkOut`, and bundles the node. */
export function checkOutAndBuild(commit: string, dir: string): void {
  checkOut(commit, dir);
  const args = buildArguments("src/main.ts", builtFile(`${dir}/`, "src/main.ts"));
  const { success, stderr } = new Deno.Command(Deno.execPath(), { args, cwd: dir }).outputSync();
  if (!success) {
    throw new Error(`Cannot build commit ${commit}: ${new TextDecoder().decode(stderr)}`);
  }
}
