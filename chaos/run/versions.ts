// Describes the environment of a run for its report: Pontoon's version and Git commit, the
// operating system, the CPU count, and the code of a system's module.

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { traceModule } from "../workloads/module/provenance.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Returns `git describe --dirty` for this checkout, or undefined outside a repository. */
async function commit(): Promise<string | undefined> {
  // Git would describe the project in which the package is installed.
  if (!existsSync(`${ROOT}.git`)) return undefined;
  try {
    const { success, stdout } = await new Deno.Command("git", {
      args: ["-C", ROOT, "describe", "--always", "--dirty", "--abbrev=10"],
      stdout: "piped",
      stderr: "null",
    }).output();
    return success ? new TextDecoder().decode(stdout).trim() : undefined;
  } catch {
    // Git is not installed.
    return undefined;
  }
}

export async function describeEnvironment(): Promise<Record<string, string>> {
  const known = await commit();
  return {
    pontoon: JSON.parse(await Deno.readTextFile(`${ROOT}package.json`)).version,
    ...(known === undefined ? {} : { commit: known }),
    os: `${Deno.build.os} ${Deno.osRelease()} ${Deno.build.arch}`,
    cores: String(navigator.hardwareConcurrency),
  };
}

/** Returns the hash of each of a system module's files, and the version of each of its libraries. */
export async function describeSystemModule(path: string): Promise<Record<string, string>> {
  const { files, libraries } = await traceModule(path);
  const hashes = files.map(({ file, sha256 }) => [file, `sha256:${sha256}`]);
  return { ...Object.fromEntries(hashes), ...libraries };
}
