// An earlier version of this program, out of the repository's own history, to run beside this one.

import { buildArguments, builtFile } from "../../scripts/support/node_script.ts";

const ROOT = decodeURIComponent(new URL("../../", import.meta.url).pathname);
/** The latest release. */
const RELEASE = "02ef80b9";

/** What git says; undefined where it refuses, or is not there. */
function git(args: readonly string[], env: Record<string, string> = {}): string | undefined {
  try {
    const { success, stdout } = new Deno.Command("git", {
      // The owner of the files may be another one than who runs the tests.
      args: ["-c", "safe.directory=*", "-C", ROOT, ...args],
      env,
      stderr: "null",
    }).outputSync();
    return success ? new TextDecoder().decode(stdout).trim() : undefined;
  } catch {
    return undefined;
  }
}

/** The whole name of a commit; undefined where the history does not reach so far, or this is no clone. */
export function commitNamed(name: string): string | undefined {
  return git(["rev-parse", "--verify", `${name}^{commit}`]);
}

/**
 * Returns the commit to upgrade from: the latest release, unless PONTOON_EARLIER names another.
 * Returns undefined if the history does not contain it, or if this copy is not a clone.
 */
export function earlierCommit(): string | undefined {
  return commitNamed(Deno.env.get("PONTOON_EARLIER") || RELEASE);
}

/** Lays the files of `commit` out below `dir`, which exists, and builds the node. */
export function layOut(commit: string, dir: string): void {
  // An index of its own: the clone's is not touched.
  const env = { GIT_INDEX_FILE: `${dir}/.index` };
  const done = git(["read-tree", commit], env) !== undefined &&
    git(["checkout-index", "--all", `--prefix=${dir}/`], env) !== undefined;
  if (!done) throw new Error(`Cannot lay out commit ${commit} in ${dir}: git refused`);
  const args = buildArguments("src/main.ts", builtFile(`${dir}/`, "src/main.ts"));
  const { success, stderr } = new Deno.Command(Deno.execPath(), { args, cwd: dir }).outputSync();
  if (!success) {
    throw new Error(`Cannot build commit ${commit}: ${new TextDecoder().decode(stderr)}`);
  }
}
