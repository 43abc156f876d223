// Selects the script from which a node starts: the source, or a bundle that the test runner has
// built. A bundled node needs half the CPU time to start.

import { ROOT } from "./bundle.ts";
import { lockFlag } from "./lock_file.ts";

/** Entry points that start a node. */
export const NODE_SCRIPTS = ["src/main.ts", "chaos/faulty/node.ts"] as const;
/** Environment variable that holds the folder of the bundles. */
export const BUILT_VARIABLE = "PONTOON_TEST_NODES";

/** Returns the path of the bundle for `script`. `folder` must end with a slash. */
export function builtFile(folder: string, script: string): string {
  return `${folder}${script.replaceAll("/", "_")}.js`;
}

/**
 * Returns the `deno` arguments that bundle `script` into `file`. Run them in the script's
 * repository root.
 */
export function buildArguments(script: string, file: string): string[] {
  const target = ["--format", "esm", "--platform", "deno"];
  return ["bundle", "--quiet", lockFlag("."), ...target, "--output", file, script];
}

/** Returns the file to pass to `deno run` for `script`. */
export function nodeScript(script: typeof NODE_SCRIPTS[number]): string {
  const folder = Deno.env.get(BUILT_VARIABLE);
  return folder ? builtFile(folder, script) : `${ROOT}${script}`;
}
