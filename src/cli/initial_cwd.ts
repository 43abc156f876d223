// Restores the user's working directory. `deno task` and npm scripts run in the repository root,
// but relative paths in arguments should resolve against the directory in `INIT_CWD`.

import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Changes to `INIT_CWD`. Does nothing without permission to read that variable. */
export function chdirToInitialCwd(): void {
  if (Deno.permissions.querySync({ name: "env", variable: "INIT_CWD" }).state !== "granted") return;
  const folder = Deno.env.get("INIT_CWD");
  // Outside the repository root, `INIT_CWD` was inherited from an unrelated parent task.
  if (folder === undefined || Deno.realPathSync(".") !== Deno.realPathSync(ROOT)) return;
  try {
    Deno.chdir(folder);
  } catch {
    // The directory is missing or inaccessible, so paths resolve against the repository root.
  }
}
