// Passes the lock file to child processes. `deno.json` sets `"lock": false` and keeps its imports in
// a separate file, because `deno task` would otherwise download every package before any task.

import { join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Returns the `deno` flag that locks the package versions of the checkout at `root`. */
export function lockFlag(root: string = ROOT): string {
  return `--lock=${join(root, "deno.lock")}`;
}

/** Returns the `deno` flags that select the configuration and the lock file of a checkout. */
export function checkoutFlags(root: string = ROOT): string[] {
  return ["--config", join(root, "deno.json"), lockFlag(root)];
}
