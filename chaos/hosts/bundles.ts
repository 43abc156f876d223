// Bundles the runner's own Deno programs, so that a host needs neither a checkout nor a registry.

import { buildArguments } from "../../scripts/support/node_script.ts";
import { run } from "../../scripts/support/run.ts";

const bundles = new Map<string, Promise<Uint8Array>>();

async function build(script: string, root: string): Promise<Uint8Array> {
  if (script.endsWith(".js")) return await Deno.readFile(script);
  const file = await Deno.makeTempFile({ prefix: "pontoon-bundle-", suffix: ".js" });
  try {
    // Deno does not look for a configuration in an installed package.
    const args = [...buildArguments(script, file), "--config", `${root}deno.json`];
    await run(Deno.execPath(), args, { cwd: root });
    return await Deno.readFile(file);
  } finally {
    await Deno.remove(file);
  }
}

/** Returns `script` with all its imports. `root` is the checkout to which it belongs. */
export function bundleProgram(script: string, root: string): Promise<Uint8Array> {
  return bundles.getOrInsertComputed(script, () => build(script, root));
}
