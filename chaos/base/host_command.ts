// Builds the command of a host: a process that runs one of this folder's scripts with a user's module.

import { symlinkSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const ROOT = new URL("../../", import.meta.url).href;
let linkedRoot: string | undefined;

/**
 * Returns a URL by which a host can import `script`. In a project with a `package.json`, Deno refuses
 * TypeScript below `node_modules`, so the installed package is reached through a link.
 */
function locateScript(script: URL): string {
  if (!ROOT.includes("/node_modules/")) return script.href;
  if (linkedRoot === undefined) {
    const folder = Deno.makeTempDirSync({ prefix: "pontoon-host-" });
    symlinkSync(fileURLToPath(ROOT), `${folder}/pontoon`, "junction");
    addEventListener("unload", () => Deno.removeSync(folder, { recursive: true }));
    linkedRoot = pathToFileURL(`${folder}/pontoon/`).href;
  }
  return linkedRoot + script.href.slice(ROOT.length);
}

/**
 * Returns the command that runs `script` with the URL of the module `file`, and then `args`. It runs
 * in the module's folder, from which `deno eval` finds the user's configuration.
 */
export function hostCommand(
  script: URL,
  file: string,
  ...args: string[]
): { readonly program: string; readonly args: readonly string[]; readonly folder: string } {
  return {
    program: Deno.execPath(),
    args: [
      ...["eval", "--quiet", "--no-lock", `import ${JSON.stringify(locateScript(script))}`],
      ...[pathToFileURL(file).href, ...args],
    ],
    folder: dirname(file),
  };
}
