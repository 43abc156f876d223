// Checks out and builds an earlier release from the git history, for upgrade tests.

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { buildArguments, builtFile } from "../../scripts/support/node_script.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
/** All releases, oldest first. The first three report the same version. */
export const RELEASES = [
  { version: "0.1.0", commit: "711650c6" },
  { version: "0.1.0", commit: "a7bf8a5f" },
  { version: "0.1.0", commit: "02ef80b9" },
  { version: "0.2.0", commit: "11f1accb" },
  { version: "0.3.0", commit: "29d6421d" },
  { version: "0.4.0", commit: "2b2d2866" },
  { version: "0.5.0", commit: "e241b58c" },
  { version: "0.6.0", commit: "904f76e9" },
  { version: "0.7.0", commit: "059d2d42" },
  { version: "0.8.0", commit: "aa71d6fe" },
  { version: "0.9.0", commit: "d0ef3d43" },
  { version: "0.10.0", commit: "c6718c3f" },
];
/** The releases whose nodes, SDK and tools work with this one. */
export const PEER_RELEASES = RELEASES.slice(RELEASES.findIndex((one) => one.version === "0.9.0"));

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
  return commitNamed(Deno.env.get("PONTOON_EARLIER") || RELEASES.at(-1)!.commit);
}

/** Writes the files of `commit` into `dir`, except the tests, which `deno test` would find. */
function checkOut(commit: string, dir: string): void {
  // A separate index file leaves the clone's index untouched.
  const env = { GIT_INDEX_FILE: `${dir}/.index` };
  const isDone = [
    ["read-tree", commit],
    ["rm", "--cached", "--force", "--quiet", "--", "*_test.ts"],
    ["checkout-index", "--all", `--prefix=${dir}/`],
  ].every((args) => git(args, env) !== undefined);
  if (!isDone) throw new Error(`Cannot check out commit ${commit} into ${dir}: git failed`);
}

/**
 * Returns a directory with the source and the bundled node of `commit`, a full hash. All tests and
 * runs share the directory, and with it Deno's cache of compiled code, so no test may change it.
 */
export function buildRelease(commit: string): string {
  const parent = `${ROOT}out/releases`;
  const dir = `${parent}/${commit}`;
  if (existsSync(dir)) return dir;
  Deno.mkdirSync(parent, { recursive: true });
  const cwd = Deno.makeTempDirSync({ dir: parent });
  try {
    checkOut(commit, cwd);
    const args = buildArguments("src/main.ts", builtFile(`${cwd}/`, "src/main.ts"));
    const { success, stderr } = new Deno.Command(Deno.execPath(), { args, cwd }).outputSync();
    if (!success) {
      throw new Error(`Cannot build commit ${commit}: ${new TextDecoder().decode(stderr)}`);
    }
    Deno.renameSync(cwd, dir);
  } catch (cause) {
    Deno.removeSync(cwd, { recursive: true });
    // The rename fails if a concurrent test has finished the same build.
    if (!existsSync(dir)) throw cause;
  }
  return dir;
}
