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

/**
 * Returns the variables that give a bundle its own cache of compiled code, or none for a source file.
 * In a shared cache, every process with other V8 flags replaces the code of Deno's own modules.
 */
export function isolateCodeCache(file: string): Record<string, string> {
  const isBundle = NODE_SCRIPTS.some((script) => file.endsWith(builtFile("", script)));
  return isBundle ? { DENO_DIR: `${file}.cache` } : {};
}
