// Wrapper for `deno bundle`, which combines a program and its imports into one ES module.

import { fileURLToPath } from "node:url";
import { lockFlag } from "./lock_file.ts";
import { run } from "./run.ts";

/** Path of the repository root, with a trailing slash. */
export const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/**
 * Bundles `entry`, a path relative to the repository root. `options` are passed to `deno bundle`.
 */
export async function bundle(entry: string, ...options: string[]): Promise<void> {
  const format = options.includes("--format") ? [] : ["--format", "esm"];
  const args = ["bundle", "--quiet", lockFlag(), ...format, ...options, `${ROOT}${entry}`];
  await run(Deno.execPath(), args, { cwd: ROOT });
}
