// Builds the command of a host: a process that runs one of this folder's scripts with a user's module.

import { symlinkSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { listImportFlags } from "./import_map.ts";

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
  const url = pathToFileURL(file).href;
  // Deno does not look for a configuration in an installed package, which has modules of its own.
  const config = url.startsWith(`${ROOT}chaos/`)
    ? [`--config=${fileURLToPath(ROOT)}deno.json`]
    : [];
  return {
    program: Deno.execPath(),
    args: [
      ...[
        "eval",
        "--quiet",
        "--no-lock",
        ...listImportFlags(file),
        ...config,
        `import ${JSON.stringify(locateScript(script))}`,
      ],
      ...[url, ...args],
    ],
    folder: dirname(file),
  };
}
